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
	return timeSearch{log: l, upTo: upTo}.offsetOfMaxTimestamp()
}

// CommittedOffsetOfMaxTimestamp is like [Log.OffsetOfMaxTimestamp], but ignores aborted records and
// those at or above l.Stable(high). If a segment's greatest timestamp was aborted, the batches after
// that record are scanned, and possibly those before it.
func (l *Log) CommittedOffsetOfMaxTimestamp(high Offset) (off Offset, ok bool, err error) {
	return timeSearch{log: l, upTo: high, committed: l.HasTransactions()}.offsetOfMaxTimestamp()
}

func (q timeSearch) offsetOfMaxTimestamp() (off Offset, ok bool, err error) {
	for missing := int64(noTimestamp); ; {
		t, err := q.maxTimestamp()
		if errors.Is(err, ErrOutOfRange) || errors.Is(err, errSegmentChanged) {
			continue // segments were removed or replaced during the search
		}
		if err != nil || t == noTimestamp || t == missing {
			return 0, false, err
		}
		if off, ok, err = q.offsetAt(t); ok || err != nil {
			return off, ok, err
		}
		missing = t // the record has just been removed, unless its batch header is wrong
	}
}

// maxTimestamp returns the greatest timestamp of the records that count, or noTimestamp.
func (q timeSearch) maxTimestamp() (int64, error) {
	l := q.log
	start, end := q.bounds()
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
		if err == nil && t > best && (s.baseOffset < start || q.committed) {
			t, err = q.maxCountedTimestamp(s, t, at, max(start, s.baseOffset), end)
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
	if t, at, err = (timeSearch{log: l}).scanForMaxTimestamp(max(from, l.FirstUndeletedOffset()), end); err != nil {
		return 0, 0, err
	}
	n := sort.Search(len(times), func(i int) bool { return s.baseOffset+Offset(times[i].relativeOffset) >= from })
	if n > 0 && times[n-1].timestamp > t {
		t, at = times[n-1].timestamp, s.baseOffset+Offset(times[n-1].relativeOffset)
	}
	return t, at, nil
}

// maxCountedTimestamp returns the greatest timestamp of the records in [start, end) that count,
// given the result of maxTimestampBelow for s, which contains those offsets.
func (q timeSearch) maxCountedTimestamp(s *segment, t int64, at, start, end Offset) (int64, error) {
	if at >= start {
		data, err := q.read(at, at+1, 1)
		if err != nil {
			return 0, err
		}
		if b, _, err := SplitBatch(data); err == nil {
			if left, err := b.maxTimestampFrom(q.log.cfg.Memory, start); err != nil || left == t {
				return left, err
			}
		}
	}
	// Timestamps mostly increase, so scan ever longer tails, until no earlier batch can do better.
	for n := Offset(64); ; n *= 4 {
		from := max(start, end-n)
		best, _, err := q.scanForMaxTimestamp(from, end)
		if err != nil || from == start {
			return best, err
		}
		if earlier, _, err := q.log.maxTimestampBelow(s, from); err != nil || earlier <= best {
			return best, err
		}
	}
}

// scanForMaxTimestamp returns the greatest timestamp of the undeleted records in the batches from
// the one that contains from to the last that ends below to, and the last offset of its batch.
func (q timeSearch) scanForMaxTimestamp(from, to Offset) (t int64, at Offset, err error) {
	t = noTimestamp
	for size := seekReadSize; from < to; size = min(2*size, scanBufferSize) {
		data, err := q.read(from, to, size)
		if err != nil || len(data) == 0 {
			return t, at, err
		}
		for len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err != nil {
				return 0, 0, err
			}
			latest, err := b.maxTimestampFrom(q.log.cfg.Memory, q.log.FirstUndeletedOffset())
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
	if !b.hasData() {
		return noTimestamp, nil
	}
	if from <= b.First() {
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
