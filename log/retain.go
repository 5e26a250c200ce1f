package log

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log/removal"
)

// Retention is a retention policy. Segments are removed whole, oldest first.
type Retention struct {
	// Age is the minimum time for which a record is kept, measured from the maximum timestamp in
	// its segment.
	//
	// Zero means no limit.
	Age time.Duration
	// Bytes is the size above which old segments are removed, as long as at least this much
	// remains.
	//
	// Zero means no limit.
	Bytes int64
}

// Expired returns the offset below which the retention policy allows records to be removed, for use
// with [Log.DeleteBefore]. If nothing has expired, that is the start of the log. Records at or
// above upTo never expire; for a replica, pass the stable offset.
//
// The result never covers the active segment. If that segment has expired too, roll is true: call
// [Log.Roll] and then Expired again to remove it. Expired is safe for concurrent use.
func (l *Log) Expired(now time.Time, keep Retention, upTo Offset) (start Offset, roll bool, err error) {
	start = l.Start()
	segments, sizes, times, err := l.segmentStats()
	if err != nil {
		return start, false, err
	}
	total := int64(0)
	for _, size := range sizes {
		total += size
	}
	oldest := now.Add(-keep.Age).UnixMilli()
	for i := range segments {
		end := l.End()
		if last := i+1 == len(segments); !last {
			end = segments[i+1].baseOffset
		} else if sizes[i] == 0 {
			break
		}
		old := keep.Age > 0 && times[i] < oldest
		large := keep.Bytes > 0 && total-sizes[i] >= keep.Bytes
		if end > upTo || !old && !large && end > start {
			break
		}
		if i+1 == len(segments) {
			return start, true, nil
		}
		start = max(start, end)
		total -= sizes[i]
	}
	return start, false, nil
}

// segmentStats returns the segments with their sizes and maximum timestamps.
func (l *Log) segmentStats() (segments []*segment, sizes, times []int64, err error) {
	l.mu.Lock()
	segments = l.state.segments
	l.mu.Unlock()
	for _, s := range segments {
		size, d, err := l.segmentSizeAndDigest(s)
		if err != nil {
			return nil, nil, nil, err
		}
		sizes, times = append(sizes, size), append(times, d.maxTimestamp)
	}
	return segments, sizes, times, nil
}

