package removal

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/log/vfs"
)

// A Task is the removal of some files of a directory, or of a whole directory. It may be resumed after an
// error, and ignores the files that are already gone.
type Task struct {
	fsys   vfs.FS
	dir    string
	marker string   // empty unless the directory itself is removed
	paths  []string // the entries to remove next

	skipped    []string // the entries of this pass that could not be removed
	skippedErr error    // the reason for the first of them
}

// Files returns a task that removes paths, which are in dir. It syncs nothing, so the owner of dir must
// recognize the files as deleted if a crash brings them back.
func Files(fsys vfs.FS, dir string, paths []string) *Task {
	return &Task{fsys: fsys, dir: dir, paths: paths}
}

// Dir returns a task that durably removes dir. The file named marker, by which the next process recognizes an
// unfinished removal, must be durable. It stays until the removal of all other entries is durable too, so a crash
// leaves a marked directory, an empty one, or none. The targets of symbolic links below dir stay.
func Dir(fsys vfs.FS, dir, marker string) *Task {
	return &Task{fsys: fsys, dir: dir, marker: marker}
}

// Run completes the task on the caller's goroutine.
func (t *Task) Run() error {
	for {
		if done, err := t.step(); done || err != nil {
			return err
		}
	}
}

func (t *Task) removesDir() bool { return t.marker != "" }

// step removes one file, and reports whether that has completed the task. It skips a file that cannot be removed,
// so that the others are still freed, and returns its error at the end of the pass.
func (t *Task) step() (done bool, err error) {
	if len(t.paths) == 0 && t.removesDir() {
		if t.paths, err = listEntries(t.fsys, t.dir, t.marker); ignoreNotExist(err) != nil {
			return false, err
		}
		if len(t.paths) == 0 {
			err = t.removeEmptiedDir()
			return err == nil, err
		}
	}
	if len(t.paths) > 0 {
		t.removeNextEntry()
	}
	if len(t.paths) > 0 {
		return false, nil
	}
	err = t.endPass()
	return err == nil && !t.removesDir(), err
}

// removeNextEntry removes an entry or, if that is a directory with contents, queues those for this pass.
// The next pass then finds it empty. It tries the removal first, because an FS lists the target of a
// symbolic link like a directory, but removes the link itself.
func (t *Task) removeNextEntry() {
	path := t.paths[0]
	t.paths = t.paths[1:]
	err := ignoreNotExist(t.fsys.Remove(path))
	if err == nil {
		return
	}
	if t.removesDir() && !osfile.IsLink(path) {
		contents, _ := listEntries(t.fsys, path, "") // fails for a file
		if len(contents) > 0 {
			t.paths = append(t.paths, contents...)
			return
		}
	}
	t.skipped = append(t.skipped, path)
	t.skippedErr = cmp.Or(t.skippedErr, err)
}

// endPass prepares the next pass, and returns the first error of this one.
func (t *Task) endPass() error {
	err := t.skippedErr
	if !t.removesDir() { // a directory is listed again
		t.paths = t.skipped
	}
	t.skipped, t.skippedErr = nil, nil
	return err
}

// removeEmptiedDir removes a directory in which only the marker is left.
func (t *Task) removeEmptiedDir() error {
	if _, err := t.fsys.ReadDir(t.dir); errors.Is(err, fs.ErrNotExist) { // an earlier attempt, or an operator
		return vfs.SyncDir(t.fsys, filepath.Dir(t.dir))
	}
	if err := vfs.SyncDir(t.fsys, t.dir); err != nil {
		return err
	}
	if err := ignoreNotExist(t.fsys.Remove(filepath.Join(t.dir, t.marker))); err != nil {
		return err
	}
	if err := t.fsys.Remove(t.dir); err != nil {
		return err
	}
	return vfs.SyncDir(t.fsys, filepath.Dir(t.dir))
}

// listEntries returns the paths of the entries of dir, except for the one named skip.
func listEntries(fsys vfs.FS, dir, skip string) (paths []string, err error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if name == skip {
			continue
		}
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths, nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
