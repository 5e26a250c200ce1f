package window

import "time"

// A readyList is a list of records that is linked through Item.nextReady.
type readyList struct{ head, tail *Item }

func (l *readyList) append(it *Item) {
	if l.head == nil {
		l.head = it
	} else {
		l.tail.nextReady = it
	}
	l.tail = it
}

// insertByOffset inserts it before the first record with a higher offset, or appends it if the last
// record has a lower one.
func (l *readyList) insertByOffset(it *Item) {
	if l.head == nil || l.tail.offset < it.offset {
		l.append(it)
		return
	}
	link := &l.head
	for (*link).offset < it.offset {
		link = &(*link).nextReady
	}
	*link, it.nextReady = it, *link
}

func (l *readyList) removeHead() {
	it := l.head
	if l.head, it.nextReady = it.nextReady, nil; l.head == nil {
		l.tail = nil
	}
}

// An attemptScheduler orders the unfinished records for execution.
type attemptScheduler struct {
	lastByKey       map[string]*Item // tail of each key's queue, which Item.nextWithKey links; only the head runs or waits
	ready           readyList        // records that may run now, in the order in which they start
	awaitingRetry   []*Item          // records whose retry is not due yet
	earliestRetryAt time.Time        // earliest retry time in awaitingRetry, or zero if that is empty
}

// add schedules a new record, or queues it behind earlier records with the same key.
func (s *attemptScheduler) add(now time.Time, it *Item) {
	if it.Record.Key != nil {
		if s.lastByKey == nil {
			s.lastByKey = make(map[string]*Item)
		}
		it.key = string(it.Record.Key)
		last := s.lastByKey[it.key]
		s.lastByKey[it.key] = it
		if last != nil {
			last.nextWithKey = it
			return
		}
	}
	s.enqueue(now, it)
}

// enqueue appends a record to ready if it is due, and to awaitingRetry otherwise.
func (s *attemptScheduler) enqueue(now time.Time, it *Item) {
	if !it.nextAttemptAt.After(now) {
		s.ready.append(it)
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
// key. That record goes ahead of newer ones: at the back, a frequent key would run once per pass
// through the list, and its records would fill the window.
func (s *attemptScheduler) remove(now time.Time, it *Item) {
	next := it.nextWithKey
	it.nextWithKey = nil // a handler's context may outlive the record, and must not retain its successors
	switch {
	case next != nil && !next.nextAttemptAt.After(now):
		s.ready.insertByOffset(next)
	case next != nil:
		s.enqueue(now, next)
	case it.Record.Key != nil:
		delete(s.lastByKey, it.key)
	}
}
