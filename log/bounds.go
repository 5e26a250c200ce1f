package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
)

// Bounds file format
//
// The file "bounds" is a small file (see [WriteFile]) that records deliberate removals. Recovery
// needs it so that it neither reports removed records as corruption nor resurrects those that are
// still on disk. The file does not exist until something has been removed. Its payload is:
//
//	start    int64  offset below which records have been removed
//	removed  int64  offset below which tombstones may have been removed
//	cleaned  int64  offset below which compaction has seen every key
//	horizon  int64  earliest time at which a tombstone below cleaned may be removed, in
//	                milliseconds; 2^63-1 for never
//	reset    uint8  1 if all other files are to be ignored, and the log restarts at start
//	first    int64  version 2 only: the first live offset, inside the batch at start
//
// Version 2 is written only while first is above start.
//
// The file is made durable before the change that it describes, that is:
//
//   - before the segments below start are removed
//   - before a compaction that dropped tombstones replaces the original segments
//   - before a reset removes its first file
const (
	boundsFile    = "bounds"
	boundsMagic   = 0x53424E44 // "SBND"
	boundsVersion = 2
	boundsSize    = 33 // payload size in version 1
)

// bounds is the decoded contents of the bounds file.
type bounds struct {
	start, removedBelow, compactedBelow Offset
	nextHorizon                         int64
	reset                               bool
	firstLive                           Offset // ignored unless it is above start
}

func (b bounds) version() uint16 {
	if b.firstLive > b.start {
		return 2
	}
	return 1
}

func (b bounds) encode() []byte {
	p := binary.BigEndian.AppendUint64(make([]byte, 0, boundsSize), uint64(b.start))
	p = binary.BigEndian.AppendUint64(p, uint64(b.removedBelow))
	p = binary.BigEndian.AppendUint64(p, uint64(b.compactedBelow))
	p = binary.BigEndian.AppendUint64(p, uint64(b.nextHorizon))
	p = append(p, 0)
	if b.reset {
		p[boundsSize-1] = 1
	}
	if b.firstLive > b.start {
		p = binary.BigEndian.AppendUint64(p, uint64(b.firstLive))
	}
	return p
}

func decodeBounds(p []byte) (bounds, error) {
	bad := &CorruptError{File: boundsFile, Offset: -1, Reason: "bounds"}
	if len(p) != boundsSize && len(p) != boundsSize+8 || p[boundsSize-1] > 1 {
		return bounds{}, bad
	}
	b := bounds{
		start:          Offset(binary.BigEndian.Uint64(p)),
		removedBelow:   Offset(binary.BigEndian.Uint64(p[8:])),
		compactedBelow: Offset(binary.BigEndian.Uint64(p[16:])),
		nextHorizon:    int64(binary.BigEndian.Uint64(p[24:])),
		reset:          p[32] == 1,
	}
	if len(p) > boundsSize {
		if b.firstLive = Offset(binary.BigEndian.Uint64(p[boundsSize:])); b.firstLive <= b.start {
			return bounds{}, bad
		}
	}
	if b.start < 0 || b.removedBelow < 0 || b.compactedBelow < 0 {
		return bounds{}, bad
	}
	return b, nil
}

// readBounds reads the bounds file. If there is none, it returns the bounds of a log from which
// nothing has been removed.
func readBounds(fsys FS, dir string) (bounds, error) {
	p, err := ReadFile(fsys, filepath.Join(dir, boundsFile), boundsMagic, boundsVersion)
	if errors.Is(err, fs.ErrNotExist) {
		return bounds{nextHorizon: noHorizon}, nil
	}
	if err != nil {
		return bounds{}, err
	}
	return decodeBounds(p)
}

// saveBounds durably writes b and then makes it the log's bounds. state.busy must be held.
func (l *Log) saveBounds(b bounds) error {
	if b == l.bounds {
		return nil
	}
	if err := WriteFile(l.fsys, filepath.Join(l.dir, boundsFile), boundsMagic, b.version(), b.encode()); err != nil {
		return l.failOnSyncError(err)
	}
	l.bounds = b
	l.publishBounds()
	return nil
}

// publishBounds makes the bounds visible to calls that do not hold state.busy.
func (l *Log) publishBounds() {
	l.removedBelow.Store(int64(l.bounds.removedBelow))
	l.compactedBelow.Store(int64(l.bounds.compactedBelow))
	l.firstLive.Store(int64(l.bounds.firstLive))
}

// FirstLive returns the first offset that has not been deleted. It equals [Log.Start] unless
// [Log.DeleteRecordsBefore] has deleted part of the oldest batch.
func (l *Log) FirstLive() Offset { return max(l.Start(), Offset(l.firstLive.Load())) }

// CompactedBelow returns the offset up to which [Log.Compact] has processed the log.
func (l *Log) CompactedBelow() Offset { return Offset(l.compactedBelow.Load()) }

// RemovedBelow returns the offset below which tombstones may be missing, because [Log.Compact]
// removed them from this log or from the replica that it was copied from.
//
// A follower whose log ends below this offset may still hold keys that have been deleted, so it
// must rebuild its log. See [Log.Reset].
func (l *Log) RemovedBelow() Offset { return Offset(l.removedBelow.Load()) }

// NoteRemoved durably raises [Log.RemovedBelow] to below. A follower calls it when it rebuilds its
// log from a leader that has removed tombstones.
func (l *Log) NoteRemoved(below Offset) error {
	if below <= l.RemovedBelow() {
		return nil
	}
	if err := l.acquireBusy(); err != nil {
		return err
	}
	defer l.releaseBusy()
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	b := l.bounds
	b.removedBelow = max(b.removedBelow, below)
	return l.saveBounds(b)
}

// LowerRemoved durably lowers [Log.RemovedBelow] to below, or to the end of the log if that is
// higher. Call it when a partly rebuilt log is to continue with different records than those of its
// original source, because their tombstones may still arrive at offsets below the old value.
func (l *Log) LowerRemoved(below Offset) error {
	if err := l.acquireBusy(); err != nil {
		return err
	}
	defer l.releaseBusy()
	b := l.bounds
	b.removedBelow = min(b.removedBelow, max(below, l.End()))
	return l.saveBounds(b)
}
