package replicatest

import "time"

// A precondition is the state that a broker must be in for one of its events to run. The event is
// postponed until the precondition holds.
type precondition uint8

const (
	needsNothing precondition = iota // the event can always run
	needsProcess                     // the process is not paused
	needsDisk                        // the process is not paused and its disk is not hung
)

// An event is a function scheduled to run at a virtual time.
type event struct {
	at          time.Duration
	seq         uint64 // orders events that have the same time
	broker      *broker
	incarnation int // the broker's incarnation when the event was scheduled
	needs       precondition
	label       string
	run         func()
	canceled    *bool // if this points to true, the event is dropped and not counted
}

// An eventQueue is a min-heap of events, ordered by time and then by scheduling order. The heap
// holds small pointer-free keys instead of the events, because those are cheaper to move.
type eventQueue struct {
	keys   []eventKey
	events []event
	free   []int32 // unused indexes in events
}

type eventKey struct {
	at    time.Duration
	seq   uint64
	index int32
}

func (k *eventKey) before(o *eventKey) bool { return k.at < o.at || k.at == o.at && k.seq < o.seq }

func (h *eventQueue) push(e event) {
	k := eventKey{e.at, e.seq, int32(len(h.events))}
	if n := len(h.free); n > 0 {
		k.index, h.free = h.free[n-1], h.free[:n-1]
		h.events[k.index] = e
	} else {
		h.events = append(h.events, e)
	}
	h.keys = append(h.keys, k)
	s := h.keys
	for i := len(s) - 1; i > 0; {
		up := (i - 1) / 2
		if !s[i].before(&s[up]) {
			return
		}
		s[i], s[up] = s[up], s[i]
		i = up
	}
}

func (h *eventQueue) pop() event {
	s := h.keys
	first := s[0].index
	e := h.events[first]
	h.events[first] = event{}
	h.free = append(h.free, first)
	n := len(s) - 1
	s[0] = s[n]
	s = s[:n]
	h.keys = s
	for i := 0; ; {
		down := 2*i + 1
		if down >= n {
			return e
		}
		if down+1 < n && s[down+1].before(&s[down]) {
			down++
		}
		if !s[down].before(&s[i]) {
			return e
		}
		s[i], s[down] = s[down], s[i]
		i = down
	}
}

// schedule runs do after a delay. If b is not nil, the event belongs to that broker's current
// incarnation, and is dropped if the incarnation ends first.
func (w *World) schedule(after time.Duration, b *broker, needs precondition, label string, do func()) {
	w.scheduleUnless(nil, after, b, needs, label, do)
}

// scheduleUnless is like schedule, but drops the event if *canceled is true when it is due.
func (w *World) scheduleUnless(canceled *bool, after time.Duration, b *broker, needs precondition, label string, do func()) {
	e := event{at: w.now + max(after, 0), broker: b, needs: needs, label: label, run: do, canceled: canceled}
	if b != nil {
		e.incarnation = b.incarnation
	}
	w.lastSeq++
	e.seq = w.lastSeq
	w.queue.push(e)
}

// step takes the next event from the queue and runs, postpones or drops it. After running an event
// it checks the invariants. It returns false if the queue is empty or an invariant has been
// violated.
func (w *World) step() bool {
	if w.err != nil || len(w.queue.keys) == 0 {
		return false
	}
	e := w.queue.pop()
	if e.canceled != nil && *e.canceled {
		return true
	}
	if b := e.broker; b != nil {
		if b.incarnation != e.incarnation {
			return true
		}
		if until := b.blockedUntil(e.needs); until > e.at {
			e.at = until // seq is unchanged, so postponed events keep their scheduling order
			w.queue.push(e)
			return true
		}
	}
	w.now = e.at
	w.eventsRun++
	var id, incarnation int64
	if e.broker != nil {
		id, incarnation = int64(e.broker.id), int64(e.incarnation)
	}
	w.trace(e.label, 0, id, incarnation)
	e.run()
	w.observer.checkChanges()
	return w.err == nil
}
