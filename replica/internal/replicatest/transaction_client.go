package replicatest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// A transactionWorkload is the part of a run that exists only with [Options.Transactions].
type transactionWorkload struct {
	w             *World
	rng           *rand.Rand
	coordinatorID partition.ID // the only partition of the offsets topic
	names         []string     // the transactional IDs
	transactors   []*transactor
	members       []string // the owners that are members of a group

	lastEpoch   int16   // see txn.Config
	lateRate    float64 // fraction of the messages of transactions that are held back
	readBytes   int32   // size limit of a consumer's read
	tombstones  bool    // clients write them; their expiry would often mask that of a marker
	producerIDs int64   // number of IDs drawn so far

	deferredIdentities map[txn.Identity]bool

	newestIdentity   map[string]txn.Identity      // that any client has received, by transactional ID
	unfetchableUntil map[fetchRoute]time.Duration // see refusesFetch

	unconfirmedMarkers partition.ID // the partition of a markerOutage
}

// newTransactionWorkload also adds the offsets topic to the cluster's configuration, and makes
// retention and compaction reach the newest records sooner.
func newTransactionWorkload(w *World, rng *rand.Rand) *transactionWorkload {
	for i := range w.config.topics {
		switch t := &w.config.topics[i]; {
		case t.RetentionBytes > 0:
			t.RetentionBytes, t.SegmentBytes = 1<<10, 1<<10
		case t.Name != control.OffsetsTopic && rng.IntN(3) == 0:
			t.Compact, t.SegmentBytes = true, 1<<10
		}
	}
	if w.config.topics[0].Name != control.OffsetsTopic {
		w.config.topics = append(w.config.topics, partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1, SegmentBytes: 4 << 10})
	}
	return &transactionWorkload{
		w: w, rng: rng, names: []string{"orders", "payments", "refunds"}[:1+rng.IntN(3)],
		lastEpoch: []int16{3, math.MaxInt16 - 1}[rng.IntN(2)], lateRate: []float64{0, 0.02, 0.1}[rng.IntN(3)],
		readBytes: []int32{100, 500, maxPartitionFetchBytes}[rng.IntN(3)], tombstones: rng.IntN(3) == 0,
		deferredIdentities: make(map[txn.Identity]bool),
		newestIdentity:     make(map[string]txn.Identity), unfetchableUntil: make(map[fetchRoute]time.Duration),
	}
}

// newProducerID returns increasing IDs, so that identities can be ordered.
func (l *transactionWorkload) newProducerID() int64 {
	l.producerIDs++
	return l.producerIDs
}

// lateness decides whether a message is held back, and for how long. The network's own delays seldom
// carry a message from one transaction into the next.
func (l *transactionWorkload) lateness() (delay time.Duration, late bool) {
	if l.w.faultsEnded || l.rng.Float64() >= l.lateRate {
		return 0, false
	}
	x := l.rng.Float64()
	return time.Duration(x * x * float64(600*time.Millisecond)), true
}

// start starts a client for each transactional ID, and for some a second one that competes with it.
func (l *transactionWorkload) start() {
	offsets, _ := l.w.checker.metadata.Topic(control.OffsetsTopic)
	l.coordinatorID = partition.ID{Topic: offsets.ID}
	for _, name := range l.names {
		clients := 1 + l.rng.IntN(3)/2
		for i := range clients {
			n := 100 + len(l.transactors)
			t := &transactor{
				w: l.w, id: n, rng: rand.New(rand.NewPCG(l.w.opt.Seed, uint64(100+n))), idempotent: true,
				name: name, rival: i > 0, mayBeFenced: clients > 1, protocol: min(transactionProtocol(l.rng.IntN(4)), samsaV2),
				timeout: []time.Duration{150, 1000, 3000}[l.rng.IntN(3)] * time.Millisecond,
			}
			l.transactors = append(l.transactors, t)
			t.restart(time.Duration(i) * time.Second)
		}
	}
	l.startBackup()
}

// A transactionProtocol is the way in which a client talks to its coordinator.
type transactionProtocol uint8

