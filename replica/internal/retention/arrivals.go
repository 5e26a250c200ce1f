package retention

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/wire"
)

// A Mark records that all records below End had arrived by Time.
type Mark struct {
	End   log.Offset
	Epoch log.Epoch // epoch of the record at End-1, used to detect a later truncation
	Time  int64     // Unix milliseconds
}

// Arrivals holds upper bounds on the arrival times of one log's records.
type Arrivals struct {
	// Upgrade covers the records that were stored without arrival times, and has the time at
	// which they were found. It is zero if there were none.
	Upgrade Mark

	marks []Mark // sorted by strictly increasing End
}

// End returns the offset below which all records have an arrival time bound.
func (a *Arrivals) End() log.Offset {
	if len(a.marks) == 0 {
		return 0
	}
	return a.marks[len(a.marks)-1].End
}

// coveringIndex returns the index of the first mark that covers off, or the number of marks if none
// does.
func (a *Arrivals) coveringIndex(off log.Offset) int {
	return sort.Search(len(a.marks), func(i int) bool { return a.marks[i].End > off })
}

// At returns the latest time, in Unix milliseconds, at which the record at off can have arrived, or
// 0 if no mark covers it yet.
func (a *Arrivals) At(off log.Offset) int64 {
	if i := a.coveringIndex(off); i < len(a.marks) {
		return a.marks[i].Time
	}
	return 0
}

// HasAge reports whether the record at off is known to have arrived at least age ago.
func (a *Arrivals) HasAge(off log.Offset, now time.Time, age time.Duration) bool {
	return off < a.End() && now.UnixMilli()-a.At(off) >= age.Milliseconds()
}

// OlderThan returns the offset below which all records arrived at least age ago.
func (a *Arrivals) OlderThan(now time.Time, age time.Duration) log.Offset {
	end := log.Offset(0)
	for _, m := range a.marks {
		if now.UnixMilli()-m.Time < age.Milliseconds() {
			break
		}
		end = m.End
	}
	return end
}

// Append adds a locally observed mark, unless its records are already covered. It never changes
// older marks, so that a backward clock jump cannot make their records look older.
func (a *Arrivals) Append(m Mark) {
	if m.End > a.End() {
		a.marks = append(a.marks, m)
	}
}

// Adopt adds a mark that the leader has reported, and drops the marks that it makes redundant.
func (a *Arrivals) Adopt(m Mark) {
	to := a.coveringIndex(m.End)
	from := to
	for from > 0 && a.marks[from-1].Time >= m.Time {
		from--
	}
	if from == 0 || a.marks[from-1].End < m.End {
		a.marks = slices.Replace(a.marks, from, to, m)
	}
}

// Reconcile shortens or drops the marks of records that were truncated, so that the records that
// reuse their offsets do not inherit their age. endOf is [log.Log.EndOf].
func (a *Arrivals) Reconcile(endOf func(log.Epoch) (log.Epoch, log.Offset, bool)) {
	for len(a.marks) > 0 {
		m := a.marks[len(a.marks)-1]
		epoch, end, ok := endOf(m.Epoch)
		ok = ok && epoch == m.Epoch
		if ok && end >= m.End {
			break // logs that share a record share all records before it
		}
		a.marks = a.marks[:len(a.marks)-1]
		if m.End = end; ok {
			a.Append(m)
		}
	}
	a.Upgrade.End = min(a.Upgrade.End, a.End())
}

// Prune keeps only the marks that cover the first or the last record of a segment, and the newest
// one. Whole segments are deleted and compacted, so no decision depends on the others.
func (a *Arrivals) Prune(segments []log.SegmentInfo) {
	kept, previous := a.marks[:0], log.Offset(0)
	for i, m := range a.marks { // m covers the offsets from previous to m.End
		for len(segments) > 0 && segments[0].Base < previous {
			segments = segments[1:]
		}
		if i == len(a.marks)-1 || len(segments) > 0 && segments[0].Base <= m.End {
			kept = append(kept, m)
		}
		previous = m.End
	}
	a.marks = kept
}

// The file "arrivals" in a partition's directory is written with [log.WriteFile]. The payload of
// version 1 is:
//
//	upgrade  mark
//	marks    uvarint count, followed by that many marks
//	mark     end int64, epoch int32, time int64
const (
	File        = "arrivals"
	FileMagic   = 0x53415252 // "SARR"
	FileVersion = 1

	markBytes = 8 + 4 + 8
)

// Encode returns the payload of the arrivals file.
func (a *Arrivals) Encode() []byte {
	var w wire.Writer
	put := func(m Mark) {
		w.Int64(int64(m.End))
		w.Int32(int32(m.Epoch))
		w.Int64(m.Time)
	}
	put(a.Upgrade)
	w.Count(len(a.marks))
	for _, m := range a.marks {
		put(m)
	}
	return w.Bytes()
}

// Decode is the inverse of [Arrivals.Encode].
func Decode(payload []byte) (Arrivals, error) {
	r := wire.NewReader(payload)
	take := func() Mark { return Mark{End: log.Offset(r.Int64()), Epoch: log.Epoch(r.Int32()), Time: r.Int64()} }
	a := Arrivals{Upgrade: take()}
	for range r.Count(len(payload), markBytes) {
		m := take()
		if m.End <= a.End() {
			return Arrivals{}, fmt.Errorf("%w: arrival mark at offset %d is out of order", wire.ErrMalformed, m.End)
		}
		a.Append(m)
	}
	if err := r.Done(); err != nil {
		return Arrivals{}, err
	}
	return a, nil
}
