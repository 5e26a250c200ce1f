package log

import (
	"context"
	"errors"
	"math"
	"sort"
)

// OffsetOfMaxTimestamp returns the offset of the first record with the greatest timestamp among the
// undeleted records below upTo. ok is false if there are none. It is safe for concurrent use.
//
// It uses the segments' seals and indexes, and reads only a few batches. The exception is a log
// whose greatest timestamp has been deleted from the middle of a segment: the rest of that one
// segment is scanned.
func (l *Log) OffsetOfMaxTimestamp(upTo Offset) (off Offset, ok bool, err error) {
	for missing := int64(noTimestamp); ; {
		t, err := l.maxTimestamp(upTo)
		if errors.Is(err, ErrOutOfRange) || errors.Is(err, errSegmentChanged) {
			continue // segments were removed or replaced during the search
		}
		if err != nil || t == noTimestamp || t == missing {
			return 0, false, err
		}
		if off, ok, err = l.OffsetAt(t, upTo); ok || err != nil {
			return off, ok, err
		}
		missing = t // the record has just been removed, unless its batch header is wrong
	}
}

// maxTimestamp returns the greatest timestamp of the undeleted records below upTo, or noTimestamp.
func (l *Log) maxTimestamp(upTo Offset) (int64, error) {
	start, end := l.FirstUndeletedOffset(), min(upTo, l.End())
	l.mu.Lock()
	segments, closed := l.state.segments, l.state.closed
	l.mu.Unlock()
	if closed {
		return 0, ErrClosed
	}
	// The search runs backwards, so that a partly deleted segment is read only if no later one has a
	// greater timestamp.
	best := int64(noTimestamp)
	for i := findSegment(segments, end-1); i >= 0 && start < end; i-- {
		s := segments[i]
		t, at, err := l.maxTimestampBelow(s, end)
		if err == nil && t > best && s.baseOffset < start {
			t, err = l.maxUndeletedTimestamp(t, at, start, end)
		}
		if err != nil {
			return 0, err
		}
		best, end = max(best, t), s.baseOffset
	}
	return best, nil
}

// maxTimestampBelow returns the greatest timestamp of the batches of s that end below end, and the
// last offset of a batch that has it. The result may stem from deleted records.
func (l *Log) maxTimestampBelow(s *segment, end Offset) (t int64, at Offset, err error) {
	_, d, err := l.segmentSizeAndDigest(s)
	if err != nil {
		return 0, 0, err
	}
	l.mu.Lock()
	retired := s.retired
	l.mu.Unlock()
	if retired {
		return 0, 0, errSegmentChanged
	}
	if at := s.baseOffset + Offset(d.maxTimestampOffset); at < end && d.maxTimestamp != math.MaxInt64 {
		return d.maxTimestamp, at, nil
	}
	// The time index has the maximum up to each entry of the offset index, which leaves only the
	// batches after the last such entry to be read.
	entries, times, err := l.segmentIndexes(s)
	if err != nil {
		return 0, 0, err
	}
	from := s.baseOffset
	if e, found := findOffsetIndexEntry(entries, s.baseOffset, end-1); found {
		from += Offset(e.relativeOffset) + 1
	}
	if t, at, err = l.scanForMaxTimestamp(max(from, l.FirstUndeletedOffset()), end); err != nil {
		return 0, 0, err
	}
	n := sort.Search(len(times), func(i int) bool { return s.baseOffset+Offset(times[i].relativeOffset) >= from })
	if n > 0 && times[n-1].timestamp > t {
		t, at = times[n-1].timestamp, s.baseOffset+Offset(times[n-1].relativeOffset)
	}
	return t, at, nil
}

// maxUndeletedTimestamp returns the greatest timestamp in [start, end), given the result of
// maxTimestampBelow for the segment that contains those offsets.
func (l *Log) maxUndeletedTimestamp(t int64, at, start, end Offset) (int64, error) {
	if at >= start {
		data, err := l.Read(at, at+1, 1)
		if err != nil {
			return 0, err
		}
		if b, _, err := SplitBatch(data); err == nil {
			if left, err := b.maxTimestampFrom(l.cfg.Memory, start); err != nil || left == t {
				return left, err
			}
		}
	}
	t, _, err := l.scanForMaxTimestamp(start, end)
	return t, err
}

// scanForMaxTimestamp returns the greatest timestamp of the records from offset from on, in the
// batches that end below to, and the last offset of its batch.
func (l *Log) scanForMaxTimestamp(from, to Offset) (t int64, at Offset, err error) {
	t = noTimestamp
	for size := seekReadSize; from < to; size = min(2*size, scanBufferSize) {
		data, err := l.Read(from, to, size)
		if err != nil || len(data) == 0 {
			return t, at, err
		}
		for len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err != nil {
				return 0, 0, err
			}
			latest, err := b.maxTimestampFrom(l.cfg.Memory, from)
			if err != nil {
				return 0, 0, err
			}
			if latest > t {
				t, at = latest, b.Last()
			}
			from = b.Next()
		}
	}
	return t, at, nil
}

// maxTimestampFrom returns the greatest timestamp of the records of b from offset from on, or
// noTimestamp.
func (b Batch) maxTimestampFrom(m *Memory, from Offset) (int64, error) {
	if from <= b.First() && b.Count() > 0 {
		return b.MaxTimestamp(), nil
	}
	t := int64(noTimestamp)
	for rec, err := range m.Keys(context.Background(), b) {
		if err != nil {
			return 0, err
		}
		if rec.Offset >= from {
			t = max(t, rec.Timestamp)
		}
	}
	return t, nil
}
