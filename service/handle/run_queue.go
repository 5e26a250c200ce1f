package handle

import (
	"cmp"
	"container/heap"

	"github.com/samsalog/samsa/service/handle/window"
)

// A runQueue decides which partition starts the next attempt. All partitions that may have runnable
// records take regular turns, in FIFO order. After each of those, the partition with the lightest load
// gets an extra turn, if it has less than half of the average. With regular turns alone, a live
// partition beside hundreds of backlogs would receive records faster than it gets turns.
//
// The zero value is an empty queue.
type runQueue struct {
	head, tail *partitionState // linked through turnState.next
	length     int
	totalLoad  int

	light        lightPartitions // the queued partitions that had a light load when they were pushed
	arrivals     uint64          // number of additions to light
	extraTurnDue bool            // the last attempt started in a regular turn
}

// A turnState is the run queue's state for one partition.
type turnState struct {
	isQueued       bool
	hasSecondStart bool // the partition keeps its regular turn for one more attempt
	next           *partitionState
	load           int // the partition's part of runQueue.totalLoad

	isLight bool   // it is in runQueue.light
	index   int    // in runQueue.light
	arrival uint64 // orders equal loads
}

// A turn entitles a partition to start one attempt.
type turn struct {
	partition *partitionState
	isExtra   bool
}

func (q *runQueue) isEmpty() bool { return q.head == nil }

// push appends s unless it is already in the queue, and updates its load.
func (q *runQueue) push(s *partitionState) {
	turns := &s.dispatch.turns
	if !turns.isQueued {
		if q.head == nil {
			q.head = s
		} else {
			q.tail.dispatch.turns.next = s
		}
		q.tail = s
		q.length++
		turns.isQueued = true
	}
	load := loadOf(s)
	q.totalLoad += load - turns.load
	turns.load = load
	switch {
	case turns.isLight:
		heap.Fix(&q.light, turns.index)
	case q.hasLightLoad(s):
		q.arrivals++
		turns.arrival = q.arrivals
		heap.Push(&q.light, s)
	}
}

// pop removes the first partition.
func (q *runQueue) pop() {
	turns := &q.head.dispatch.turns
	q.removeFromLight(q.head)
	q.head = turns.next
	q.length--
	q.totalLoad -= turns.load
	*turns = turnState{}
}

func (q *runQueue) removeFromLight(s *partitionState) {
	if s.dispatch.turns.isLight {
		heap.Remove(&q.light, s.dispatch.turns.index)
	}
}

// next returns the next turn. The queue must not be empty.
func (q *runQueue) next() turn {
	if q.extraTurnDue && len(q.light) > 0 && q.hasLightLoad(q.light[0]) {
		return turn{partition: q.light[0], isExtra: true}
	}
	return turn{partition: q.head}
}

// endTurn follows a turn in which the given record has started, or none if it is nil.
//
// A record that blocks others with its key earns its partition a second start in a regular turn.
// Otherwise a partition with a frequent key would fall behind, and end a backlog on a single worker.
func (q *runQueue) endTurn(t turn, started *window.Item) {
	turns := &t.partition.dispatch.turns
	switch {
	case t.isExtra:
		q.removeFromLight(t.partition)
	case started != nil && started.BlocksKey() && !turns.hasSecondStart:
		turns.hasSecondStart = true
	default:
		q.pop()
	}
	if started != nil {
		q.extraTurnDue = !t.isExtra
		q.push(t.partition)
	}
}

func (q *runQueue) hasLightLoad(s *partitionState) bool {
	return 2*s.dispatch.turns.load*q.length < q.totalLoad
}

// loadOf returns the number of unfinished records of s. A paused partition counts as a full window,
// because the rest of its backlog has not been read.
func loadOf(s *partitionState) int {
	if s.dispatch.paused {
		return window.Limit
	}
	open, _ := s.window.Open()
	return open
}

// lightPartitions is a [heap.Interface] with the lightest load first.
type lightPartitions []*partitionState

func (h lightPartitions) Len() int { return len(h) }

func (h lightPartitions) Less(i, j int) bool {
	a, b := &h[i].dispatch.turns, &h[j].dispatch.turns
	return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.arrival, b.arrival)) < 0
}

func (h lightPartitions) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].dispatch.turns.index = i
	h[j].dispatch.turns.index = j
}

func (h *lightPartitions) Push(x any) {
	s := x.(*partitionState)
	s.dispatch.turns.isLight = true
	s.dispatch.turns.index = len(*h)
	*h = append(*h, s)
}

func (h *lightPartitions) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	s.dispatch.turns.isLight = false
	return s
}
