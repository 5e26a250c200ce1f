package replicatest

import (
	"encoding/binary"
	"time"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A coordinatorTerm is the [coordinator.Host] at the leader of the offsets topic, as group.Service
// is in production. It ends with the leader's role, or when an append fails. A deposed leader that
// has not heard of its successor keeps its term.
type coordinatorTerm struct {
	c    *simReplica
	role *local.Role

	sequencer    *coordinator.Sequencer
	transactions *coordinator.Transactions // nil until the records are loaded
	nextTick     time.Time                 // zero if none is scheduled
	requests     []*coordinatorRequest     // without a response; the index is the token, and nil means answered
	waiters      []commitWaiter
}

// A coordinatorRequest is a request that a term has accepted.
type coordinatorRequest struct {
	message any
	respond func(any)
}

// A commitWaiter is an action that waits until the log is committed up to end.
type commitWaiter struct {
	end log.Offset
	do  func()
}

// coordinatorTimeout is the timeout of a request that a coordinator may hold.
const coordinatorTimeout = txn.MaxWait + requestTimeout

// updateCoordinatorTerm starts or ends the replica's term to match its role, and performs the
// actions whose records are committed.
func (c *simReplica) updateCoordinatorTerm() {
	if c.Topic.Name != control.OffsetsTopic {
		return
	}
	if c.term != nil && !c.term.active() {
		c.term.end()
	}
	if c.term == nil && c.Leader != nil && c.Role().Leads {
		t := &coordinatorTerm{c: c, role: c.Role()}
		t.sequencer = coordinator.NewSequencer(t)
		c.term = t
		t.afterCommit(c.Log.End(), func() { t.schedule(10*time.Millisecond, "load", t.load) })
	}
	if t := c.term; t != nil {
		t.runCommittedWaiters()
	}
}

func (t *coordinatorTerm) active() bool {
	return t.c.term == t && t.c.Leader != nil && t.c.Role() == t.role && !t.c.p.dead
}

// end discards the coordinators, and leaves the outcome of their requests unknown.
func (t *coordinatorTerm) end() {
	t.c.term = nil
	t.sequencer.Close()
	for _, r := range t.requests {
		if r != nil {
			r.respond(coordinatorError(r.message, partition.NotCoordinator))
		}
	}
	t.requests = nil
}

func coordinatorError(message any, code partition.Code) any {
	switch message.(type) {
	case txn.ResolveRequest:
		return txn.ResolveResponse{Code: code}
	case txn.HoldRequest:
		return txn.HoldResponse{Code: code}
	case txn.ListRequest:
		return txn.ListResponse{Code: code}
	}
	return txn.ErrorResponse(message, code)
}

// afterCommit calls do once all records below end are committed. do may only send messages and
// schedule events.
func (t *coordinatorTerm) afterCommit(end log.Offset, do func()) {
	t.waiters = append(t.waiters, commitWaiter{end, do})
}

// runCommittedWaiters lets each waiter depend only on its own offset, as in production. A queue would
// hide an offset that is too low.
func (t *coordinatorTerm) runCommittedWaiters() {
	waiting := t.waiters[:0]
	for _, w := range t.waiters {
		if w.end <= t.c.HighWatermark() {
			w.do()
		} else {
			waiting = append(waiting, w)
		}
	}
	t.waiters = waiting
}

// schedule runs do after a delay, unless the term has ended by then.
func (t *coordinatorTerm) schedule(after time.Duration, label string, do func()) {
	t.c.p.w.schedule(after, t.c.p.broker, needsResponsiveDisk, label, func() {
		if t.active() {
			do()
			t.c.completeRequests()
		}
	})
}

// load creates the coordinators from the committed records.
func (t *coordinatorTerm) load() {
	w := t.c.p.w
	loaded := coordinator.NewTransactions(t.sequencer, coordinator.TransactionConfig{
		NewProducerID: w.transactions.newProducerID, LastEpoch: w.transactions.lastEpoch,
		FirstVersion: w.lastEventSeq << 32,
		ScheduleTick: t.scheduleTick,
		OnForcedAbort: func(info txn.Info, reason string) {
			w.logDiagnostic("broker %d aborts transaction %d of %s: %s", t.c.p.id, info.Serial, info.Name, reason)
		},
	})
	at := t.c.Log.Start()
	for b, err := range readBatches(t.c.Log, at) {
		if err != nil {
			t.c.ReadFault(at, err)
			t.schedule(100*time.Millisecond, "load", t.load)
			return
		}
		for r, err := range b.Records() {
			if name, ok := txn.NameOfRecord(r.Key); ok && err == nil {
				err = loaded.Load(name, r)
			}
			if err != nil {
				w.reportViolation("I21", "broker %d cannot load the coordinators at offset %d: %v", t.c.p.id, r.Offset, err)
			}
		}
		at = b.Next()
	}
	t.transactions = loaded
	w.checker.counts.CoordinatorTerms++
	loaded.Start(t.c.now())
}

// callCoordinator sends a request from a broker, or from a client if from is nil. leader is the
// coordinators' broker as far as the sender knows. The response is nil if none has arrived.
func (w *World) callCoordinator(from *simBroker, leader partition.BrokerID, name string, message any, done func(response any)) {
	if leader == partition.NoBroker {
		w.schedule(0, from, noPrecondition, "no coordinator", func() { done(coordinatorError(message, partition.NotCoordinator)) })
		return
	}
	w.sendRequest(from, leader, "coordinate", needsResponsiveDisk, coordinatorTimeout, func(q *brokerProcess, respond func(any)) {
		switch c := q.findReplica(w.transactions.coordinatorID); {
		case c == nil || c.term == nil || !c.term.active():
			respond(coordinatorError(message, partition.NotCoordinator))
		case c.term.transactions == nil:
			respond(coordinatorError(message, partition.CoordinatorLoading))
		default:
			c.term.handleRequest(name, message, respond)
			c.completeRequests()
		}
	}, func(response any, _ error) { done(response) })
}

func (t *coordinatorTerm) handleRequest(name string, message any, respond func(any)) {
	token := uint64(len(t.requests))
	t.requests = append(t.requests, &coordinatorRequest{message, respond})
	t.updateMembers()
	switch r := message.(type) {
	case txn.ResolveRequest:
		t.transactions.Resolve(t.c.now(), token, r)
	case txn.HoldRequest:
		t.transactions.Hold(t.c.now(), token, r)
	case txn.ListRequest:
		t.transactions.List(t.c.now(), token, r)
	default:
		t.transactions.Handle(t.c.now(), name, txn.Request{Token: token, Message: message})
	}
}

// scheduleTick moves the next tick forward to at, unless that is zero.
func (t *coordinatorTerm) scheduleTick(at time.Time) {
	if times.Earlier(t.nextTick, at).Equal(t.nextTick) {
		return
	}
	t.nextTick = at
	t.schedule(at.Sub(t.c.now()), "deadline", func() {
		if t.nextTick.Equal(at) {
			t.nextTick = time.Time{}
			t.scheduleTick(t.transactions.Tick(t.c.now()))
		}
	})
}

func (t *coordinatorTerm) Reply(end log.Offset, token uint64, response any) {
	t.afterCommit(end, func() {
		t.requests[token].respond(response)
		t.requests[token] = nil
	})
}

func (t *coordinatorTerm) SendMarkers(end log.Offset, name string, m txn.Markers) {
	t.afterCommit(end, func() { t.deliverMarkers(name, m) })
}

// BarrierRecord has a unique value, because the checker identifies batches by their checksums.
func (t *coordinatorTerm) BarrierRecord() log.Record {
	return log.Record{Key: []byte("-"), Value: binary.AppendUvarint(nil, t.c.p.w.lastEventSeq)}
}

func (t *coordinatorTerm) AppendStalled(error) { t.scheduleRetry() }

func (t *coordinatorTerm) scheduleRetry() {
	t.schedule(coordinator.RetryInterval, "append again", func() {
		t.sequencer.Retry()
		if t.sequencer.Stalled() {
			t.scheduleRetry()
		}
	})
}

func (t *coordinatorTerm) AppendFailed(error) {
	if t.c.term == t {
		t.end()
	}
}

// Append writes records as one batch, as node.LeaderLog does.
func (t *coordinatorTerm) Append(records []log.Record) (log.Offset, error) {
	c := t.c
	var b log.Builder
	for _, r := range records {
		b.Append(c.now().UnixMilli(), r.Key, r.Value, nil)
	}
	p := &local.Producer{Epoch: t.role.Epoch, Acks: partition.AcksNone, Batch: b.Build()}
	sent := &sentBatch{}
	sent.records, _ = recordsIn(p.Batch)
	c.model.partition.sentBatches[batchChecksum(p.Batch)] = sent
	code := c.Leader.CanAppend(partition.AcksAll)
	if code == partition.OK {
		code = c.Produce(c.now(), p)
	}
	switch {
	case !t.active():
		return 0, partition.NotLeader
	case code != partition.OK:
		return 0, code
	}
	c.ScheduleFlush()
	return p.End, nil
}

// deliverMarkers sends a marker to all participants, and then notifies the coordinator. Now and then
// it first repeats the notification for the previous transaction, which the coordinator must ignore.
func (t *coordinatorTerm) deliverMarkers(name string, m txn.Markers) {
	notify := func(serial int64) {
		t.schedule(0, "marked", func() { t.transactions.MarkersDelivered(t.c.now(), name, serial) })
	}
	if _, late := t.c.p.w.transactions.lateness(); late {
		notify(m.Marker.Serial - 1)
	}
	deliverAll := func(untilReadable bool, done func()) {
		left := len(m.Participants) + 1
		delivered := func() {
			if left--; left == 0 {
				done()
			}
		}
		for _, to := range m.Participants {
			t.deliverMarker(txn.MarkRequest{Participant: to, Marker: m.Marker, EndsEpoch: m.EndsEpoch, UntilReadable: untilReadable}, delivered)
		}
		delivered()
	}
	awaitCommit := func() { deliverAll(false, func() { notify(m.Marker.Serial) }) }
	if !m.EndsEpoch || !m.Marker.Commit {
		awaitCommit()
		return
	}
	deliverAll(true, func() {
		t.schedule(0, "readable", func() {
			t.transactions.MarkersReadable(t.c.now(), name, m.Marker.Serial)
			awaitCommit()
		})
	})
}

// deliverMarker retries until a partition has a marker, or is deleted. Now and then it
// gives up on an attempt at once, and that attempt arrives late.
func (t *coordinatorTerm) deliverMarker(req txn.MarkRequest, delivered func()) {
	p, w, id := t.c.p, t.c.p.w, req.Participant.Partition
	retry := func() {
		t.schedule(randomDuration(w.transactions.rng, 10*time.Millisecond, 200*time.Millisecond), "mark again", func() { t.deliverMarker(req, delivered) })
	}
	st, exists := p.metadata.Partition(id)
	switch {
	case !exists && w.checker.partitions[id].deleted:
		delivered()
		return
	case !exists || st.Leader == partition.NoBroker:
		retry()
		return
	}
	leader := st.Leader
	req.Epoch = st.Epoch
	send := func(done func(any, error)) {
		w.sendRequest(p.broker, leader, "mark", needsRunningProcess, 700*time.Millisecond, func(q *brokerProcess, respond func(any)) {
			q.writeMarker(req, func(code partition.Code) { respond(code) })
		}, done)
	}
	if delay, late := w.transactions.lateness(); late {
		w.schedule(delay, p.broker, noPrecondition, "late marker", func() { send(func(any, error) {}) })
		retry()
		return
	}
	send(func(code any, _ error) {
		if code == partition.OK {
			delivered()
		} else {
			retry()
		}
	})
}
