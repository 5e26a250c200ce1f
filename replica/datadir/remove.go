package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A copy's directory is removed in this order: its label is renamed, its other files are removed,
// and then the label and the directory. The first two steps are durable before the next. So a crash
// leaves a copy, an empty directory, or something that the next start goes on removing.
const removedFile = "partition.removed"

// errRemoving is what is wrong with a copy of which some files may be gone.
var errRemoving = errors.New("the copy is being removed")

// An Unwanted is a copy that is to be removed. No replica uses it any more.
type Unwanted struct {
	ID   partition.ID
	Path string   // its directory
	Log  *log.Log // nil: no replica has used it since it was found
}

// Remove closes the logs of copies, and removes the copies with their files. Many copies at one
// time take much less time than one after another. The result has an error, or nil, for each of
// them. After an error a copy may be removed again, with a nil log.
func (d *Dir) Remove(unwanted []Unwanted) []error {
	n := len(unwanted)
	if n == 0 {
		return nil
	}
	dirs, logs, errs := make([]string, n), make([]*log.Log, n), make([]error, n)
	for i, u := range unwanted {
		f := d.forget(u.ID)
		if f.Missing {
			errs[i] = errGone
			continue
		}
		dirs[i], logs[i] = u.Path, cmp.Or(u.Log, f.Log)
		d.tell(Event{Kind: Removing, ID: u.ID, Path: u.Path})
	}
	unclosed := d.each(make([]error, n), func(i int) error {
		if logs[i] == nil {
			return nil
		}
		return logs[i].Close()
	})
	errs = d.removeDirs(dirs, errs)
	for i, u := range unwanted {
		if err := unclosed[i]; err != nil && !errors.Is(err, log.ErrFailed) {
			d.tell(Event{Kind: CloseFailed, ID: u.ID, Path: u.Path, Err: err})
		}
		if err := errs[i]; err != nil {
			d.keep(Found{Label: Label{ID: u.ID}, Path: u.Path, Suspect: true, Damage: errRemoving})
			errs[i] = fmt.Errorf("remove the copy in %s: %w", u.Path, err)
			continue
		}
		delete(d.names, filepath.Base(u.Path))
		d.unwritten = true
		d.tell(Event{Kind: Removed, ID: u.ID, Path: u.Path})
	}
	return errs
}

// forget returns the copy of a partition that no replica uses, which is no longer found.
func (d *Dir) forget(id partition.ID) Found {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.found[id]
	delete(d.found, id)
	delete(d.used, id)
	delete(d.watermarks, id)
	return f
}

// errGone stands for a directory of which nothing is left.
var errGone = errors.New("the directory is gone")

// removeDirs removes the directories of partitions, however far an earlier attempt came. It leaves
// out those that have an error already. It returns the errors of all.
func (d *Dir) removeDirs(dirs []string, errs []error) []error {
	fsys := d.cfg.FS
	sync := func(i int) error { return log.SyncDir(fsys, dirs[i]) }
	errs = d.each(errs, func(i int) error { return markRemoved(fsys, dirs[i]) })
	errs = d.each(errs, sync)
	errs = d.each(errs, func(i int) error { return removeIn(fsys, dirs[i], removedFile) })
	errs = d.each(errs, sync)
	errs = d.each(errs, func(i int) error { return removeLast(fsys, dirs[i]) })
	synced := log.SyncDir(fsys, d.cfg.Path)
	for i, err := range errs {
		if err == nil || errors.Is(err, errGone) {
			errs[i] = synced
		}
	}
	return errs
}

// markRemoved begins the removal of a directory.
func markRemoved(fsys log.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, labelFile), filepath.Join(dir, removedFile)); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := fsys.ReadDir(dir); errors.Is(err, fs.ErrNotExist) {
		return errGone
	}
	return nil
}

// removeLast removes a directory in which the mark alone is left. If a crash brings back the empty
// directory, a new copy of that name may use it.
func removeLast(fsys log.FS, dir string) error {
	if err := fsys.Remove(filepath.Join(dir, removedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.Remove(dir)
}

// removeIn removes all that is in a directory but for one name.
func removeIn(fsys log.FS, dir, keep string) error {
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
			if err := removeIn(fsys, path, ""); err != nil {
				return err
			}
		}
		if err := fsys.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// isRemoved reports whether the removal of a directory has begun.
func isRemoved(fsys log.FS, dir string) (bool, error) {
	f, err := fsys.Open(filepath.Join(dir, removedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, f.Close()
}
