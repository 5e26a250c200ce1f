package logtest

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// sectorSize is the granularity at which a power failure loses writes.
const sectorSize = 512

// zeroSector stands for the previous contents of any sector beyond the end of a file.
var zeroSector [sectorSize]byte

// An inode is a file, independent of its name. Its layers record how to undo the unsynced writes:
// the first layer covers the writes since the last completed sync, and each later one the writes
// since the start of a sync that is still in progress.
type inode struct {
	path         string // current path on the underlying FS, which may be a hidden name
	name         string // most recent name that was visible to users of the Disk
	size         int64
	layers       []*undoLayer
	serial       int // serial number of the newest layer
	syncFailedIn int // 1 + the incarnation in which a sync last failed, or 0
	refs         int // durable entries and pending changes that name the file; deleted at 0
}

// An undoLayer holds a file's size at the time the layer was created, and the original contents of
// the sectors that have been modified since.
type undoLayer struct {
	serial     int
	size       int64
	oldSectors map[int64][]byte // keyed by sector number
}

// saveSectors records the sectors that overlap [off, off+count) in the newest layer, before they
// are modified.
func (n *inode) saveSectors(f log.File, off, count int64) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if len(n.layers) == 0 {
		n.pushLayer(size)
	}
	top := n.layers[len(n.layers)-1]
	for s := off / sectorSize; s*sectorSize < off+count; s++ {
		if _, ok := top.oldSectors[s]; ok {
			continue
		}
		if s*sectorSize >= size {
			top.oldSectors[s] = zeroSector[:]
			continue
		}
		b := make([]byte, sectorSize)
		if _, err := f.ReadAt(b, s*sectorSize); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		top.oldSectors[s] = b
	}
	return nil
}

func (n *inode) pushLayer(size int64) {
	n.serial++
	n.layers = append(n.layers, &undoLayer{serial: n.serial, size: size, oldSectors: map[int64][]byte{}})
}

// saveTruncate records the sectors that resizing the file to size would discard.
func (n *inode) saveTruncate(f log.File, size int64) error {
	oldSize, err := f.Size()
	if err != nil {
		return err
	}
	return n.saveSectors(f, min(size, oldSize), max(oldSize-size, 0))
}

// dropLayersBefore discards the layers older than the one that was created when a sync began,
// because the sync has made their writes durable.
func (n *inode) dropLayersBefore(serial int) {
	for len(n.layers) > 0 && n.layers[0].serial < serial {
		n.layers = n.layers[1:]
	}
}

// durableState returns the state of the file if all unsynced writes are lost: its size, and the
// durable contents of the modified sectors.
func (n *inode) durableState() (size int64, old map[int64][]byte) {
	old = map[int64][]byte{}
	for i := len(n.layers) - 1; i >= 0; i-- {
		maps.Copy(old, n.layers[i].oldSectors)
	}
	return n.layers[0].size, old
}

// A dirChange is the effect of one call on a directory: it removes the entry drop, adds the entry
// add, or both.
type dirChange struct {
	drop, add string
	inode     *inode // file that add refers to
}

func (c dirChange) apply(names map[string]*inode) {
	if c.drop != "" {
		delete(names, c.drop)
	}
	if c.add != "" {
		names[c.add] = c.inode
	}
}

// A dirState tracks the files of a directory: the durable entries, the unsynced changes, and the
// current entries that result from both.
type dirState struct {
	durable      map[string]*inode
	changes      []dirChange
	current      map[string]*inode
	syncFailedIn int // see inode.syncFailedIn
}

// record applies c to the current entries and adds it to the unsynced changes.
func (dir *dirState) record(c dirChange) {
	dir.changes = append(dir.changes, c)
	c.apply(dir.current)
	if c.inode != nil {
		c.inode.refs++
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
	dir := &dirState{durable: map[string]*inode{}, current: map[string]*inode{}}
	for _, name := range names {
		full := filepath.Join(path, name)
		if _, err := d.underlying.ReadDir(full); err == nil {
			continue // subdirectories are tracked separately
		}
		size, err := d.fileSize(full)
		if err != nil {
			continue // ignore sockets, running executables and other users' files
		}
		n := &inode{path: full, name: full, size: size, refs: 1}
		dir.durable[name], dir.current[name] = n, n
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
	for _, c := range dir.changes[:n] {
		for _, name := range []string{c.drop, c.add} {
			old := dir.durable[name]
			if old == nil {
				continue
			}
			if old.refs--; old.refs == 0 {
				lost = append(lost, old)
			}
		}
		c.apply(dir.durable)
	}
	dir.changes = dir.changes[n:]
	for _, old := range lost {
		if err := d.underlying.Remove(old.path); err != nil {
			return err
		}
	}
	return nil
}

func hiddenName(i int) string { return fmt.Sprintf("%s%06d", hiddenPrefix, i) }