// segmentSizeAndDigest returns the size and the digest of a segment, loading the digest from the
// seal or the batches if necessary. The maximum timestamp of a corrupt segment is unknown and is
// reported as math.MaxInt64, so that the segment does not expire by age, and a timestamp lookup
// reads it and reports the corruption.
func (l *Log) segmentSizeAndDigest(s *segment) (size int64, d segmentDigest, err error) {
	l.mu.Lock()
	if s.hasDigest || s.retired {
		defer l.mu.Unlock()
		return max(s.size, 0), s.digest, nil
	}
	s.pin()
	l.mu.Unlock()
	defer l.unpin(s)
	file, size, err := l.openPinnedSegment(s)
	if l.isConcurrentRemovalError(s, err) {
		return 0, newSegmentDigest(), nil
	}
	if err != nil {
		return 0, segmentDigest{}, err
	}
	truncations := l.truncationCount()
	found, err := readSegmentSeal(l.fsys, s, size)
	if err != nil {
		return 0, segmentDigest{}, err
	}
	if found == nil {
		if _, _, err := l.loadIndex(s, file, size); err != nil {
			return 0, segmentDigest{}, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if found != nil && l.state.truncationCount == truncations && !s.hasDigest {
		s.digest, s.hasDigest, s.seal = found.digest, true, found
	}
	d = s.digest
	if !s.hasDigest {
		d.maxTimestamp = math.MaxInt64
	}
	return size, d, nil
}

// isConcurrentRemovalError reports whether err only means that s has been removed concurrently.
func (l *Log) isConcurrentRemovalError(s *segment, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.retired && errors.Is(err, fs.ErrNotExist)
}

// Size returns the total size of all batches in bytes. It is safe for concurrent use.
func (l *Log) Size() (int64, error) {
	_, sizes, _, err := l.segmentStats()
	total := int64(0)
	for _, size := range sizes {
		total += size
	}
	return total, err
}

// A SegmentInfo describes one segment of a log.
type SegmentInfo struct {
	Base Offset // first offset, which may be below the start of the log
	Size int64  // in bytes; 0 if the segment has not been used since Open
}

// Segments lists the segments, oldest first. It does no I/O and is safe for concurrent use.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	infos := make([]SegmentInfo, len(l.state.segments))
	for i, s := range l.state.segments {
		infos[i] = SegmentInfo{Base: s.baseOffset, Size: max(s.size, 0)}
	}
	return infos
}

// RollOnNextAppend makes the next append start a new segment, provided that the active segment begins
// at base and is not empty. Unlike [Log.Roll], it does no I/O and is safe for concurrent use.
func (l *Log) RollOnNextAppend(base Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.activeSegment; a != nil && a.baseOffset == base && a.size > 0 {
		a.closedToAppends.Store(true)
	}
}

// Roll starts a new segment, unless the active segment is empty. Only the writer may call it.
func (l *Log) Roll() error {
	a := l.activeSegment
	if a == nil || a.size == 0 {
		return nil
	}
	l.mu.Lock()
	err := l.state.checkWritable()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := l.syncRecoveredTail(); err != nil {
		return err
	}
	if err := l.drainWriteBuffer(cleanupWriteShare); err != nil {
		return err
	}
	return l.rollSegment()
}

// DeleteBefore durably removes the records below off. Batches are not split, so the log then starts
// with the batch that contains off. The segments before that batch are removed from disk; only the
// log of a broker leaves that to a background worker. The active segment is not removed, even if all
// of its records are deleted; call [Log.Roll] first to reclaim its space.
//
// An offset below the start of the log deletes no further records, and one after the end yields a
// [*RangeError]. DeleteBefore is safe for concurrent use, and reads in progress complete normally.
func (l *Log) DeleteBefore(off Offset) error { return l.deleteBefore(off, 0) }

// DeleteRecordsBefore is like [Log.DeleteBefore], but also moves [Log.FirstUndeletedOffset] to exactly off.
// [Log.Read] still returns the whole batch that contains off, as replication requires, so readers
// must skip the records below FirstUndeletedOffset. While FirstUndeletedOffset is inside a batch, releases that predate
// this method reject the log with [ErrNewer].
func (l *Log) DeleteRecordsBefore(off Offset) error { return l.deleteBefore(off, off) }

func (l *Log) deleteBefore(off, first Offset) error {
	if off <= l.FirstUndeletedOffset() && !l.hasSegmentBelowStart() {
		return nil
	}
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	off, err := l.baseOffsetOfBatchAt(off)
	if err != nil {
		return err
	}
	off = max(off, l.Start())
	if off == l.Start() && first <= l.FirstUndeletedOffset() {
		return l.advanceStartOffset(off) // the segment that was active at the last call may have been rolled since
	}
	// After a crash the log must still extend to its new start, and the recovery point must be in a
	// segment that still exists.
	if err := l.flushBeforeCleanup(); err != nil {
		return l.deleteFullSegmentsAfter(err, off, first)
	}
	return l.moveStart(off, first)
}

// deleteFullSegmentsAfter handles the error of the flush before a deletion. If the write buffer does
// not fit on the disk, it still deletes the full segments below off, because that is the remedy. They
// are synced, so the journal's entries for them are never replayed. It returns nil only if that
// completes the deletion. The maintenance lock must be held.
func (l *Log) deleteFullSegmentsAfter(flushErr error, off, first Offset) error {
	base := l.ActiveSegmentBase()
	synced := l.flushedPos.segment != nil && l.flushedPos.segment.baseOffset == base
	if !NoRoom(flushErr) || !l.hasBufferedBytes() || !synced || base <= l.Start() {
		return flushErr
	}
	if err := l.writeCheckpoint(true); err != nil {
		return err
	}
	if err := l.syncCheckpoint(); err != nil {
		return err
	}
	if err := l.moveStart(min(off, base), min(first, base)); err != nil {
		return err
	}
	if max(off, first) > base {
		return flushErr
	}
	return nil
}

// moveStart deletes the batches below off and the records below first. The durable flushed end must have
// reached both, and the recovery point must be in a segment that stays. The maintenance lock must be held.
func (l *Log) moveStart(off, first Offset) error {
	// Snapshot the producer state, which cannot be rebuilt from batches that have been removed.
	if err := l.saveProducerSnapshots(true); err != nil {
		return err
	}
	b := l.bounds
	b.startOffset, b.firstUndeletedOffset = off, max(b.firstUndeletedOffset, first)
	if err := l.saveLogBounds(b); err != nil {
		return err
	}
	if err := l.advanceStartOffset(off); err != nil {
		return err
	}
	return l.forgetAborted(0)
}

// hasSegmentBelowStart reports whether a full segment lies entirely below the start of the log.
func (l *Log) hasSegmentBelowStart() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	segments := l.state.segments
	return len(segments) > 1 && segments[1].baseOffset <= l.Start()
}

