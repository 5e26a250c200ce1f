package jobtable

import (
	"container/heap"
	"maps"
	"math"
	"slices"

	"github.com/samsalog/samsa/log"
)

// unwritten is the offset of an entry of the current round.
const unwritten log.Offset = -1

// An Index has the state of each ID and the offset of its entry, in about 100 bytes. The zero value is empty.
type Index struct {
	items    map[Key]*item
	pending  queue
	queued   queue // by Head.CheckAt
	finished queue
	failed   int64
	sequence int64 // the highest in any entry
	peak     int   // of len(items), since the map was allocated
}

type item struct {
	key          Key
	at, sequence int64
	offset       log.Offset
	position     int32 // in its queue
	state        State
	failed       bool
	discarded    bool
	status       Status
}

func (a *item) before(b *item) bool { return a.at < b.at || a.at == b.at && a.sequence < b.sequence }

// isUnfinished reports whether the ID is in use whatever the time.
func (a *item) isUnfinished() bool { return a.state == Pending || a.status == StatusQueued }

// Replay applies a record of the table, whose value is nil for a tombstone. It removes an ID whose entry
// is malformed, because compaction will remove the previous entry.
func (x *Index) Replay(now int64, offset log.Offset, key Key, value []byte) error {
	if value == nil {
		x.remove(key)
		return nil
	}
	e, err := DecodeEntry(value)
	if err != nil {
		x.remove(key)
		return err
	}
	if e.State != Pending {
		e.At = min(e.At, now+e.Window) // the writer's clock may have been far ahead
	}
	x.set(key, e.Head, offset)
	return nil
}

// Len returns the number of pending and remembered IDs.
func (x *Index) Len() int { return len(x.items) }

// FirstDue returns the earliest due time, if a job is pending.
func (x *Index) FirstDue() (at int64, ok bool) { return x.pending.first() }

// FirstExpiry returns the earliest end of a window, if an ID is remembered.
func (x *Index) FirstExpiry() (at int64, ok bool) { return x.finished.first() }

// FirstCheck returns the earliest [Head.CheckAt], if a job is queued.
func (x *Index) FirstCheck() (at int64, ok bool) { return x.queued.first() }

// Upcoming returns the sorted offsets of the n jobs that are due first, except for those that the current
// round has changed.
func (x *Index) Upcoming(n int) []log.Offset {
	offsets := x.Due(math.MaxInt64, n)
	slices.Sort(offsets)
	return offsets
}

// Due is like [Index.Upcoming] for the jobs that are due at a time, and returns them in the order of delivery.
func (x *Index) Due(at int64, n int) (offsets []log.Offset) {
	next := frontier{slices.Clone(x.pending[:min(1, len(x.pending))])}
	for ; n > 0 && next.hasDue(at); n-- {
		it := next.queue[0]
		heap.Pop(&next)
		if it.offset != unwritten {
			offsets = append(offsets, it.offset)
		}
		left := 2*int(it.position) + 1
		for child := left; child < min(left+2, len(x.pending)); child++ {
			heap.Push(&next, x.pending[child])
		}
	}
	return offsets
}

// LoadedBy returns the offset of the entry that a command would load, if it changes a pending job, ends a queued one,
// or asks for a job's token.
func (x *Index) LoadedBy(c Command) (offset log.Offset, ok bool) {
	var key Key
	switch {
	case c.Op != Cancel && c.Op != Reschedule:
		return 0, false
	case c.End != End{}:
		key = c.End.Key
	case c.Identify:
		key = KeyOf(c.Query)
	default:
		key = KeyOf(c.ID)
	}
	it := x.items[key]
	if it == nil || !it.isUnfinished() && !c.Identify || it.offset == unwritten {
		return 0, false
	}
	return it.offset, true
}

func (x *Index) set(key Key, h Head, offset log.Offset) {
	it := x.items[key]
	if it != nil {
		x.dequeue(it)
	} else {
		if it = new(item); x.items == nil {
			x.items = make(map[Key]*item)
		}
		x.items[key] = it
	}
	*it = item{key: key, at: h.At, sequence: h.Sequence, offset: offset, state: h.State, failed: h.Failures > 0, discarded: h.Discarded, status: h.Status}
	if it.status == StatusQueued {
		it.at = h.CheckAt()
	}
	heap.Push(x.queueOf(it), it)
	if it.failed {
		x.failed++
	}
	x.sequence, x.peak = max(x.sequence, h.Sequence), max(x.peak, len(x.items))
}

func (x *Index) remove(key Key) {
	if it := x.items[key]; it != nil {
		x.dequeue(it)
		delete(x.items, key)
	}
	if x.peak > 1024 && len(x.items) < x.peak/4 { // maps and slices do not shrink by themselves
		x.items, x.peak = maps.Collect(maps.All(x.items)), len(x.items)
		x.pending, x.queued, x.finished = slices.Clone(x.pending), slices.Clone(x.queued), slices.Clone(x.finished)
	}
}

func (x *Index) dequeue(it *item) {
	heap.Remove(x.queueOf(it), int(it.position))
	if it.failed {
		x.failed--
	}
}

func (x *Index) queueOf(it *item) *queue {
	switch {
	case it.state == Pending:
		return &x.pending
	case it.status == StatusQueued:
		return &x.queued
	}
	return &x.finished
}

// A queue is a [heap.Interface] that maintains the positions of its items.
type queue []*item

func (q queue) first() (at int64, ok bool) {
	if len(q) == 0 {
		return 0, false
	}
	return q[0].at, true
}

func (q queue) hasDue(now int64) bool { return len(q) > 0 && q[0].at <= now }
func (q queue) Len() int              { return len(q) }
func (q queue) Less(i, j int) bool    { return q[i].before(q[j]) }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].position, q[j].position = int32(i), int32(j)
}

func (q *queue) Push(v any) {
	it, _ := v.(*item)
	it.position = int32(len(*q))
	*q = append(*q, it)
}

func (q *queue) Pop() any {
	*q = slices.Delete(*q, len(*q)-1, len(*q))
	return nil // no caller needs it
}

// A frontier is a second heap over some items of a queue, which leaves their positions alone.
type frontier struct{ queue }

func (f *frontier) Swap(i, j int) { f.queue[i], f.queue[j] = f.queue[j], f.queue[i] }

func (f *frontier) Push(v any) {
	it, _ := v.(*item)
	f.queue = append(f.queue, it)
}