const (
	kafkaV1 transactionProtocol = iota // adds its partitions itself, and keeps its epoch
	kafkaV2                            // KIP-890: leaders add the partitions, and each End raises the epoch
	samsaV2                            // also keeps its owner token, waits for the markers, and may defer its Joins
)

// A transactor is a client that runs one transaction after another.
type transactor struct {
	client
	name     string
	protocol transactionProtocol
	timeout  time.Duration
	rival    bool // it stops when the faults end, and leaves the ID to the other client

	earlierCoordinator partition.BrokerID
	mayBeFenced        bool // it has a competitor, or one of its own Init requests may arrive late

	owner    partition.UUID
	session  *producerSession
	current  *transaction // nil once the client has decided how the transaction ends
	finished bool         // it has committed a transaction that began after the faults; see also stopIfDue
}

// A producerSession is the use of one identity by one client.
type producerSession struct {
	txn.Identity
	defersJoins bool
	// unsettled means that a request may still arrive, or that the sequence numbers have a gap.
	unsettled bool
	// reusedUnsettled means that a v1 client went on all the same. A late request may then hit its
	// next transaction, and no broker can tell (KAFKA-17754).
	reusedUnsettled bool
	// unansweredJoin means that a v1 client's Join may still arrive. After the End, it opens an empty
	// transaction with the same identity, whose abort a repeated End would report.
	unansweredJoin bool
}

// A transaction is a client's record of one transaction, with the checker's knowledge of its verdict.
type transaction struct {
	transactor     *transactor
	session        *producerSession
	afterFaults    bool
	pendingBatches int
	written        []txn.Participant // without a Join

	commitRequested bool
	fenced          bool // a client had a newer identity before the commit was requested
	verdict         txn.Verdict
	verdictSource   string
}

// pause calls next after a random time of at most limit.
func (t *transactor) pause(limit time.Duration, next func()) {
	t.w.schedule(randomDuration(t.rng, 0, limit), nil, noPrecondition, "transactor", next)
}

// call repeats a request to the coordinator until it gets a definite response. Now and then it
// gives up on an attempt at once, and that attempt arrives late.
func (t *transactor) call(message any, done func(response any)) {
	w, session := t.w, t.session
	leader, _ := t.lookupLeader(w.transactions.coordinatorID)
	if t.rng.IntN(4) == 0 { // it has cached an older address
		leader = t.earlierCoordinator
	}
	if t.rng.IntN(8) == 0 {
		t.earlierCoordinator, _ = t.lookupLeader(w.transactions.coordinatorID)
	}
	_, isInit := message.(txn.InitRequest)
	handle := func(response any) {
		if response == nil && session != nil {
			_, isJoin := message.(txn.JoinRequest)
			session.unsettled = true
			session.unansweredJoin = session.unansweredJoin || isJoin
		}
		t.mayBeFenced = t.mayBeFenced || response == nil && isInit
		if response == nil || responseCode(response).Retriable() {
			t.pause(100*time.Millisecond, func() { t.call(message, done) })
			return
		}
		w.logDiagnostic("client %d: %T%+v is answered with %+v", t.id, message, message, response)
		w.checker.checkFencing(t, responseCode(response))
		done(response)
	}
	if delay, late := w.transactions.lateness(); late {
		w.schedule(delay, nil, noPrecondition, "late request", func() { w.callCoordinator(nil, leader, t.name, message, func(any) {}) })
		handle(nil)
		return
	}
	w.callCoordinator(nil, leader, t.name, message, handle)
}

func responseCode(response any) partition.Code {
	switch r := response.(type) {
	case txn.InitResponse:
		return r.Code
	case txn.JoinResponse:
		return r.Code
	case txn.EndResponse:
		return r.Code
	case txn.ListResponse:
		return r.Code
	case txn.Response:
		return r.Code
	}
	panic(fmt.Sprintf("replicatest: response of type %T", response))
}

// restart replaces the client's process, within a time limit, by one that knows nothing.
func (t *transactor) restart(limit time.Duration) {
	t.current, t.session, t.streams = nil, nil, make(map[partition.ID]*producerStream)
	t.pause(limit, func() { t.init(txn.Identity{}) })
}

