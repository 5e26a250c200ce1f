package log

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"
)

// A Retention says how much of a log is kept. Whole segments are removed, the oldest first.
type Retention struct {
	// Age is how long a record is kept at least. The latest time in its segment counts.
	//
	// Zero means for ever.
	Age time.Duration
	// Bytes is how much of the log is kept at least.
	//
	// Zero means no limit.
	Bytes int64
}

// Expired returns the offset up to which records may be removed. Pass it to [Log.DeleteBefore].
// If nothing may be removed, it is the start of the log. Records at or above upTo never expire.
// For a replica, give the high watermark.
//
// The newest segment never expires. If it is old or large enough to be removed, roll is true.
// To remove it, call [Log.Roll], and then Expired again. Expired may overlap all other calls.
func (l *Log) Expired(now time.Time, keep Retention, upTo Offset) (start Offset, roll bool, err error) {
	start = l.Start()
	segments, sizes, times, err := l.survey()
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
			end = segments[i+1].base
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

// survey returns the segments, with their bytes and latest times.
func (l *Log) survey() (segments []*segment, sizes, times []int64, err error) {
	l.mu.Lock()
	segments = l.state.segments
	l.mu.Unlock()
	for _, s := range segments {
		size, d, err := l.describe(s)
		if err != nil {
			return nil, nil, nil, err
		}
		sizes, times = append(sizes, size), append(times, d.maxTime)
	}
	return segments, sizes, times, nil
}

// describe returns the size of a segment in bytes, and its digest. If the segment was not read
// yet, its seal has the digest. If the segment is damaged, its latest time is unknown, and
// counts as the latest possible one. So the segment does not expire by its age, and a search by
// time reads it and reports the damage.
func (l *Log) describe(s *segment) (size int64, d digest, err error) {
	l.mu.Lock()
	if s.digested || s.dead {
		defer l.mu.Unlock()
		return max(s.size, 0), s.digest, nil
	}
	s.pin()
	l.mu.Unlock()
	defer l.done(s)
	file, size, err := l.open(s)
	if l.gone(s, err) {
		return 0, newDigest(), nil
	}
	if err != nil {
		return 0, digest{}, err
	}
	cuts := l.cuts()
	found, err := readSeal(l.fsys, s, size)
	if err != nil {
		return 0, digest{}, err
	}
	if found == nil {
		if _, _, err := l.loadIndex(s, file, size); err != nil {
			return 0, digest{}, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if found != nil && l.state.cuts == cuts && !s.digested {
		s.digest, s.digested, s.seal = found.digest, true, found
	}
	d = s.digest
	if !s.digested {
		d.maxTime = math.MaxInt64
	}
	return size, d, nil
}

// gone tells whether an error is no more than that a segment was removed meanwhile.
func (l *Log) gone(s *segment, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return s.dead && errors.Is(err, fs.ErrNotExist)
}

// Size returns the size of all batches in bytes. It may overlap all other calls.
func (l *Log) Size() (int64, error) {
	_, sizes, _, err := l.survey()
	total := int64(0)
	for _, size := range sizes {
		total += size
	}
	return total, err
}

// A SegmentInfo describes one segment of a log.
type SegmentInfo struct {
	Base Offset // its first offset, which may be below the start of the log
	Size int64  // in bytes; 0 if the segment has not been used since Open
}

// Segments lists the segments, oldest first. It does no I/O, and may overlap all other calls.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	infos := make([]SegmentInfo, len(l.state.segments))
	for i, s := range l.state.segments {
		infos[i] = SegmentInfo{Base: s.base, Size: max(s.size, 0)}
	}
	return infos
}

// CloseSegment makes the next append begin a new segment, if the active segment begins at base and
// is not empty. Unlike [Log.Roll] it does no I/O, and may overlap all other calls.
func (l *Log) CloseSegment(base Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.active; a != nil && a.base == base && a.size > 0 {
		a.closed.Store(true)
	}
}

// Roll begins a new segment. If the newest segment has no batches, Roll does nothing. Only the
// writer may call it.
func (l *Log) Roll() error {
	a := l.active
	if a == nil || a.size == 0 {
		return nil
	}
	l.mu.Lock()
	err := l.state.usable()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := l.syncFound(); err != nil {
		return err
	}
	return l.roll()
}

// DeleteBefore removes the records below off for good. Batches are not split. So the log then
// starts with the batch that holds off. Segments before that batch are deleted from the disk,
// except for the newest segment.
//
// If off is below the start of the log, DeleteBefore does nothing. If off is after the end, the
// error is a [*RangeError]. DeleteBefore may overlap all other calls, and running reads
// continue.
func (l *Log) DeleteBefore(off Offset) error { return l.deleteBefore(off, 0) }

// DeleteRecordsBefore is [Log.DeleteBefore], and also moves [Log.FirstLive] to exactly off.
// [Log.Read] still returns the whole batch that holds off, as replication requires, so readers must
// skip the records below FirstLive. While FirstLive is inside a batch, releases that lack this
// method refuse the log with [ErrNewer].
func (l *Log) DeleteRecordsBefore(off Offset) error { return l.deleteBefore(off, off) }

func (l *Log) deleteBefore(off, first Offset) error {
	if off <= l.FirstLive() && !l.leftBelow() {
		return nil
	}
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	off, err := l.batchStart(off)
	if err != nil {
		return err
	}
	off = max(off, l.Start())
	if off == l.Start() && first <= l.FirstLive() {
		return l.dropBelow(off) // a segment that was active at the last call may have been rolled
	}
	// A crash must find a log that reaches to its start, and a recovery point in a
	// segment that is there.
	if err := l.settle(); err != nil {
		return err
	}
	// Save the producers first, because the removed batches will no longer show them.
	if err := l.saveProducers(true); err != nil {
		return err
	}
	b := l.bounds
	b.start, b.first = off, max(b.first, first)
	if err := l.saveBounds(b); err != nil {
		return err
	}
	return l.dropBelow(off)
}

// leftBelow tells whether a segment lies below the start as a whole.
func (l *Log) leftBelow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	segments := l.state.segments
	return len(segments) > 1 && segments[1].base <= l.Start()
}

// batchStart returns the first offset of the batch that holds off, which it checks: what
// the header alone says of where a batch ends may be damaged, and would move the start.
func (l *Log) batchStart(off Offset) (Offset, error) {
	switch start, end := l.Start(), l.End(); {
	case off <= start || off == end:
		return off, nil
	case off > end:
		return off, &RangeError{Want: off, First: start, Next: end}
	}
	l.mu.Lock()
	st := &l.state
	s := st.segments[findSegment(st.segments, off)]
	if s.base == off { // a segment begins with a batch
		l.mu.Unlock()
		return off, nil
	}
	s.pin()
	r := &reading{segment: s, from: off, epochs: st.epochs, cuts: st.cuts}
	l.mu.Unlock()
	defer l.done(s)
	file, size, err := l.open(s)
	if err != nil {
		return off, err
	}
	if err := l.seek(r, file, size); err != nil {
		return off, err
	}
	sc := scanner{file: file, size: size}
	b, err := sc.batch(r.pos)
	if err == nil {
		err = b.Check()
	}
	if err != nil {
		return off, place(err, s.name(), r.pos, r.first)
	}
	return r.first, nil
}

// dropBelow moves the start of the log, and removes what lies below it.
func (l *Log) dropBelow(start Offset) error {
	l.mu.Lock()
	st := &l.state
	l.start.Store(int64(start))
	n := 0
	for n+1 < len(st.segments) && st.segments[n+1].base <= start {
		n++
	}
	gone := st.segments[:n]
	st.segments = st.segments[n:]
	st.hints = hints{}
	st.tail.forget(start)
	files := l.retire(gone)
	if st.warm != nil && st.warm.dead { // one that holds the start stays open
		st.warm = nil
	}
	l.mu.Unlock()
	if n == 0 && len(l.leftover) == 0 {
		return nil
	}
	_ = closeAll(files) // nothing was written through them
	// The newest segment may have a name that no sync covers yet.
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.fail(err)
	}
	gone = slices.Concat(l.leftover, gone)
	for i, s := range gone {
		if err := l.removeFiles(s); err != nil {
			l.leftover = gone[i:] // for the next removal, or Open
			return err
		}
	}
	l.leftover = nil
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.fail(err)
	}
	return nil
}

