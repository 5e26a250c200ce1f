package window

import (
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/control"
)

// Cancel finishes the record at an offset without a further attempt. That is durable once the window's
// next position is committed. search is nil at first; after control.NeedsSearch, call Cancel again with a
// completed one.
//
// it is the record, if that was in memory. After control.InTime, it has left memory. After
// control.Started, it holds up its key until its attempt ends, with whatever result.
func (w *Window) Cancel(now time.Time, offset samsa.Offset, search *backlog.Search) (outcome control.Outcome, it *Item) {
	it, outcome = w.locate(now, offset, search)
	switch {
	case outcome != control.InTime && outcome != control.Started:
		return outcome, nil
	case it == nil:
		key, tombstones := backlog.Cancel(w.waitLog.index, search)
		if tombstones == nil {
			return control.Finished, nil
		}
		w.waitLog.addTombstones(tombstones)
		w.scheduler.unblock(now, key)
	default:
		if it.job != nil {
			w.finishJob(it, false)
		}
		if it.job, it.finished = nil, true; !it.running {
			w.forget(it)
			w.scheduler.withdraw(now, it, w.items())
		}
	}
	w.positionVersion++
	return outcome, it
}

// RunNow ends the wait of the record at an offset for its retry or its due time. The record still
// follows the earlier ones of its key. Otherwise RunNow is like [Window.Cancel].
func (w *Window) RunNow(now time.Time, offset samsa.Offset, search *backlog.Search) control.Outcome {
	switch it, outcome := w.locate(now, offset, search); {
	case outcome != control.InTime:
		return outcome
	case it == nil:
		l := &w.waitLog
		entry, ok := backlog.Expedite(l.index, search)
		if !ok {
			return control.Finished
		}
		l.entries = append(l.entries, entry)
		l.queued++
	case it.NotBefore.After(now):
		return control.NotStored
	case it.nextAttemptAt.After(now):
		it.nextAttemptAt = now
		w.saveState(it)
		w.scheduler.removeWaiting(func(*Item) bool { return false }) // recomputes earliestRetryAt
	}
	w.positionVersion++
	return control.InTime
}

// locate returns the record at an offset if it is in memory. The outcome is control.InTime if the
// record, or else the job of search, may be changed now.
func (w *Window) locate(now time.Time, offset samsa.Offset, search *backlog.Search) (*Item, control.Outcome) {
	w.followClock(now)
	for it := range w.items() {
		switch {
		case it.offset != offset:
		case it.storing: // a commit could not yet wait for the tombstone of its copy
			return nil, control.Busy
		case it.running:
			return it, control.Started
		default:
			return it, control.InTime
		}
	}
	unread := handlercommit.State{NextOffset: max(w.nextOffset, w.previousOwnerEndOffset), Unfinished: w.inheritedRecords}
	switch x := w.waitLog.index; {
	case unread.IsUnfinished(offset):
		return nil, control.Unread
	case x == nil:
		return nil, control.Finished
	case backlog.IsScanning(x):
		return nil, control.Busy
	case search == nil:
		return nil, control.NeedsSearch
	}
	return nil, control.InTime
}

func (l *waitLogState) addTombstones(tombstones []samsa.Record) {
	if l.holdsTombstones {
		l.heldTombstones = append(l.heldTombstones, tombstones...)
		return
	}
	l.entries = append(l.entries, tombstones...)
	l.queued++
}

// withdraw removes a record that is not running, wherever it waits.
func (s *attemptScheduler) withdraw(now time.Time, it *Item, all iter.Seq[*Item]) {
	isIt := func(other *Item) bool { return other == it }
	switch key := backlog.KeyOf(it.Record.Key); {
	case !it.NotBefore.IsZero(): // it has not joined its key
		s.removeWaiting(isIt)
	case slices.Contains(s.blocked[key], it):
		if s.blocked[key] = slices.DeleteFunc(s.blocked[key], isIt); len(s.blocked[key]) == 0 {
			delete(s.blocked, key)
		}
	case it.followsKey:
		for previous := range all {
			if previous.nextWithKey != it {
				continue
			}
			if previous.nextWithKey = it.nextWithKey; it.nextWithKey == nil {
				s.lastByKey[it.key] = previous
			}
		}
	default:
		s.removeWaiting(isIt)
		s.deferred = slices.DeleteFunc(s.deferred, isIt)
		s.ready.remove(it)
		s.remove(now, it)
	}
}
