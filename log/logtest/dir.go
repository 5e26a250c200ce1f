package logtest

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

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
		if !d.unsyncedDirs[path] || failure.survives() {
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