// baseOffsetOfBatchAt returns the first offset of the batch that contains off. It verifies that
// batch's checksum, because a corrupt header could otherwise move the start of the log to a wrong
// offset.
func (l *Log) baseOffsetOfBatchAt(off Offset) (Offset, error) {
	switch start, end := l.Start(), l.End(); {
	case off <= start || off == end:
		return off, nil
	case off > end:
		return off, &RangeError{Want: off, First: start, Next: end}
	}
	l.mu.Lock()
	st := &l.state
	s := st.segments[findSegment(st.segments, off)]
	if s.baseOffset == off { // a segment always begins at a batch boundary
		l.mu.Unlock()
		return off, nil
	}
	s.pin()
	r := &diskRead{segment: s, fromOffset: off, epochs: st.epochs, truncationCount: st.truncationCount}
	l.mu.Unlock()
	defer l.unpin(s)
	file, size, err := l.openPinnedSegment(s)
	if err != nil {
		return off, err
	}
	if err := l.seekToBatch(r, file, size); err != nil {
		return off, err
	}
	sc := segmentScanner{file: file, size: size}
	b, err := sc.readBatchAt(r.firstBatchPos)
	if err == nil {
		err = b.Check()
	}
	if err != nil {
		return off, errorWithFileLocation(err, s.name(), r.firstBatchPos, r.firstBatchOffset)
	}
	return r.firstBatchOffset, nil
}

// advanceStartOffset moves the start of the log and removes the full segments that lie entirely
// below it.
func (l *Log) advanceStartOffset(start Offset) error {
	l.mu.Lock()
	st := &l.state
	l.startOffset.Store(int64(start))
	n := 0
	for n+1 < len(st.segments) && st.segments[n+1].baseOffset <= start {
		n++
	}
	removed := st.segments[:n]
	st.segments = st.segments[n:]
	st.cursors = readCursors{}
	st.tailCache.dropChunksBelow(start)
	files := l.retireSegments(removed)
	if st.lastUsedSegment != nil && st.lastUsedSegment.retired { // a segment that is still part of the log stays open
		st.lastUsedSegment = nil
	}
	l.mu.Unlock()
	if n == 0 && len(l.segmentsPendingRemoval) == 0 {
		return nil
	}
	_ = closeAll(files) // the files are about to be removed
	// Make the active segment's directory entry durable before removing the older segments.
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.failPermanently(err)
	}
	if l.queueRemoval(removed) {
		l.pruneProducerSnapshots()
		return nil
	}
	removed = slices.Concat(l.segmentsPendingRemoval, removed)
	for i, s := range removed {
		if err := l.removeSegmentFiles(s); err != nil {
			l.segmentsPendingRemoval = removed[i:] // retried by the next deletion, or by Open
			return err
		}
	}
	l.segmentsPendingRemoval = nil
	l.pruneProducerSnapshots()
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.failPermanently(err)
	}
	return nil
}

