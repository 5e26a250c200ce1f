package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/partition"
)

// The removal of a replica's directory begins with renaming its label to removalMarkerFile. Once that is durable,
// the replica no longer exists, and [removal.Dir] removes the files. After a crash, the next start finds the
// marker and resumes.
const removalMarkerFile = "partition.removed"

// errRemovalInProgress is the damage of a replica whose removal has failed partway.
var errRemovalInProgress = errors.New("the copy is being removed")

// An Unwanted is a replica to be removed. It must no longer be in use.
type Unwanted struct {
	ID   partition.ID
	Path string   // the replica's directory
	Log  *log.Log // nil if the replica has not been used since it was found
}

// Remove closes the replicas' logs and durably deletes the replicas. It removes their files too, unless its
// broker does that in the background. Removing many in one call is much faster than one at a time. The
// result holds an error, or nil, for each replica. A failed removal may be retried, with a nil Log.
func (d *Dir) Remove(unwanted []Unwanted) []error {
	n := len(unwanted)
	if n == 0 {
		return nil
	}
	dirs, logs, errs := make([]string, n), make([]*log.Log, n), make([]error, n)
	for i, u := range unwanted {
		f := d.untrackReplica(u.ID)
		if f.Missing {
			errs[i] = errAlreadyRemoved
			continue
		}
		dirs[i], logs[i] = u.Path, cmp.Or(u.Log, f.Log)
		d.emitEvent(Event{Kind: Removing, ID: u.ID, Path: u.Path})
	}
	closeErrs := d.runUnlessFailed(make([]error, n), func(i int) error {
		if logs[i] == nil {
			return nil
		}
		return logs[i].Close()
	})
	errs = d.runUnlessFailed(errs, func(i int) error { return markRemoved(d.cfg.FS, dirs[i]) })
	errs = d.removeMarkedDirs(dirs, errs)
	for i, u := range unwanted {
		if err := closeErrs[i]; err != nil && !errors.Is(err, log.ErrFailed) {
			d.emitEvent(Event{Kind: CloseFailed, ID: u.ID, Path: u.Path, Err: err})
		}
		if err := errs[i]; err != nil {
			d.putUnusedReplica(Found{ID: u.ID, Path: u.Path, Suspect: true, Damage: errRemovalInProgress})
			errs[i] = fmt.Errorf("remove the copy in %s: %w", u.Path, err)
			continue
		}
		journal.LogRemoved(d.journal, u.Path)
		d.releaseDirName(u.ID, filepath.Base(u.Path))
		d.emitEvent(Event{Kind: Removed, ID: u.ID, Path: u.Path})
	}
	return errs
}

// untrackReplica removes a partition from the Dir's in-memory state, and returns its entry in
// d.unusedReplicas, if any.
func (d *Dir) untrackReplica(id partition.ID) Found {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.unusedReplicas[id]
	delete(d.unusedReplicas, id)
	delete(d.replicasInUse, id)
	delete(d.watermarks, id)
	return f
}

// errAlreadyRemoved marks a directory that no longer exists, so that the remaining steps skip it.
var errAlreadyRemoved = errors.New("the directory is gone")

// removeMarkedDirs makes the directories' markers durable, and then removes or queues the directories. It skips
// those that already have an error in errs, and returns the updated errors.
func (d *Dir) removeMarkedDirs(dirs []string, errs []error) []error {
	errs = d.runUnlessFailed(errs, func(i int) error { return log.SyncDir(d.cfg.FS, dirs[i]) })
	errs = d.runUnlessFailed(errs, func(i int) error {
		task := removal.Dir(d.cfg.FS, dirs[i], removalMarkerFile)
		if d.removals == nil {
			return task.Run()
		}
		d.removals.Add(task)
		return nil
	})
	for i, err := range errs {
		if errors.Is(err, errAlreadyRemoved) {
			errs[i] = log.SyncDir(d.cfg.FS, d.cfg.Path)
		}
	}
	return errs
}

// markRemoved renames a directory's label to the marker, or creates the marker if there is no label.
func markRemoved(fsys log.FS, dir string) error {
	marker := filepath.Join(dir, removalMarkerFile)
	if err := fsys.Rename(filepath.Join(dir, partitionLabelFile), marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := fsys.ReadDir(dir); errors.Is(err, fs.ErrNotExist) {
		return errAlreadyRemoved
	}
	f, err := fsys.Create(marker)
	if err != nil {
		return err
	}
	return f.Close()
}

// isMarkedRemoved reports whether the removal of a directory has begun.
func isMarkedRemoved(fsys log.FS, dir string) (bool, error) {
	f, err := fsys.Open(filepath.Join(dir, removalMarkerFile))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, f.Close()
}
