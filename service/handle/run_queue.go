package handle

import "github.com/samsalog/samsa/service/handle/window"

// A runQueue decides which partition starts the next attempt. All partitions that may have runnable
// records take regular turns, in FIFO order. A partition with less than half of their average load
// also gets extra turns, which alternate with the regular ones. With regular turns alone, a live
// partition beside hundreds of backlogs would receive records faster than it gets turns.
//
// The zero value is an empty queue.
type runQueue struct {
	regular      partitionQueue
	extra        partitionQueue // may have partitions that no longer qualify; next skips them
	totalLoad    int            // of the partitions in regular
	extraTurnDue bool           // the last attempt started in a regular turn
}

// A turnState is the run queue's state for one partition.
type turnState struct {
	regular, extra queueLink
	load           int  // the partition's part of runQueue.totalLoad
	hasSecondStart bool // the partition keeps its regular turn for one more attempt
}

// A turn entitles a partition to start one attempt.
type turn struct {
	partition *partitionState
	isExtra   bool
}

func (q *runQueue) isEmpty() bool { return q.regular.length == 0 }

// push adds s unless it is already in the queue, and updates its load.
func (q *runQueue) push(s *partitionState) {
	q.regular.push(s, &s.dispatch.turns.regular)
	q.setLoad(s, loadOf(s))
	if q.hasLightLoad(s) {
		q.extra.push(s, &s.dispatch.turns.extra)
	}
}

// next returns the next turn, which stays the next one until endTurn. The queue must not be empty.
func (q *runQueue) next() turn {
	for q.extraTurnDue && q.extra.length > 0 {
		if s := q.extra.first(); q.hasLightLoad(s) {
			return turn{partition: s, isExtra: true}
		}
		q.extra.pop()
	}
	return turn{partition: q.regular.first()}
}

// endTurn follows a turn in which the given record has started, or none if it is nil.
//
// A record that blocks others with its key earns its partition a second start in a regular turn.
// Otherwise a partition with a frequent key would fall behind, and end a backlog on a single worker.
func (q *runQueue) endTurn(t turn, started *window.Item) {
	if t.isExtra {
		q.extra.pop()
	} else {
		turns := &t.partition.dispatch.turns
		turns.hasSecondStart = started != nil && started.BlocksKey() && !turns.hasSecondStart
		if !turns.hasSecondStart {
			q.regular.pop()
			q.setLoad(t.partition, 0)
		}
	}
	if started != nil {
		q.extraTurnDue = !t.isExtra
		q.push(t.partition)
	}
	for q.isEmpty() && q.extra.length > 0 {
		q.extra.pop() // do not retain partitions that are gone
	}
}

func (q *runQueue) setLoad(s *partitionState, load int) {
	q.totalLoad += load - s.dispatch.turns.load
	s.dispatch.turns.load = load
}

func (q *runQueue) hasLightLoad(s *partitionState) bool {
	turns := &s.dispatch.turns
	return turns.regular.isQueued() && 2*turns.load*q.regular.length < q.totalLoad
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

// A partitionQueue is a FIFO queue that is linked through its partitions, so it does not allocate.
type partitionQueue struct {
	head, tail *queueLink
	length     int
}

// A queueLink is a partition's place in one partitionQueue.
type queueLink struct {
	partition *partitionState // nil unless it is in the queue
	next      *queueLink
}

func (l *queueLink) isQueued() bool { return l.partition != nil }

func (q *partitionQueue) first() *partitionState { return q.head.partition }

// push appends s through its link, unless it is already in the queue.
func (q *partitionQueue) push(s *partitionState, link *queueLink) {
	if link.isQueued() {
		return
	}
	link.partition = s
	if q.head == nil {
		q.head = link
	} else {
		q.tail.next = link
	}
	q.tail = link
	q.length++
}

// pop removes the first partition. The queue must not be empty.
func (q *partitionQueue) pop() {
	link := q.head
	q.head = link.next
	*link = queueLink{}
	q.length--
}
