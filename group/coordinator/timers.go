package coordinator

import (
	"container/heap"
	"maps"
	"slices"
	"time"
)

// Timers tracks when each group, or each transactional ID, needs its next tick. The zero value is
// empty.
type Timers struct {
	deadlines map[string]time.Time
	heap      timerHeap // one entry per deadline, plus stale entries
}

// Set schedules the next tick of name, or cancels it if at is zero, and reports whether it is the
// earliest of all. If name already has an earlier deadline, Set keeps that one, so a tick may come
// early. Most updates postpone a deadline, and ignoring them keeps the heap small.
func (t *Timers) Set(name string, at time.Time) (earliest bool) {
	if at.IsZero() {
		delete(t.deadlines, name)
		return false
	}
	if current, ok := t.deadlines[name]; ok && !at.Before(current) {
		return false
	}
	if t.deadlines == nil {
		t.deadlines = map[string]time.Time{}
	}
	t.dropStaleEntries()
	t.deadlines[name] = at
	heap.Push(&t.heap, timer{at, name})
	return t.heap[0] == timer{at, name}
}

// dropStaleEntries rebuilds the heap if most of it is stale. Such entries would otherwise stay until their
// deadlines, which may be days away.
func (t *Timers) dropStaleEntries() {
	const slack = 64
	if len(t.heap) <= 2*len(t.deadlines)+slack {
		return
	}
	t.heap = nil
	for _, name := range slices.Sorted(maps.Keys(t.deadlines)) {
		t.heap = append(t.heap, timer{t.deadlines[name], name})
	}
	heap.Init(&t.heap)
}

// PopDue removes and returns the names that are due at now, earliest first. It also returns the next
// deadline, or zero if there is none.
func (t *Timers) PopDue(now time.Time) (due []string, next time.Time) {
	for len(t.heap) > 0 {
		switch first := t.heap[0]; {
		case !t.deadlines[first.name].Equal(first.at): // rescheduled or canceled
		case now.Before(first.at):
			return due, first.at
		default:
			delete(t.deadlines, first.name)
			due = append(due, first.name)
		}
		heap.Pop(&t.heap)
	}
	return due, time.Time{}
}

type timer struct {
	at   time.Time
	name string
}

// timerHeap implements heap.Interface, with the earliest deadline first.
type timerHeap []timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *timerHeap) Push(x any)        { *h = append(*h, x.(timer)) }
func (h *timerHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
