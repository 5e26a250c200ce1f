package handle

import (
	"time"

	"github.com/samsalog/samsa/service/handle/window"
)

// A runQueue lists the partitions that may have runnable records, in FIFO order. It is linked
// through partitionState.nextInRunQueue.
type runQueue struct{ head, tail *partitionState }

// push appends s unless it is already in the queue.
func (q *runQueue) push(s *partitionState) {
	if s.inRunQueue {
		return
	}
	if q.head == nil {
		q.head = s
	} else {
		q.tail.nextInRunQueue = s
	}
	q.tail, s.inRunQueue = s, true
}

// pop removes the first partition. The queue must not be empty.
func (q *runQueue) pop() {
	s := q.head
	q.head, s.nextInRunQueue, s.inRunQueue = s.nextInRunQueue, nil, false
}

// An attempt is a record that its window has started. The zero value means no attempt.
type attempt struct {
	partition *partitionState
	item      *window.Item
}

// dispatchToWorkers starts a worker for each runnable record, up to Config.Workers. The caller must
// hold r.mu.
func (r *runner) dispatchToWorkers(now time.Time) {
	for a := r.nextAttempt(now); a.item != nil; a = r.nextAttempt(now) {
		go r.work(a)
	}
	r.enforceMemoryBudget()
}

// nextAttempt starts an attempt if a worker is free, taking partitions round-robin. The caller must
// hold r.mu, and must pass the attempt to a worker.
//
// A record that blocks others with its key earns its partition a second start in the same turn.
// Otherwise a partition with a frequent key would fall behind, and end a backlog on a single worker.
func (r *runner) nextAttempt(now time.Time) attempt {
	for r.runningAttempts < r.cfg.Workers && r.runQueue.head != nil && !r.stopping {
		s := r.runQueue.head
		it := r.startAttempt(s, now)
		s.hasSecondStart = it != nil && it.BlocksKey() && !s.hasSecondStart
		if !s.hasSecondStart {
			r.runQueue.pop()
		}
		if it != nil {
			r.runQueue.push(s)
			return attempt{s, it}
		}
	}
	return attempt{}
}

// startAttempt starts the next runnable record of s, or returns nil. The caller must hold r.mu.
func (r *runner) startAttempt(s *partitionState, now time.Time) *window.Item {
	if !s.canStartAttempts() {
		return nil
	}
	it := s.window.Start(now)
	if it == nil {
		r.scheduleRetryWakeup(s, now)
		return nil
	}
	if it.Alone {
		s.window.SetAttemptCountsOnCrash(it, false) // not counted until the other partitions' handlers have returned
	}
	r.runningAttempts++
	r.pauseOrResumePartition(s)
	return it
}

// work runs a, and then further attempts until no record is runnable. Staying on one goroutine
// saves a trip through the scheduler for each record, and keeps the stack that the handler has
// grown.
func (r *runner) work(a attempt) {
	for a.item != nil {
		a = r.admitAndRunAttempt(a.partition, a.item)
	}
}
