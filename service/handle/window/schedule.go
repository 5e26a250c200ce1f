package window

import (
	"slices"
	"time"
)

// A schedule says which records may run now.
type schedule struct {
	queues  map[string][]*Item // by key; only the first record of each runs or waits
	ready   []*Item            // in the order in which they run
	waiting []*Item            // for their next attempt
	soonest time.Time          // when the first of waiting is due; zero: none waits
}

// add takes a record in.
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
	s.put(now, it)
}

// put has a record run when it is due.
func (s *schedule) put(now time.Time, it *Item) {
	if !it.due.After(now) {
		s.ready = append(s.ready, it)
		return
	}
	s.waiting = append(s.waiting, it)
	if s.soonest.IsZero() || it.due.Before(s.soonest) {
		s.soonest = it.due
	}
}

// wake makes the records ready that are due.
func (s *schedule) wake(now time.Time) {
	if s.soonest.IsZero() || now.Before(s.soonest) {
		return
	}
	waiting := s.waiting
	s.waiting, s.soonest = nil, time.Time{}
	for _, it := range waiting {
		s.put(now, it)
	}
}

// remove ends the turn of a record that is not open any more. The next one of its key follows.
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
	s.put(now, queue[0])
}
