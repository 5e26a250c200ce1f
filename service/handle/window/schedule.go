package window

import (
	"slices"
	"time"
)

// An attemptScheduler orders the unfinished records for execution.
type attemptScheduler struct {
	queuesByKey     map[string][]*Item // unfinished records by key; only the head of a queue runs or waits
	ready           []*Item            // records that may run now, in FIFO order
	awaitingRetry   []*Item            // records whose retry is not due yet
	earliestRetryAt time.Time          // earliest retry time in awaitingRetry, or zero if that is empty
}

// add schedules a new record, or queues it behind earlier records with the same key.
func (s *attemptScheduler) add(now time.Time, it *Item) {
	if it.Record.Key != nil {
		if s.queuesByKey == nil {
			s.queuesByKey = make(map[string][]*Item)
		}
		key := string(it.Record.Key)
		queue := append(s.queuesByKey[key], it)
		s.queuesByKey[key] = queue
		if len(queue) > 1 {
			return
		}
	}
	s.enqueue(now, it)
}

// enqueue appends a record to ready if it is due, and to awaitingRetry otherwise.
func (s *attemptScheduler) enqueue(now time.Time, it *Item) {
	if !it.nextAttemptAt.After(now) {
		s.ready = append(s.ready, it)
		return
	}
	s.awaitingRetry = append(s.awaitingRetry, it)
	if s.earliestRetryAt.IsZero() || it.nextAttemptAt.Before(s.earliestRetryAt) {
		s.earliestRetryAt = it.nextAttemptAt
	}
}

// promoteDueRetries moves the records that have become due from awaitingRetry to ready.
func (s *attemptScheduler) promoteDueRetries(now time.Time) {
	if s.earliestRetryAt.IsZero() || now.Before(s.earliestRetryAt) {
		return
	}
	waiting := s.awaitingRetry
	s.awaitingRetry, s.earliestRetryAt = nil, time.Time{}
	for _, it := range waiting {
		s.enqueue(now, it)
	}
}

// remove removes a completed record from its key's queue and schedules the next record with that
// key.
func (s *attemptScheduler) remove(now time.Time, it *Item) {
	if it.Record.Key == nil {
		return
	}
	key := string(it.Record.Key)
	queue := slices.Delete(s.queuesByKey[key], 0, 1)
	if len(queue) == 0 {
		delete(s.queuesByKey, key)
		return
	}
	s.queuesByKey[key] = queue
	s.enqueue(now, queue[0])
}
