package replicatest

import "time"

// An eventPrecondition is the state that a broker must be in for one of its events to run. The
// event is postponed until the precondition holds.
type eventPrecondition uint8

const (
	noPrecondition      eventPrecondition = iota // the event can always run
	needsRunningProcess                          // the process is not paused
	needsResponsiveDisk                          // the process is not paused and its disk is not hung
)

// An event is a function scheduled to run at a virtual time.
type event struct {
	dueAt        time.Duration
	seq          uint64 // orders events that have the same time
	broker       *simBroker
	incarnation  int // the broker's incarnation when the event was scheduled
	precondition eventPrecondition
	traceLabel   string
	run          func()
	canceled     *bool // if this points to true, the event is dropped and not counted
}

// An eventQueue is a min-heap of events, ordered by time and then by scheduling order. The heap
// holds small pointer-free keys instead of the events, because those are cheaper to move.
type eventQueue struct {
	heapKeys  []eventKey
	events    []event
	freeSlots []int32 // unused indexes in events
}

type eventKey struct {
	dueAt time.Duration
	seq   uint64
	index int32
}

func (k *eventKey) before(o *eventKey) bool {
	return k.dueAt < o.dueAt || k.dueAt == o.dueAt && k.seq < o.seq
}

func (h *eventQueue) push(e event) {
	k := eventKey{e.dueAt, e.seq, int32(len(h.events))}
	if n := len(h.freeSlots); n > 0 {
		k.index, h.freeSlots = h.freeSlots[n-1], h.freeSlots[:n-1]
		h.events[k.index] = e
	} else {
		h.events = append(h.events, e)
	}
	h.heapKeys = append(h.heapKeys, k)
	s := h.heapKeys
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
	s := h.heapKeys
	first := s[0].index
	e := h.events[first]
	h.events[first] = event{}
	h.freeSlots = append(h.freeSlots, first)
	n := len(s) - 1
	s[0] = s[n]
	s = s[:n]
	h.heapKeys = s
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
func (w *World) schedule(after time.Duration, b *simBroker, needs eventPrecondition, label string, do func()) {
	w.scheduleCancelable(nil, after, b, needs, label, do)
}

// scheduleCancelable is like schedule, but drops the event if *canceled is true when it is due.
func (w *World) scheduleCancelable(canceled *bool, after time.Duration, b *simBroker, needs eventPrecondition, label string, do func()) {
	e := event{dueAt: w.now + max(after, 0), broker: b, precondition: needs, traceLabel: label, run: do, canceled: canceled}
	if b != nil {
		e.incarnation = b.incarnation
	}
	w.lastEventSeq++
	e.seq = w.lastEventSeq
	w.queue.push(e)
}

// runNextEvent takes the next event from the queue and runs, postpones or drops it. After running
// an event it checks the invariants. It returns false if the queue is empty or an invariant has
// been violated.
func (w *World) runNextEvent() bool {
	if w.err != nil || len(w.queue.heapKeys) == 0 {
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
		if until := b.blockedUntil(e.precondition); until > e.dueAt {
			e.dueAt = until // seq is unchanged, so postponed events keep their scheduling order
			w.queue.push(e)
			w.postponedUntil = max(w.postponedUntil, until)
			return true
		}
	}
	w.now = e.dueAt
	w.eventsRun++
	var id, incarnation int64
	if e.broker != nil {
		id, incarnation = int64(e.broker.id)+int64(e.broker.w.idOffset), int64(e.incarnation)
	}
	w.trace(e.traceLabel, 0, id, incarnation)
	e.run()
	w.checker.checkChangedReplicas()
	w.faults.runReadySteps()
	if w.other != nil {
		w.other.checker.checkChangedReplicas()
	}
	return w.err == nil
}