// stopIfDue stops a client that need not commit after the faults, and reports whether it did. A
// coordinator that has lost records may need one timeout for each serial that it repeats.
func (t *transactor) stopIfDue() bool {
	t.finished = t.w.faultsEnded && (t.rival || t.w.checker.coordinatorLostData())
	return t.finished
}

// init gets a new identity. previous is zero unless the client recovers from an error.
func (t *transactor) init(previous txn.Identity) {
	if t.stopIfDue() {
		return
	}
	if t.session == nil || t.protocol != samsaV2 {
		t.owner = t.newOwner()
	}
	if t.w.faultsEnded {
		t.timeout = 3 * time.Second
	}
	newest := t.w.transactions.newestIdentity[t.name]
	t.call(txn.InitRequest{Name: t.name, Owner: t.owner, Previous: previous, TimeoutMs: int32(t.timeout.Milliseconds())}, func(response any) {
		resp := response.(txn.InitResponse)
		if resp.Code != partition.OK {
			t.restart(time.Second)
			return
		}
		switch {
		case previous == txn.Identity{}:
			t.w.checker.checkIdentityOfNewOwner(t.name, newest, resp.Producer)
		case t.protocol != samsaV2: // a late Init with the same token may have raised the epoch again
			t.w.checker.checkNextIdentity(t.name, previous, resp.Producer)
		}
		t.adopt(resp.Producer, resp.MayDefer)
	})
}

// adopt continues with an identity that the coordinator has issued.
func (t *transactor) adopt(id txn.Identity, mayDefer bool) {
	t.useSession(id, mayDefer)
	t.pause(20*time.Millisecond, t.begin)
}

func (t *transactor) useSession(id txn.Identity, mayDefer bool) {
	t.w.checker.onIdentityIssued(t.name, id)
	t.session = &producerSession{Identity: id, defersJoins: mayDefer && t.protocol == samsaV2}
	if t.session.defersJoins {
		t.w.transactions.deferredIdentities[id] = true
	}
	for id, s := range t.streams {
		if len(s.inFlight) > 0 {
			delete(t.streams, id) // it goes on sending with the old identity
		}
	}
}

// begin starts a transaction on a few random partitions.
func (t *transactor) begin() {
	w := t.w
	if t.stopIfDue() {
		return
	}
	var participants []txn.Participant
	for _, i := range t.rng.Perm(len(w.checker.livePartitionIDs)) {
		if id := w.checker.livePartitionIDs[i]; id != w.transactions.coordinatorID && (len(participants) == 0 || t.rng.IntN(2) == 0) {
			participants = append(participants, txn.Participant{Partition: id})
		}
	}
	if len(participants) == 0 { // all topics are deleted
		if t.finished = w.faultsEnded; !t.finished {
			t.pause(time.Second, t.begin)
		}
		return
	}
	x := &transaction{transactor: t, session: t.session, afterFaults: w.faultsEnded}
	t.current = x
	if t.protocol != kafkaV1 {
		t.write(x, participants)
		return
	}
	t.call(txn.JoinRequest{Name: t.name, Producer: x.session.Identity, Add: true, Participants: participants}, func(response any) {
		if responseCode(response) == partition.OK {
			t.write(x, participants)
		} else {
			t.init(x.session.Identity)
		}
	})
}

// write sends a few batches to each participant. Sometimes the client aborts or dies without waiting
// for them.
func (t *transactor) write(x *transaction, participants []txn.Participant) {
	x.pendingBatches = 1 // a batch can fail before the next one is sent
	for _, p := range participants {
		s := t.stream(p.Partition)
		s.useIdentity(x)
		for range 1 + t.rng.IntN(3) {
			if s.window.CanSend() && t.current == x {
				x.pendingBatches++
				t.produceRandomBatch(s)
			}
		}
	}
	x.onBatchFinished(true)
	if x.afterFaults {
		return
	}
	switch t.rng.IntN(16) {
	case 0, 1:
		t.pause(10*time.Millisecond, func() { t.end(x, false) })
	case 2:
		t.pause(10*time.Millisecond, func() {
			if t.current == x {
				t.restart(500 * time.Millisecond)
			}
		})
	}
}

