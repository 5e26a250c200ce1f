package datadir

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker checkpoints the high watermarks of its replicated partitions in the file
//
//	watermarks   version 1: the number of entries as a uvarint, and for each the topic's id
//	             of 16 bytes, the partition int32, the offset int64 and the leader epoch
//	             int32, in order of topic id and partition.
//
// The checkpoint never decides what is readable or where a log is truncated. It is evidence that
// another replica has lost committed records. So it may lag, be missing or be damaged.
const (
	watermarksFile     = "watermarks"
	watermarksMagic    = 0x5348574D // "SHWM"
	watermarkEntrySize = 16 + 4 + 8 + 4
)

// A HighWatermarkCheckpoint is the highest offset that one replica has seen committed, in this
// process or an earlier one. It is safe for concurrent use.
type HighWatermarkCheckpoint struct {
	needsSave *atomic.Bool // shared by all watermarks of the directory

	mu     sync.Mutex
	offset log.Offset
	epoch  log.Epoch
}

// Load returns the offset, and the leader epoch in which it was seen. The offset is invalid if that
// epoch is below the partition's LossyEpoch.
func (w *HighWatermarkCheckpoint) Load() (log.Offset, log.Epoch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.offset, w.epoch
}

// Raise records that the leader of s has committed all records below offset.
func (w *HighWatermarkCheckpoint) Raise(offset log.Offset, s *partition.State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if offset > w.offset || w.epoch < s.LossyEpoch {
		w.offset, w.epoch = offset, s.Epoch
		if !w.needsSave.Load() { // a store would make all partitions contend for one cache line
			w.needsSave.Store(true)
		}
	}
}

// Lower records that the partition has lost the records from offset on.
func (w *HighWatermarkCheckpoint) Lower(offset log.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.offset = min(w.offset, offset)
	w.needsSave.Store(true)
}

// HighWatermarkCheckpoint returns the checkpointed high watermark of a partition. It may be called
// concurrently with any method.
func (d *Dir) HighWatermarkCheckpoint(id partition.ID) *HighWatermarkCheckpoint {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.watermarks[id]
	if w == nil {
		w = &HighWatermarkCheckpoint{needsSave: &d.watermarksDirty}
		d.watermarks[id] = w
	}
	return w
}

// SaveWatermarks writes the checkpoint if a watermark has changed. It may be called concurrently
// with any method except itself.
func (d *Dir) SaveWatermarks() error {
	if !d.watermarksDirty.Swap(false) {
		return nil
	}
	d.mu.Lock()
	all := maps.Clone(d.watermarks)
	d.mu.Unlock()
	maps.DeleteFunc(all, func(_ partition.ID, w *HighWatermarkCheckpoint) bool {
		offset, _ := w.Load()
		return offset == 0
	})
	w := wire.NewWriter(nil)
	w.Count(len(all))
	for _, id := range slices.SortedFunc(maps.Keys(all), partition.ID.Compare) {
		offset, epoch := all[id].Load()
		id.Layout(w.Codec())
		w.Int64(int64(offset))
		w.Int32(int32(epoch))
	}
	err := log.WriteFile(d.cfg.FS, filepath.Join(d.cfg.Path, watermarksFile), watermarksMagic, fileVersion, w.Bytes())
	if err != nil {
		d.watermarksDirty.Store(true)
	}
	return err
}

// readWatermarks loads the checkpoint entries of the replicas that were found.
func (d *Dir) readWatermarks() error {
	_, err := readSmallFile(d.cfg.FS, filepath.Join(d.cfg.Path, watermarksFile), watermarksMagic, func(r *wire.Reader) {
		for range r.Count(maxListedReplicas, watermarkEntrySize) {
			id := r.Read((*partition.ID).Layout)
			w := &HighWatermarkCheckpoint{needsSave: &d.watermarksDirty, offset: log.Offset(r.Int64()), epoch: log.Epoch(r.Int32())}
			if d.Has(id) {
				d.watermarks[id] = w
			}
		}
	})
	if log.Unreadable(err) || errors.Is(err, wire.ErrMalformed) {
		clear(d.watermarks)
		return nil
	}
	return err
}

// BackUpLogTail saves a replica's records from the given offset onwards to a file. It is called
// before committed records are truncated from the log. It may be called concurrently with any
// method.
func (d *Dir) BackUpLogTail(id partition.ID, l *log.Log, from log.Offset) error {
	path, err := l.SaveTailToFile(from)
	if err == nil {
		d.emitEvent(Event{Kind: LogTailBackedUp, ID: id, Path: path, Log: l})
	}
	return err
}
