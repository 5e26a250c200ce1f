package logtest

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
)

// A dirChange is the effect of one call on a directory: it removes the entry removedName, adds the
// entry addedName, or both.
type dirChange struct {
	removedName, addedName string
	inode                  *inode // file that addedName refers to
}

func (c dirChange) apply(names map[string]*inode) {
	if c.removedName != "" {
		delete(names, c.removedName)
	}
	if c.addedName != "" {
		names[c.addedName] = c.inode
	}
}

// A dirState tracks the files of a directory: the durable entries, the unsynced changes, and the
// current entries that result from both.
type dirState struct {
	durableEntries        map[string]*inode
	unsyncedChanges       []dirChange
	currentEntries        map[string]*inode
	syncFailedIncarnation int // see inode.syncFailedIncarnation
}

// recordChange applies c to the current entries and adds it to the unsynced changes.
func (dir *dirState) recordChange(c dirChange) {
	dir.unsyncedChanges = append(dir.unsyncedChanges, c)
	c.apply(dir.currentEntries)
	if c.inode != nil {
		c.inode.refCount++
	}
}

// parentDir returns the directory that contains name, and the base name. d.mu must be held.
func (d *Disk) parentDir(name string) (*dirState, string, error) {
	path, base := filepath.Split(name)
	if len(path) > 1 {
		path = path[:len(path)-1]
	}
	if dir := d.dirs[path]; dir != nil { // fast path: the directory part is already clean
		return dir, base, nil
	}
	path, base = filepath.Split(filepath.Clean(name))
	dir, err := d.loadDir(path)
	return dir, base, err
}

// loadDir returns the state of a directory, reading it from the underlying FS on first use. d.mu
// must be held.
func (d *Disk) loadDir(path string) (*dirState, error) {
	if dir := d.dirs[path]; dir != nil {
		return dir, nil
	}
	path = filepath.Clean(path)
	if dir := d.dirs[path]; dir != nil {
		return dir, nil
	}
	names, err := d.visibleNames(path)
	if err != nil {
		return nil, err
	}
	dir := &dirState{durableEntries: map[string]*inode{}, currentEntries: map[string]*inode{}}
	for _, name := range names {
		full := filepath.Join(path, name)
		if _, err := d.underlying.ReadDir(full); err == nil {
			continue // subdirectories are tracked separately
		}
		size, err := d.fileSize(full)
		if err != nil {
			continue // ignore sockets, running executables and other users' files
		}
		n := &inode{path: full, name: full, size: size, refCount: 1}
		dir.durableEntries[name], dir.currentEntries[name] = n, n
	}
	d.dirs[path] = dir
	return dir, nil
}

func (d *Disk) fileSize(path string) (int64, error) {
	f, err := d.underlying.Open(path)
	if err != nil {
		return 0, err
	}
	size, err := f.Size()
	return size, errors.Join(err, f.Close())
}

// commitChanges makes the first n changes of a directory durable. It deletes the files that thereby
// lose their last reference, because no power failure can restore them.
func (d *Disk) commitChanges(dir *dirState, n int) error {
	var lost []*inode
	for _, c := range dir.unsyncedChanges[:n] {
		for _, name := range []string{c.removedName, c.addedName} {
			old := dir.durableEntries[name]
			if old == nil {
				continue
			}
			if old.refCount--; old.refCount == 0 {
				lost = append(lost, old)
			}
		}
		c.apply(dir.durableEntries)
	}
	dir.unsyncedChanges = dir.unsyncedChanges[n:]
	for _, old := range lost {
		if err := d.underlying.Remove(old.path); err != nil {
			return err
		}
	}
	return nil
}

func hiddenFileName(i int) string { return fmt.Sprintf("%s%06d", hiddenFilePrefix, i) }

// missingDirs returns those of path and its ancestors that do not exist.
func (d *Disk) missingDirs(path string) []string {
	var dirs []string
	for {
		if _, err := d.underlying.ReadDir(path); !errors.Is(err, fs.ErrNotExist) {
			return dirs
		}
		dirs = append(dirs, path)
		path = filepath.Dir(path)
	}
}

// unsyncedSubdirs returns the subdirectories of name whose entries are not durable.
func (d *Disk) unsyncedSubdirs(name string) []string {
	var dirs []string
	for path := range d.unsyncedDirs {
		if filepath.Dir(path) == filepath.Clean(name) {
			dirs = append(dirs, path)
		}
	}
	return dirs
}

// dropUnsyncedDirs applies a power failure to the directories whose entries are not durable. A lost
// directory takes all of its contents with it, including synced files, which are no longer
// reachable.
func (d *Disk) dropUnsyncedDirs(failure powerFailure) error {
	for _, path := range slices.Sorted(maps.Keys(d.unsyncedDirs)) { // parents sort before their children
		if !d.unsyncedDirs[path] || failure.nextChangeSurvives() {
			continue
		}
		if err := d.removeTree(path); err != nil {
			return err
		}
	}
	clear(d.unsyncedDirs)
	return nil
}

func (d *Disk) removeTree(path string) error {
	names, err := d.underlying.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return d.underlying.Remove(path) // path is a file
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := d.removeTree(filepath.Join(path, name)); err != nil {
			return err
		}
	}
	delete(d.dirs, path)
	delete(d.unsyncedDirs, path)
	return d.underlying.Remove(path)
}

// cloneUnsyncedDirs copies the entries of d.unsyncedDirs at or below dir to c.
func (d *Disk) cloneUnsyncedDirs(dir string, c *Disk) {
	for path := range d.unsyncedDirs {
		if path == dir || strings.HasPrefix(path, dir+string(filepath.Separator)) || dir == "." {
			c.unsyncedDirs[path] = true
		}
	}
}

// RemoveTree removes a directory and everything in it, as an operator might do by hand. It returns
// nil if the directory does not exist.
func RemoveTree(fsys log.FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		remove := fsys.Remove
		if _, err := fsys.ReadDir(path); err == nil {
			remove = func(path string) error { return RemoveTree(fsys, path) }
		}
		if err := remove(path); err != nil {
			return err
		}
	}
	return fsys.Remove(dir)
}
