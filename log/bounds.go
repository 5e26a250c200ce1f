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
	boundsFileName    = "bounds"
	boundsFileMagic   = 0x53424E44 // "SBND"
	boundsFileVersion = 2
	boundsPayloadSize = 33 // payload size in version 1
)

// logBounds is the decoded contents of the bounds file.
type logBounds struct {
	startOffset, tombstonesRemovedBelow, compactedBelow Offset
	nextDeleteHorizon                                   int64
	resetPending                                        bool
	firstUndeletedOffset                                Offset // ignored unless it is above startOffset
}

func (b logBounds) formatVersion() uint16 {
	if b.firstUndeletedOffset > b.startOffset {
		return 2
	}
	return 1
}

func (b logBounds) encode() []byte {
	p := binary.BigEndian.AppendUint64(make([]byte, 0, boundsPayloadSize), uint64(b.startOffset))
	p = binary.BigEndian.AppendUint64(p, uint64(b.tombstonesRemovedBelow))
	p = binary.BigEndian.AppendUint64(p, uint64(b.compactedBelow))
	p = binary.BigEndian.AppendUint64(p, uint64(b.nextDeleteHorizon))
	p = append(p, 0)
	if b.resetPending {
		p[boundsPayloadSize-1] = 1
	}
	if b.firstUndeletedOffset > b.startOffset {
		p = binary.BigEndian.AppendUint64(p, uint64(b.firstUndeletedOffset))
	}
	return p
}

func decodeLogBounds(p []byte) (logBounds, error) {
	bad := &CorruptError{File: boundsFileName, Offset: -1, Reason: "bounds"}
	if len(p) != boundsPayloadSize && len(p) != boundsPayloadSize+8 || p[boundsPayloadSize-1] > 1 {
		return logBounds{}, bad
	}
	b := logBounds{
		startOffset:            Offset(binary.BigEndian.Uint64(p)),
		tombstonesRemovedBelow: Offset(binary.BigEndian.Uint64(p[8:])),
		compactedBelow:         Offset(binary.BigEndian.Uint64(p[16:])),
		nextDeleteHorizon:      int64(binary.BigEndian.Uint64(p[24:])),
		resetPending:           p[32] == 1,
	}
	if len(p) > boundsPayloadSize {
		if b.firstUndeletedOffset = Offset(binary.BigEndian.Uint64(p[boundsPayloadSize:])); b.firstUndeletedOffset <= b.startOffset {
			return logBounds{}, bad
		}
	}
	if b.startOffset < 0 || b.tombstonesRemovedBelow < 0 || b.compactedBelow < 0 {
		return logBounds{}, bad
	}
	return b, nil
}

// readLogBounds reads the bounds file. If there is none, it returns the bounds of a log from which
// nothing has been removed.
func readLogBounds(fsys FS, dir string) (logBounds, error) {
	p, err := ReadFile(fsys, filepath.Join(dir, boundsFileName), boundsFileMagic, boundsFileVersion)
	if errors.Is(err, fs.ErrNotExist) {
		return logBounds{nextDeleteHorizon: noDeleteHorizon}, nil
	}
	if err != nil {
		return logBounds{}, err
	}
	return decodeLogBounds(p)
}

// saveLogBounds durably writes b and then makes it the log's bounds. The maintenance lock must be
// held.
func (l *Log) saveLogBounds(b logBounds) error {
	if b == l.bounds {
		return nil
	}
	if err := WriteFile(l.fsys, filepath.Join(l.dir, boundsFileName), boundsFileMagic, b.formatVersion(), b.encode()); err != nil {
		return l.failOnSyncError(err)
	}
	l.bounds = b
	l.publishLogBounds()
	return nil
}

// publishLogBounds makes the bounds visible to calls that do not hold the maintenance lock.
func (l *Log) publishLogBounds() {
	l.tombstonesRemovedBelow.Store(int64(l.bounds.tombstonesRemovedBelow))
	l.compactedBelow.Store(int64(l.bounds.compactedBelow))
	l.firstUndeletedOffset.Store(int64(l.bounds.firstUndeletedOffset))
}

// FirstUndeletedOffset returns the first offset that has not been deleted. It equals [Log.Start] unless
// [Log.DeleteRecordsBefore] has deleted part of the oldest batch.
func (l *Log) FirstUndeletedOffset() Offset {
	return max(l.Start(), Offset(l.firstUndeletedOffset.Load()))
}

// CompactedBelow returns the offset up to which [Log.Compact] has processed the log.
func (l *Log) CompactedBelow() Offset { return Offset(l.compactedBelow.Load()) }

// RemovedBelow returns the offset below which tombstones may be missing, because [Log.Compact]
// removed them from this log or from the replica that it was copied from.
//
// A follower whose log ends below this offset may still hold keys that have been deleted, so it
// must rebuild its log. See [Log.Reset].
func (l *Log) RemovedBelow() Offset { return Offset(l.tombstonesRemovedBelow.Load()) }

// NoteRemoved durably raises [Log.RemovedBelow] to below. A follower calls it when it rebuilds its
// log from a leader that has removed tombstones.
func (l *Log) NoteRemoved(below Offset) error {
	if below <= l.RemovedBelow() {
		return nil
	}
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	b := l.bounds
	b.tombstonesRemovedBelow = max(b.tombstonesRemovedBelow, below)
	return l.saveLogBounds(b)
}

// LowerRemoved durably lowers [Log.RemovedBelow] to below, or to the end of the log if that is
// higher. Call it when a partly rebuilt log is to continue with different records than those of its
// original source, because their tombstones may still arrive at offsets below the old value.
func (l *Log) LowerRemoved(below Offset) error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	b := l.bounds
	b.tombstonesRemovedBelow = min(b.tombstonesRemovedBelow, max(below, l.End()))
	return l.saveLogBounds(b)
}
