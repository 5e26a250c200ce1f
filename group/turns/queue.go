package turns

import (
	"container/heap"
	"iter"
)

// An Entry is a partition's place in at most one [Queue] at a time. Set both fields before the first push.
type Entry[T any] struct {
	Value T
	Lag   *Lag

	queue          *Queue[T] // nil if it is in none
	next, previous *Entry[T] // in the order of the regular turns

	heap         *entryHeap[T] // queue.light or queue.heavy
	index        int           // in heap
	key, arrival int64         // order heap
}

// A Queue holds the partitions that wait for a turn. Its methods take logarithmic time, amortized over
// the calls. The zero value is empty, and must not be copied after the first push.
type Queue[T any] struct {
	first        *Entry[T]    // of a ring
	light, heavy entryHeap[T] // by rank and by lag; Lightest corrects them after the average has changed
	arrivals     int64
	credit       int // for extra turns; negative if they have cost more than the regular ones
}

// A Turn entitles a partition to the reader.
type Turn[T any] struct {
	*Entry[T]
	IsExtra bool
}

// Len returns the number of entries.
func (q *Queue[T]) Len() int { return len(q.light) + len(q.heavy) }

// Values yields the partitions in the order of their regular turns. The queue must not change meanwhile.
func (q *Queue[T]) Values() iter.Seq[T] {
	return func(yield func(T) bool) {
		e := q.first
		for range q.Len() {
			if !yield(e.Value) {
				return
			}
			e = e.next
		}
	}
}

// Has reports whether e is in q.
func (q *Queue[T]) Has(e *Entry[T]) bool { return e.queue == q }

// Push moves e to the end of q. If e is in q already, it keeps its place, and q notes its new lag.
func (q *Queue[T]) Push(e *Entry[T]) {
	if e.queue != q {
		e.Leave()
		q.link(e)
	}
	q.classify(e)
}

// Leave removes e from its queue, if it is in one.
func (e *Entry[T]) Leave() {
	if q := e.queue; q != nil {
		heap.Remove(e.heap, e.index)
		e.heap = nil
		q.unlink(e)
	}
}

// First returns the entry that is due for a regular turn, or nil if q is empty.
func (q *Queue[T]) First() *Entry[T] { return q.first }

// Lightest returns the entry that is due for an extra turn, or nil if none is light.
func (q *Queue[T]) Lightest() *Entry[T] {
	if len(q.heavy) > 0 && q.heavy[0].Lag.IsLight() {
		q.classify(q.heavy[0]) // one per call, so that a wavering average costs little
	}
	for len(q.light) > 0 && !q.light[0].Lag.IsLight() {
		q.classify(q.light[0])
	}
	if len(q.light) == 0 {
		return nil
	}
	return q.light[0]
}

// Next returns the next turn. The queue must not be empty.
func (q *Queue[T]) Next() Turn[T] {
	if q.credit > 0 {
		if e := q.Lightest(); e != nil {
			return Turn[T]{e, true}
		}
	}
	return Turn[T]{q.first, false}
}

// Charge accounts for the records that a turn has delivered, and does not end it. A regular turn earns a
// credit of as many records for the extra turns that follow it. Unused credit expires.
func (q *Queue[T]) Charge(t Turn[T], records int) {
	if !t.IsExtra {
		q.credit = min(q.credit, 0) + records
		return
	}
	q.credit -= records
	if t.Lag.peak > 0 {
		t.Lag.extraServed += int64(records)
	}
	if t.queue == q {
		q.classify(t.Entry)
	}
}

// EndTurn moves the entry of a regular turn behind all the others. After an extra turn, it keeps its position.
func (q *Queue[T]) EndTurn(t Turn[T]) {
	if !t.IsExtra && q.first != nil && t.Entry == q.first {
		q.first = q.first.next
	}
}

func (q *Queue[T]) link(e *Entry[T]) {
	e.queue = q
	if q.first == nil {
		q.first, e.next, e.previous = e, e, e
		return
	}
	e.next, e.previous = q.first, q.first.previous
	e.next.previous, e.previous.next = e, e
}

func (q *Queue[T]) unlink(e *Entry[T]) {
	e.next.previous, e.previous.next = e.previous, e.next
	switch {
	case e.next == e:
		q.first = nil
	case q.first == e:
		q.first = e.next
	}
	e.queue, e.next, e.previous = nil, nil, nil
}

// classify puts e at the right place of the right heap.
func (q *Queue[T]) classify(e *Entry[T]) {
	to, key := &q.heavy, e.Lag.peak
	if e.Lag.IsLight() {
		to, key = &q.light, e.Lag.rank()
	}
	if e.heap == to && e.key == key {
		return
	}
	if e.heap != nil {
		heap.Remove(e.heap, e.index)
	}
	q.arrivals++
	e.heap, e.key, e.arrival = to, key, q.arrivals
	heap.Push(to, e)
}

// An entryHeap is a [heap.Interface] with the lowest key first, and equal keys in FIFO order.
type entryHeap[T any] []*Entry[T]

func (h entryHeap[T]) Len() int { return len(h) }

func (h entryHeap[T]) Less(i, j int) bool {
	a, b := h[i], h[j]
	return a.key < b.key || (a.key == b.key && a.arrival < b.arrival)
}

func (h entryHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *entryHeap[T]) Push(x any) {
	e := x.(*Entry[T])
	e.index = len(*h)
	*h = append(*h, e)
}

func (h *entryHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return e
}
