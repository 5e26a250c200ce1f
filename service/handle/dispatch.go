package handle

import (
	"time"

	"github.com/samsalog/samsa/service/handle/window"
)

// A runQueue lists the partitions that may have runnable records, in FIFO order. It is linked
// through dispatchState.nextInRunQueue.
type runQueue struct{ head, tail *partitionState }

// push appends s unless it is already in the queue.
func (q *runQueue) push(s *partitionState) {
	if s.dispatch.inRunQueue {
		return
	}
	if q.head == nil {
		q.head = s
	} else {
		q.tail.dispatch.nextInRunQueue = s
	}
	q.tail, s.dispatch.inRunQueue = s, true
}

// pop removes the first partition. The queue must not be empty.
func (q *runQueue) pop() {
	s := q.head
	q.head, s.dispatch.nextInRunQueue, s.dispatch.inRunQueue = s.dispatch.nextInRunQueue, nil, false
}

// An attempt is a record that its window has started. The zero value means no attempt.
type attempt struct {
	partition *partitionState
	item      *window.Item
	batch     []attempt // all attempts of the handler call, starting with this one; nil for a single record
}

// dispatchToWorkers starts a worker for each runnable record, up to Config.Workers. The caller must
// hold r.mu.
func (r *runner) dispatchToWorkers(now time.Time) {
	for again := true; again; again = r.enforceMemoryBudget() {
		for a := r.nextAttempt(now); a.item != nil; a = r.nextAttempt(now) {
			go r.work(a)
		}
	}
}

// nextAttempt starts an attempt, or a batch of them, if a worker is free. The caller must hold r.mu,
// and must pass the result to a worker.
func (r *runner) nextAttempt(now time.Time) attempt {
	for r.busyWorkers < r.cfg.Workers && r.runQueue.head != nil && !r.stopping && !r.outbox.pausesDispatch() && r.rateAllows(now) {
		a := r.startFirstInQueue(now)
		if a.item == nil {
			continue
		}
		r.busyWorkers++
		r.rateLimiter.recordCall(now)
		if r.handlers.batch != nil && !a.item.Alone {
			a.batch = r.fillBatch(a, now)
		}
		return a
	}
	return attempt{}
}

// startFirstInQueue gives the first partition of the run queue its turn to start an attempt. The
// caller must hold r.mu.
//
// A record that blocks others with its key earns its partition a second start in the same turn.
// Otherwise a partition with a frequent key would fall behind, and end a backlog on a single worker.
func (r *runner) startFirstInQueue(now time.Time) attempt {
	s := r.runQueue.head
	it := r.startAttempt(s, now)
	s.dispatch.hasSecondStart = it != nil && it.BlocksKey() && !s.dispatch.hasSecondStart
	if !s.dispatch.hasSecondStart {
		r.runQueue.pop()
	}
	if it != nil {
		r.runQueue.push(s)
	}
	return attempt{partition: s, item: it}
}

// startAttempt starts the next runnable record of s, or returns nil. The caller must hold r.mu.
func (r *runner) startAttempt(s *partitionState, now time.Time) *window.Item {
	if !s.canStartAttempts() {
		return nil
	}
	r.deferClaimedKeys(s, now)
	it := s.window.Start(now)
	if it == nil {
		r.moveWaitingRecords(s, now, false)
		r.pauseOrResumePartition(s, now)
		r.scheduleWakeup(s, now)
		return nil
	}
	if it.Alone {
		s.window.SetAttemptCountsOnCrash(it, false) // not counted until the other partitions' handlers have returned
	}
	r.runningAttempts++
	r.pauseOrResumePartition(s, now)
	return it
}

// work runs a, and then further attempts until no record is runnable. Staying on one goroutine
// saves a trip through the scheduler for each record, and keeps the stack that the handler has
// grown.
func (r *runner) work(a attempt) {
	for a.item != nil {
		if a.batch != nil {
			a = r.runBatch(a.batch)
		} else {
			a = r.admitAndRunAttempt(a.partition, a.item)
		}
	}
}
