package logtest

import (
	"errors"
	"io"
	"maps"
	"slices"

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
	path                  string // current path on the underlying FS, which may be a hidden name
	name                  string // most recent name that was visible to users of the Disk
	size                  int64
	undoLayers            []*undoLayer
	newestLayerSerial     int // serial number of the newest layer
	syncFailedIncarnation int // 1 + the incarnation in which a sync last failed, or 0
	refCount              int // durable entries and pending changes that name the file; deleted at 0
}

// An undoLayer holds a file's size at the time the layer was created, and the original contents of
// the sectors that have been modified since.
type undoLayer struct {
	serial      int
	oldFileSize int64
	oldSectors  map[int64][]byte // keyed by sector number
}

// saveSectorsForUndo records the sectors that overlap [off, off+count) in the newest layer, before
// they are modified.
func (n *inode) saveSectorsForUndo(f log.File, off, count int64) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if len(n.undoLayers) == 0 {
		n.pushUndoLayer(size)
	}
	top := n.undoLayers[len(n.undoLayers)-1]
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

func (n *inode) pushUndoLayer(size int64) {
	n.newestLayerSerial++
	n.undoLayers = append(n.undoLayers, &undoLayer{serial: n.newestLayerSerial, oldFileSize: size, oldSectors: map[int64][]byte{}})
}

// saveTruncatedSectorsForUndo records the sectors that resizing the file to size would discard.
func (n *inode) saveTruncatedSectorsForUndo(f log.File, size int64) error {
	oldSize, err := f.Size()
	if err != nil {
		return err
	}
	return n.saveSectorsForUndo(f, min(size, oldSize), max(oldSize-size, 0))
}

// dropUndoLayersBefore discards the layers older than the one that was created when a sync began,
// because the sync has made their writes durable.
func (n *inode) dropUndoLayersBefore(serial int) {
	for len(n.undoLayers) > 0 && n.undoLayers[0].serial < serial {
		n.undoLayers = n.undoLayers[1:]
	}
}

// durableState returns the state of the file if all unsynced writes are lost: its size, and the
// durable contents of the modified sectors.
func (n *inode) durableState() (size int64, old map[int64][]byte) {
	old = map[int64][]byte{}
	for _, layer := range slices.Backward(n.undoLayers) {
		maps.Copy(old, layer.oldSectors)
	}
	return n.undoLayers[0].oldFileSize, old
}
