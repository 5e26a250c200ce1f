package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
)

// Bounds: the payload of the file "bounds", in the format of [WriteFile]. It says
// what was removed from a log on purpose. So missing records do not count as damage, and
// removed records that are still on the disk do not count as present. If nothing was removed,
// the log has no such file.
//
//	start    int64  offset below which records were removed
//	removed  int64  offset below which tombstones may have been removed
//	cleaned  int64  offset below which a compaction has seen every key
//	horizon  int64  when the first tombstone below it may go, in milliseconds;
//	                2^63-1 for never
//	reset    uint8  1: ignore everything on the disk; the log begins again at start
//	first    int64  version 2 only: the first live offset, inside the batch at start
//
// Version 2 is written only while first is above start.
//
// The file is durable before the change that it describes:
//
//   - before the segments below start are removed
//   - before a compaction replaces its originals without the tombstones
//   - before a reset removes its first file
const (
	boundsFile    = "bounds"
	boundsMagic   = 0x53424E44 // "SBND"
	boundsVersion = 2
	boundsSize    = 33 // of version 1
)

type bounds struct {
	start, removed, cleaned Offset
	horizon                 int64
	reset                   bool
	first                   Offset // ignored unless it is above start
}

func (b bounds) version() uint16 {
	if b.first > b.start {
		return 2
	}
	return 1
}

func (b bounds) encode() []byte {
	p := binary.BigEndian.AppendUint64(make([]byte, 0, boundsSize), uint64(b.start))
	p = binary.BigEndian.AppendUint64(p, uint64(b.removed))
	p = binary.BigEndian.AppendUint64(p, uint64(b.cleaned))
	p = binary.BigEndian.AppendUint64(p, uint64(b.horizon))
	p = append(p, 0)
	if b.reset {
		p[boundsSize-1] = 1
	}
	if b.first > b.start {
		p = binary.BigEndian.AppendUint64(p, uint64(b.first))
	}
	return p
}

func decodeBounds(p []byte) (bounds, error) {
	bad := &CorruptError{File: boundsFile, Offset: -1, Reason: "bounds"}
	if len(p) != boundsSize && len(p) != boundsSize+8 || p[boundsSize-1] > 1 {
		return bounds{}, bad
	}
	b := bounds{
		start:   Offset(binary.BigEndian.Uint64(p)),
		removed: Offset(binary.BigEndian.Uint64(p[8:])),
		cleaned: Offset(binary.BigEndian.Uint64(p[16:])),
		horizon: int64(binary.BigEndian.Uint64(p[24:])),
		reset:   p[32] == 1,
	}
	if len(p) > boundsSize {
		if b.first = Offset(binary.BigEndian.Uint64(p[boundsSize:])); b.first <= b.start {
			return bounds{}, bad
		}
	}
	if b.start < 0 || b.removed < 0 || b.cleaned < 0 {
		return bounds{}, bad
	}
	return b, nil
}

// readBounds reads the bounds of a log; without the file, those of one that nothing
// was taken out of.
func readBounds(fsys FS, dir string) (bounds, error) {
	p, err := ReadFile(fsys, filepath.Join(dir, boundsFile), boundsMagic, boundsVersion)
	if errors.Is(err, fs.ErrNotExist) {
		return bounds{horizon: noHorizon}, nil
	}
	if err != nil {
		return bounds{}, err
	}
	return decodeBounds(p)
}

// saveBounds writes b durably, and then makes it the bounds of the log. state.busy is held.
func (l *Log) saveBounds(b bounds) error {
	if b == l.bounds {
		return nil
	}
	if err := WriteFile(l.fsys, filepath.Join(l.dir, boundsFile), boundsMagic, b.version(), b.encode()); err != nil {
		return l.failFinal(err)
	}
	l.bounds = b
	l.publishBounds()
	return nil
}

// publishBounds makes the bounds visible to calls that do not hold state.busy.
func (l *Log) publishBounds() {
	l.removed.Store(int64(l.bounds.removed))
	l.cleaned.Store(int64(l.bounds.cleaned))
	l.first.Store(int64(l.bounds.first))
}

// FirstLive returns the offset below which records are deleted. It equals [Log.Start], unless
// [Log.DeleteRecordsBefore] has deleted a part of the oldest batch.
func (l *Log) FirstLive() Offset { return max(l.Start(), Offset(l.first.Load())) }

// CompactedBelow returns the offset up to which [Log.Compact] has processed the log.
func (l *Log) CompactedBelow() Offset { return Offset(l.cleaned.Load()) }

// RemovedBelow returns the offset below which tombstones may be missing. [Log.Compact] may have
// removed them here, or in a replica from which this log was copied.
//
// If a follower's log ends below this offset, the follower may keep a key that was deleted. It
// must rebuild its log: see [Log.Reset].
func (l *Log) RemovedBelow() Offset { return Offset(l.removed.Load()) }

// NoteRemoved durably raises the result of [Log.RemovedBelow] to below. Call it for a follower
// that rebuilds its log from one in which tombstones are missing.
func (l *Log) NoteRemoved(below Offset) error {
	if below <= l.RemovedBelow() {
		return nil
	}
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	if err := l.syncNames(); err != nil {
		return err
	}
	b := l.bounds
	b.removed = max(b.removed, below)
	return l.saveBounds(b)
}

// LowerRemoved durably lowers the result of [Log.RemovedBelow] to below, or to the end of the
// log if that is higher. Call it if this log is an unfinished copy of another log, and now
// continues with other records. Tombstones for those records may still arrive, at offsets below
// the old value.
func (l *Log) LowerRemoved(below Offset) error {
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	b := l.bounds
	b.removed = min(b.removed, max(below, l.End()))
	return l.saveBounds(b)
}
