package logtest

import (
	"errors"
	"io"
	"maps"
	"math/rand"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
)

// PowerFail simulates a power failure, which discards unsynced data. If rng is nil, all unsynced
// data is lost. Otherwise rng determines how much is lost, from nothing to everything: any subset
// of the unsynced sectors and directory changes may survive, and some sectors may be torn.
//
// All injected faults end, and the disk is usable again immediately. Files that were opened before
// the failure remain unusable.
func (d *Disk) PowerFail(rng *rand.Rand) error {
	keep := 0.0
	if rng != nil {
		keep = []float64{0, 0.5, 1, rng.Float64()}[rng.Intn(4)]
	}
	return d.PowerFailKeeping(keep, rng)
}

// PowerFailKeeping is like [Disk.PowerFail], but the given fraction of the unsynced data survives,
// from 0 for none to 1 for all. rng selects that data. It also tears some of the lost sectors, and
// sometimes the last modified sector of a file even if that survives.
//
// If rng is nil, no sector is torn, and a fraction below 1 is treated as 0.
func (d *Disk) PowerFailKeeping(fraction float64, rng *rand.Rand) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.killProcess(nil)
	d.endAllFaults()
	failure := powerFailure{fraction, rng}
	if err := d.dropUnsyncedDirs(failure); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(d.dirs)) {
		if err := d.revertDir(path, d.dirs[path], failure); err != nil {
			return err
		}
	}
	return nil
}

// A powerFailure makes the random decisions about which unsynced data survives.
type powerFailure struct {
	keepFraction float64
	rng          *rand.Rand
}

// nextChangeSurvives decides whether one unsynced sector, size or directory change is kept.
func (c powerFailure) nextChangeSurvives() bool {
	if c.rng == nil {
		return c.keepFraction >= 1
	}
	return c.rng.Float64() < c.keepFraction
}

// chanceOneIn returns true with probability 1/n, or always false if there is no rng.
func (c powerFailure) chanceOneIn(n int) bool { return c.rng != nil && c.rng.Intn(n) == 0 }

// revertDir applies a power failure to the entries of a directory and to its files.
func (d *Disk) revertDir(path string, dir *dirState, failure powerFailure) error {
	all := map[*inode]bool{}
	for _, n := range dir.durableEntries {
		all[n] = true
	}
	for _, c := range dir.unsyncedChanges {
		if c.inode != nil {
			all[c.inode] = true
		}
	}
	surviving := maps.Clone(dir.durableEntries)
	for _, c := range dir.unsyncedChanges {
		if failure.nextChangeSurvives() {
			c.apply(surviving)
		}
	}
	// Move all files to hidden names first, so that restoring the surviving names cannot overwrite
	// a file.
	names := map[*inode]string{}
	for _, name := range slices.Sorted(maps.Keys(surviving)) {
		n := surviving[name]
		if names[n] != "" { // a partly surviving series of changes gave the file two names
			delete(surviving, name)
			continue
		}
		names[n] = name
	}
	order := slices.SortedFunc(maps.Keys(all), func(a, b *inode) int { return strings.Compare(a.path, b.path) })
	for _, n := range order {
		if err := d.revertFile(n, failure); err != nil {
			return err
		}
		if !isHiddenFileName(filepath.Base(n.path)) {
			if err := d.hideRemovedFile(n); err != nil {
				return err
			}
		}
	}
	for _, n := range order {
		if names[n] == "" {
			if err := d.underlying.Remove(n.path); err != nil {
				return err
			}
			continue
		}
		to := filepath.Join(path, names[n])
		if err := d.underlying.Rename(n.path, to); err != nil {
			return err
		}
		n.path, n.name, n.refCount = to, to, 1
	}
	dir.durableEntries, dir.unsyncedChanges, dir.currentEntries = surviving, nil, maps.Clone(surviving)
	return nil
}

// revertFile applies a power failure to the contents of one file.
func (d *Disk) revertFile(n *inode, failure powerFailure) error {
	if len(n.undoLayers) == 0 {
		return nil
	}
	f, err := d.underlying.Open(n.path)
	if err != nil {
		return err
	}
	n.size, err = failure.revertLostSectors(f, n)
	n.undoLayers = nil
	return errors.Join(err, f.Close())
}

// revertLostSectors restores the old contents of the sectors that do not survive, and returns the
// resulting file size.
func (c powerFailure) revertLostSectors(f log.File, n *inode) (int64, error) {
	oldSize, old := n.durableState()
	newSize, err := f.Size()
	if err != nil {
		return 0, err
	}
	finalSize := c.survivingFileSize(oldSize, newSize)
	if err := f.Truncate(max(oldSize, newSize)); err != nil {
		return 0, err
	}
	sectors := slices.Sorted(maps.Keys(old))
	for i, s := range sectors {
		at := 0 // position in the sector from which the old contents are restored
		switch survives := c.nextChangeSurvives(); {
		case survives && (i < len(sectors)-1 || !c.chanceOneIn(2)):
			continue
		case survives || c.chanceOneIn(8): // torn sector: only its first bytes keep the new contents
			if at, err = c.pickTornWritePos(f, s, old[s]); err != nil {
				return 0, err
			}
		}
		if _, err := f.WriteAt(old[s][at:], s*sectorSize+int64(at)); err != nil {
			return 0, err
		}
	}
	return finalSize, f.Truncate(finalSize)
}

// pickTornWritePos picks a random position within the modified bytes of sector s at which to tear
// it.
func (c powerFailure) pickTornWritePos(f log.File, s int64, old []byte) (int, error) {
	current := make([]byte, sectorSize)
	if _, err := f.ReadAt(current, s*sectorSize); err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	first, last := 0, sectorSize-1
	for first < last && current[first] == old[first] {
		first++
	}
	for last > first && current[last] == old[last] {
		last--
	}
	return first + 1 + c.rng.Intn(last-first+1), nil
}

// survivingFileSize picks the size that a file has after the failure, given its durable and its
// current size. A file that has grown may end up with any size in between.
func (c powerFailure) survivingFileSize(oldSize, newSize int64) int64 {
	low := oldSize
	if c.keepFraction >= 1 {
		low = max(oldSize, (newSize-1)/sectorSize*sectorSize) // only the last sector may be incomplete
	}
	switch {
	case newSize > oldSize && c.chanceOneIn(4):
		return low + c.rng.Int63n(newSize-low)
	case c.nextChangeSurvives():
		return newSize
	}
	return oldSize
}
