package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/samsalog/samsa/internal/journal"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A replica's directory is removed in three steps: the label is renamed to removalMarkerFile, the
// other files are removed, and finally the renamed label and the directory are removed. Each of the
// first two steps is durable before the next begins. A crash therefore leaves an intact replica, an
// empty directory, or a marked directory that the next start finishes removing.
const removalMarkerFile = "partition.removed"

// errRemovalInProgress is the damage of a replica whose removal has failed partway.
var errRemovalInProgress = errors.New("the copy is being removed")

// An Unwanted is a replica to be removed. It must no longer be in use.
type Unwanted struct {
	ID   partition.ID
	Path string   // the replica's directory
	Log  *log.Log // nil if the replica has not been used since it was found
}

// Remove closes the replicas' logs and deletes their directories. Removing many in one call is much
// faster than one at a time. The result holds an error, or nil, for each replica. A failed removal
// may be retried, with a nil Log.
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
	errs = d.removeDirs(dirs, errs)
	for i, u := range unwanted {
		if err := closeErrs[i]; err != nil && !errors.Is(err, log.ErrFailed) {
			d.emitEvent(Event{Kind: CloseFailed, ID: u.ID, Path: u.Path, Err: err})
		}
		if err := errs[i]; err != nil {
			d.putUnusedReplica(Found{Label: Label{ID: u.ID}, Path: u.Path, Suspect: true, Damage: errRemovalInProgress})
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

// removeDirs removes partition directories, resuming any earlier attempt. It skips those that
// already have an error in errs, and returns the updated errors.
func (d *Dir) removeDirs(dirs []string, errs []error) []error {
	fsys := d.cfg.FS
	sync := func(i int) error { return log.SyncDir(fsys, dirs[i]) }
	errs = d.runUnlessFailed(errs, func(i int) error { return markRemoved(fsys, dirs[i]) })
	errs = d.runUnlessFailed(errs, sync)
	errs = d.runUnlessFailed(errs, func(i int) error { return removeAllExcept(fsys, dirs[i], removalMarkerFile) })
	errs = d.runUnlessFailed(errs, sync)
	errs = d.runUnlessFailed(errs, func(i int) error { return removeMarkerAndDir(fsys, dirs[i]) })
	synced := log.SyncDir(fsys, d.cfg.Path)
	for i, err := range errs {
		if err == nil || errors.Is(err, errAlreadyRemoved) {
			errs[i] = synced
		}
	}
	return errs
}

// markRemoved begins the removal of a directory by renaming its label.
func markRemoved(fsys log.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, partitionLabelFile), filepath.Join(dir, removalMarkerFile)); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := fsys.ReadDir(dir); errors.Is(err, fs.ErrNotExist) {
		return errAlreadyRemoved
	}
	return nil
}

// removeMarkerAndDir removes a directory in which only removalMarkerFile is left. If a crash brings
// back the empty directory, a new replica with that name may use it.
func removeMarkerAndDir(fsys log.FS, dir string) error {
	if err := fsys.Remove(filepath.Join(dir, removalMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.Remove(dir)
}

// removeAllExcept recursively removes the contents of a directory, except for the entry named keep.
func removeAllExcept(fsys log.FS, dir, keep string) error {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if name == keep {
			continue
		}
		if _, err := fsys.ReadDir(path); err == nil {
			if err := removeAllExcept(fsys, path, ""); err != nil {
				return err
			}
		}
		if err := fsys.Remove(path); err != nil {
			return err
		}
	}
	return nil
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