// useIdentity makes the stream's following batches part of a transaction.
func (s *producerStream) useIdentity(x *transaction) {
	if s.transaction == nil || s.transaction.session != x.session {
		s.firstOfIdentity = s.batchesSubmitted + 1
	}
	s.transaction = x
	s.window.UseIdentity(x.session.ID, x.session.Epoch)
}

// deferJoin records a partition that the End must name. Sometimes the client also joins it, and does not
// wait for the response.
func (x *transaction) deferJoin(id partition.ID) {
	t, p := x.transactor, txn.Participant{Partition: id}
	if slices.Contains(x.written, p) {
		return
	}
	x.written = append(x.written, p)
	if t.rng.IntN(4) == 0 {
		t.pause(txn.JoinDelay, func() {
			leader, _ := t.lookupLeader(t.w.transactions.coordinatorID)
			req := txn.JoinRequest{Name: t.name, Producer: x.session.Identity, Add: true, Participants: []txn.Participant{p}}
			t.w.callCoordinator(nil, leader, t.name, req, func(any) {})
		})
	}
}

// onBatchFinished ends the transaction after its last batch, or after the first that fails.
func (x *transaction) onBatchFinished(written bool) {
	t := x.transactor
	x.pendingBatches--
	switch {
	case !written:
		x.session.unsettled = true
		t.end(x, false)
	case x.pendingBatches > 0:
	case x.afterFaults:
		t.end(x, true)
	default:
		t.pause([]time.Duration{0, 0, 20, 400}[t.rng.IntN(4)]*time.Millisecond, func() { t.end(x, t.rng.IntN(4) > 0) })
	}
}

// end commits or aborts a transaction, unless the client has already left it, and then goes on.
func (t *transactor) end(x *transaction, commit bool) {
	if t.current != x {
		return
	}
	t.current = nil
	w, s := t.w, x.session
	s.unsettled = s.unsettled || x.pendingBatches > 0
	if !commit && t.rng.IntN(4) == 0 {
		t.init(s.Identity) // which aborts too
		return
	}
	x.commitRequested, x.fenced = commit, olderIdentity(s.Identity, w.transactions.newestIdentity[t.name])
	req := txn.EndRequest{Name: t.name, Producer: s.Identity, Commit: commit, Bump: t.protocol != kafkaV1, AwaitMarkers: t.protocol == samsaV2}
	req.UntilReadable, req.Unjoined = req.AwaitMarkers, slices.Clone(x.written)
	t.call(req, func(response any) {
		resp := response.(txn.EndResponse)
		w.checker.onEndResponse(x, req, resp)
		switch {
		case resp.Code == partition.OK && commit && x.afterFaults:
			t.finished = true
		case w.faultsEnded: // for a timeout that is certainly long enough
			t.restart(0)
		case resp.Code == partition.OK && req.Bump, resp.Code == partition.TransactionAborted && t.protocol == samsaV2:
			w.checker.checkNextIdentity(t.name, s.Identity, resp.Producer)
			t.adopt(resp.Producer, resp.MayDefer)
		case resp.Code == partition.OK && (!s.unsettled || t.rng.IntN(4) == 0):
			s.reusedUnsettled = s.unsettled
			t.pause(20*time.Millisecond, t.begin)
		default:
			t.init(s.Identity)
		}
	})
}

// describeUnfinishedWork describes a transaction or a client that has not finished after the faults,
// or returns "" if there is none (I23).
func (l *transactionWorkload) describeUnfinishedWork() string {
	w := l.w
	if i := slices.IndexFunc(l.transactors, func(t *transactor) bool { return !t.finished }); i >= 0 {
		return fmt.Sprintf("client %d cannot commit a transaction of %s", l.transactors[i].id, l.transactors[i].name)
	}
	for i, id := range w.checker.livePartitionIDs {
		name := w.checker.livePartitions[i].name
		st, _ := w.checker.metadata.Partition(id)
		if st.Leader == partition.NoBroker || w.broker(st.Leader).p == nil || w.broker(st.Leader).p.findReplica(id) == nil {
			return name + " has no leader"
		}
		if c := w.broker(st.Leader).p.findReplica(id); c.StableOffset() < c.Log.End() {
			return fmt.Sprintf("%s is stable up to %d of %d", name, c.StableOffset(), c.Log.End())
		}
	}
	return ""
}
