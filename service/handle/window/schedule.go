package window

import (
	"slices"
	"time"
)

// A schedule orders the open records for execution.
type schedule struct {
	queues      map[string][]*Item // open records by key; only the head of a queue runs or waits
	ready       []*Item            // records that may run now, in FIFO order
	waiting     []*Item            // records whose retry is not due yet
	earliestDue time.Time          // earliest retry time in waiting, or zero if waiting is empty
}

// add schedules a new record, or queues it behind earlier records with the same key.
func (s *schedule) add(now time.Time, it *Item) {
	if it.Record.Key != nil {
		if s.queues == nil {
			s.queues = make(map[string][]*Item)
		}
		key := string(it.Record.Key)
		queue := append(s.queues[key], it)
		s.queues[key] = queue
		if len(queue) > 1 {
			return
		}
	}
	s.enqueue(now, it)
}

// enqueue appends a record to ready if it is due, and to waiting otherwise.
func (s *schedule) enqueue(now time.Time, it *Item) {
	if !it.nextAttempt.After(now) {
		s.ready = append(s.ready, it)
		return
	}
	s.waiting = append(s.waiting, it)
	if s.earliestDue.IsZero() || it.nextAttempt.Before(s.earliestDue) {
		s.earliestDue = it.nextAttempt
	}
}

// promoteDue moves the records that have become due from waiting to ready.
func (s *schedule) promoteDue(now time.Time) {
	if s.earliestDue.IsZero() || now.Before(s.earliestDue) {
		return
	}
	waiting := s.waiting
	s.waiting, s.earliestDue = nil, time.Time{}
	for _, it := range waiting {
		s.enqueue(now, it)
	}
}

// remove removes a completed record from its key's queue and schedules the next record with that
// key.
func (s *schedule) remove(now time.Time, it *Item) {
	if it.Record.Key == nil {
		return
	}
	key := string(it.Record.Key)
	queue := slices.Delete(s.queues[key], 0, 1)
	if len(queue) == 0 {
		delete(s.queues, key)
		return
	}
	s.queues[key] = queue
	s.enqueue(now, queue[0])
}
