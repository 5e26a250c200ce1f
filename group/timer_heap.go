package group

import (
	"container/heap"
	"time"
)

// A timerHeap tracks when each group, or each transactional ID, needs its next Tick. The zero value
// is empty.
type timerHeap struct {
	deadlines map[string]time.Time // next tick of each group that needs one
	heap      timerEntries         // one entry per deadline, plus stale entries
}

type timerEntry struct {
	at    time.Time
	group string
}

// setDeadline schedules a group's next tick, or cancels it if at is zero, and reports whether it is
// the earliest of all. If the group already has an earlier deadline, setDeadline keeps that one, so
// a group may be ticked early. Most updates postpone a deadline, and ignoring them keeps the heap
// small.
func (a *timerHeap) setDeadline(group string, at time.Time) (first bool) {
	if at.IsZero() {
		delete(a.deadlines, group)
		return false
	}
	if current, ok := a.deadlines[group]; ok && !at.Before(current) {
		return false
	}
	if a.deadlines == nil {
		a.deadlines = map[string]time.Time{}
	}
	a.deadlines[group] = at
	heap.Push(&a.heap, timerEntry{at: at, group: group})
	return a.heap[0] == timerEntry{at: at, group: group}
}

// popDue removes and returns a group that is due at now. If no group is due, it returns an empty
// name and the next deadline, which is zero if there is none.
func (a *timerHeap) popDue(now time.Time) (group string, next time.Time) {
	for len(a.heap) > 0 {
		w := a.heap[0]
		if at, ok := a.deadlines[w.group]; !ok || !at.Equal(w.at) {
			heap.Pop(&a.heap) // stale: the group was rescheduled or canceled
			continue
		}
		if now.Before(w.at) {
			return "", w.at
		}
		heap.Pop(&a.heap)
		delete(a.deadlines, w.group)
		return w.group, time.Time{}
	}
	return "", time.Time{}
}

// popAllDue removes and returns all groups that are due at now, and the next deadline.
func (a *timerHeap) popAllDue(now time.Time) (due []string, next time.Time) {
	for {
		name, next := a.popDue(now)
		if name == "" {
			return due, next
		}
		due = append(due, name)
	}
}

// timerEntries implements heap.Interface, with the earliest deadline first.
type timerEntries []timerEntry

func (w timerEntries) Len() int           { return len(w) }
func (w timerEntries) Less(i, j int) bool { return w[i].at.Before(w[j].at) }
func (w timerEntries) Swap(i, j int)      { w[i], w[j] = w[j], w[i] }
func (w *timerEntries) Push(x any)        { *w = append(*w, x.(timerEntry)) }
func (w *timerEntries) Pop() any {
	last := (*w)[len(*w)-1]
	*w = (*w)[:len(*w)-1]
	return last
}
