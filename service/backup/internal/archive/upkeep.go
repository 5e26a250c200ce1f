package archive

import (
	"slices"
	"time"
)

const (
	// smallExtentBytes is the size below which extents are merged.
	smallExtentBytes = 1 << 20
	// mergeCount is the number of adjacent small extents that triggers a merge. It must be above the
	// length of a run in which each extent is larger than all later ones together.
	mergeCount = 32
	// maxRewriteBytes limits a Rewrite, whose progress cannot be saved.
	maxRewriteBytes = 32 << 20
	// maxChainLength limits the number of objects that must be read to load a point.
	maxChainLength = 512
)

// A Rewrite is a range of a partition to copy from the cluster again.
type Rewrite struct {
	Range
	Bytes int64 // its present size
}

// Rewrites returns the ranges of the extents for which chosen returns true. With merge, it adds the
// runs of small extents. A merge spares an extent that is larger than the rest of its run, so each
// byte is rewritten a logarithmic number of times.
func (p *Partition) Rewrites(chosen func(Extent) bool, merge bool) []Rewrite {
	var all []Rewrite
	runEnd, mergeFrom, previous := 0, 0, -2
	for i, e := range p.Extents {
		if merge && i >= runEnd && e.Size < smallExtentBytes {
			n, spared := smallRun(p.Extents[i:])
			runEnd, mergeFrom = i+n, i+spared
		}
		if !(mergeFrom <= i && i < runEnd) && !chosen(e) {
			continue
		}
		if previous != i-1 || all[len(all)-1].Bytes >= maxRewriteBytes {
			all = append(all, Rewrite{First: max(e.First, p.Start)})
		}
		last := &all[len(all)-1]
		last.Next, last.Bytes, previous = e.Next, last.Bytes+int64(e.Size), i
	}
	return all
}

// smallRun returns the number of leading small extents, and how many of them are not to be merged.
func smallRun(extents []Extent) (n, spared int) {
	var rest int64
	for ; n < len(extents) && extents[n].Size < smallExtentBytes; n++ {
		rest += int64(extents[n].Size)
	}
	if n < mergeCount {
		return n, n
	}
	for ; spared < n && 2*int64(extents[spared].Size) > rest; spared++ {
		rest -= int64(extents[spared].Size)
	}
	return n, spared
}

// Period returns the time between full points, and between two rounds of upkeep, for an archive that
// keeps its points for the given time.
func Period(keep time.Duration) time.Duration { return max(min(time.Hour, keep/8), time.Millisecond) }

// ChainIsDue reports whether the point after h should be full.
func (h Header) ChainIsDue(now time.Time, keep time.Duration) bool {
	return h.Number-h.Base+1 >= maxChainLength || now.Sub(h.BaseTime).Abs() >= Period(keep)
}

// OldestKept returns the full point before which all points can be deleted. fulls are the headers of
// the full points in ascending order. The state at now minus keep stays restorable, and so does the
// newest complete point. ok is false if no full point has expired.
//
// A wrong clock must neither expire the points before its own, nor stop pruning for good. So the
// search ends at the first point within keep, and ignores points from the future.
func OldestKept(fulls []Header, now time.Time, keep time.Duration) (oldest Header, ok bool) {
	expired := 0
	for i, h := range fulls {
		if age := now.Sub(h.Time); age >= keep {
			expired = i + 1
		} else if age > -keep {
			break
		}
	}
	if expired == 0 {
		return oldest, false
	}
	needed := fulls[expired-1].LastComplete
	for _, h := range slices.Backward(fulls[:expired]) {
		if h.Number <= needed || needed == 0 {
			return h, true
		}
	}
	return oldest, false
}

// WastefulObjects returns the objects that p names, although they contain bytes that it no longer
// needs. sizes has the size of each object.
func (p *Point) WastefulObjects(sizes map[ObjectID]int64) map[ObjectID]bool {
	used, wasteful := make(map[ObjectID]int64), make(map[ObjectID]bool)
	for _, t := range p.Topics {
		for _, part := range t.Partitions {
			for _, e := range part.Extents {
				used[e.Object] += int64(e.Size)
				if e.First < part.Start {
					wasteful[e.Object] = true
				}
			}
		}
	}
	for id, n := range used {
		if n < sizes[id] {
			wasteful[id] = true
		}
	}
	return wasteful
}

// Due reports whether a task that runs once per keep was due after since, and by now. The key spreads
// the tasks evenly over that time, so the schedule needs no stored state.
func Due(key uint64, since, now time.Time, keep time.Duration) bool {
	cycle := max(keep.Milliseconds(), 1)
	phase := int64(key % uint64(cycle))
	return (since.UnixMilli()+phase)/cycle < (now.UnixMilli()+phase)/cycle
}