// An Excess is what [Oldest] has chosen of a log. To delete it, call [Log.DeleteBefore].
type Excess struct {
	Below Offset // delete the records below it; the start of the log: nothing is chosen
	Roll  bool   // call [Log.Roll] before, because the newest segment is chosen too
}

// Oldest chooses records of several logs that take at least so many bytes together, the oldest
// first. It chooses whole segments, and the latest time in a segment counts. Of log i it chooses
// no records at or above upTo[i]. For a replica, give the high watermark. It may overlap all
// other calls.
//
// Use it for logs that share a [Space], when the Space has a [Space.Shortage]. A log that cannot
// be read keeps its records.
func Oldest(logs []*Log, upTo []Offset, bytes int64) []Excess {
	all := make([][]spare, len(logs))
	chosen := make([]Excess, len(logs))
	for i, l := range logs {
		chosen[i].Below = l.Start()
		all[i] = l.spares(upTo[i])
	}
	for i, n := range oldest(all, bytes) {
		if n > 0 {
			last := all[i][n-1]
			chosen[i] = Excess{Below: last.end, Roll: last.newest}
		}
	}
	return chosen
}

// A spare is a segment that may be deleted after those before it.
type spare struct {
	end    Offset
	size   int64
	time   int64 // the latest of its records
	newest bool
}

// spares returns the segments that end at an offset or before.
func (l *Log) spares(upTo Offset) []spare {
	end := l.End() // before the sizes: what is appended meanwhile is not chosen
	segments, sizes, times, err := l.survey()
	if err != nil {
		return nil
	}
	var all []spare
	for i := range segments {
		s := spare{end: end, size: sizes[i], time: times[i], newest: i+1 == len(segments)}
		if !s.newest {
			s.end = segments[i+1].base
		}
		if s.end > upTo || s.size == 0 {
			break
		}
		all = append(all, s)
	}
	return all
}

// oldest returns how many segments of each log to delete, so that at least so many bytes go. If
// two segments are equally old, the log of which more is left gives first.
func oldest(logs [][]spare, bytes int64) []int {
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
			a, b := segments[counts[i]].time, logs[next][counts[next]].time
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