// queueRemoval leaves the files of segments below the durable start to the log's broker. It returns false if
// the log must remove them itself.
func (l *Log) queueRemoval(segments []*segment) bool {
	q := l.removalQueue()
	if q == nil || len(segments) == 0 {
		return false
	}
	var paths []string
	for _, s := range segments {
		paths = append(paths, s.sidecarPaths()...)
		paths = append(paths, s.path)
	}
	q.Add(removal.Files(l.fsys, l.dir, paths))
	return true
}

// An Excess is the part of one log that [Oldest] has selected for deletion with [Log.DeleteBefore].
type Excess struct {
	Below Offset // offset to delete below; the start of the log if nothing was selected
	Roll  bool   // the active segment is included, so call [Log.Roll] first
}

// Oldest selects the oldest segments across several logs, by maximum timestamp, until their total
// size is at least bytes. It selects no records of logs[i] at or above upTo[i]; for a replica, pass
// the stable offset. A log that cannot be read is skipped. Oldest is safe for concurrent use.
//
// Use it to free disk space when a [Space] that the logs share reports a [Space.Shortage].
func Oldest(logs []*Log, upTo []Offset, bytes int64) []Excess {
	all := make([][]deletableSegment, len(logs))
	chosen := make([]Excess, len(logs))
	for i, l := range logs {
		chosen[i].Below = l.Start()
		all[i] = l.deletableSegments(upTo[i])
	}
	for i, n := range selectOldestSegments(all, bytes) {
		if n > 0 {
			last := all[i][n-1]
			chosen[i] = Excess{Below: last.endOffset, Roll: last.active}
		}
	}
	return chosen
}

// A deletableSegment describes a segment that may be deleted once its predecessors have been.
type deletableSegment struct {
	endOffset    Offset
	size         int64
	maxTimestamp int64 // maximum record timestamp
	active       bool
}

// deletableSegments returns the leading non-empty segments that end at or before upTo.
func (l *Log) deletableSegments(upTo Offset) []deletableSegment {
	end := l.End() // read before the sizes, so that concurrent appends are not selected
	segments, sizes, times, err := l.segmentStats()
	if err != nil {
		return nil
	}
	var all []deletableSegment
	for i := range segments {
		s := deletableSegment{endOffset: end, size: sizes[i], maxTimestamp: times[i], active: i+1 == len(segments)}
		if !s.active {
			s.endOffset = segments[i+1].baseOffset
		}
		if s.endOffset > upTo || s.size == 0 {
			break
		}
		all = append(all, s)
	}
	return all
}

// selectOldestSegments returns how many segments of each log to delete in order to free at least
// the given number of bytes. Ties in age go to the log with more deletable data left.
func selectOldestSegments(logs [][]deletableSegment, bytes int64) []int {
	counts, left := make([]int, len(logs)), make([]int64, len(logs))
	for i, segments := range logs {
		for _, s := range segments {
			left[i] += s.size
		}
	}
	for bytes > 0 {
		next := -1
		for i, segments := range logs {
			if counts[i] == len(segments) {
				continue
			}
			if next < 0 {
				next = i
				continue
			}
			a, b := segments[counts[i]].maxTimestamp, logs[next][counts[next]].maxTimestamp
			if a < b || a == b && left[i] > left[next] {
				next = i
			}
		}
		if next < 0 {
			break
		}
		size := logs[next][counts[next]].size
		counts[next]++
		left[next] -= size
		bytes -= size
	}
	return counts
}
