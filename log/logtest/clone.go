package logtest

import (
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
)

// Clone copies the tree rooted at dir to the empty FS onto, and returns a new Disk for the copy.
// Unsynced data remains unsynced in the copy, so a test can simulate a power failure on the copy
// while it continues to use the original.
//
// The copy has no open files, locks or faults, and does not inherit the settings of Delay, Before
// and Limit. Clone may run concurrently with other calls, and takes a consistent snapshot.
func (d *Disk) Clone(dir string, onto log.FS) (*Disk, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := NewDisk(onto)
	c.lastHiddenFileID = d.lastHiddenFileID
	d.cloneUnsyncedDirs(filepath.Clean(dir), c)
	return c, d.copyDir(filepath.Clean(dir), c)
}

func (d *Disk) copyDir(path string, c *Disk) error {
	names, err := d.underlying.ReadDir(path)
	if err != nil {
		return err
	}
	if err := c.underlying.MkdirAll(path); err != nil {
		return err
	}
	for _, name := range names {
		full := filepath.Join(path, name)
		if _, err := d.underlying.ReadDir(full); err == nil {
			err = d.copyDir(full, c)
			if err != nil {
				return err
			}
			continue
		}
		if err := copyFile(c.underlying, d.underlying, full); err != nil {
			return err
		}
	}
	if in := d.dirs[path]; in != nil {
		c.dirs[path] = in.clone()
	}
	return nil
}

func copyFile(to, from log.FS, name string) error {
	in, err := from.Open(name)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}
	b := make([]byte, size)
	if _, err := in.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	out, err := to.Create(name)
	if err != nil {
		return err
	}
	_, err = out.WriteAt(b, 0)
	return errors.Join(err, out.Close())
}

// clone returns a deep copy of the directory's state. The files must already have been copied to
// the same paths on the new disk.
func (dir *dirState) clone() *dirState {
	copies := map[*inode]*inode{nil: nil}
	cloneOf := func(n *inode) *inode {
		c, ok := copies[n]
		if !ok {
			c = n.clone()
			copies[n] = c
		}
		return c
	}
	names := func(m map[string]*inode) map[string]*inode {
		out := make(map[string]*inode, len(m))
		for name, n := range m {
			out[name] = cloneOf(n)
		}
		return out
	}
	out := &dirState{durableEntries: names(dir.durableEntries), currentEntries: names(dir.currentEntries), unsyncedChanges: slices.Clone(dir.unsyncedChanges)}
	for i := range out.unsyncedChanges {
		out.unsyncedChanges[i].inode = cloneOf(out.unsyncedChanges[i].inode)
	}
	return out
}

// clone returns a copy of n that shares the saved sectors, which are immutable.
func (n *inode) clone() *inode {
	c := &inode{path: n.path, name: n.name, size: n.size, newestLayerSerial: n.newestLayerSerial, refCount: n.refCount}
	for _, l := range n.undoLayers {
		c.undoLayers = append(c.undoLayers, &undoLayer{serial: l.serial, oldFileSize: l.oldFileSize, oldSectors: maps.Clone(l.oldSectors)})
	}
	return c
}
