package group

import (
	"cmp"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// sim runs one coordinator and several members on a single goroutine. The network drops, duplicates
// and reorders messages, the coordinator and the members crash, and members are suspended. The
// invariants are checked after every event. A run is determined by its seed.
type sim struct {
	t                  testing.TB
	rng                *rand.Rand
	now                time.Time
	eventQueue         simQueue
	lastSequenceNumber int
	faultsStopped      bool // fault injection has stopped
	traceHash          uint64

	topics              []Topic
	brokers             []partition.Broker // a restart keeps the directory and changes the incarnation
	coordinator         *Coordinator       // nil while the coordinator is down
	meter               *limits.Meter
	sequencer           *coordinator.Sequencer
	coordinatorTerm     int
	log                 [][]log.Record // appended batches
	committedBatches    int            // number of committed batches
	pendingReplies      []simReply     // replies that wait for their records to be committed
	nextTickAt          time.Time
	ackedOffsets        map[partition.ID]log.Offset
	lastAssignments     map[string]CurrentRecord
	members             []*simMember
	membersCreated      int
	rejectedMembers     int // members rejected because their instance ID was in use
	parkedHeartbeats    int
	resumedPartitions   int
	instanceIDTakeovers int // members that took over an instance ID
}

type simReply struct {
	requiredBatches int
	reply           Reply
}

type simMember struct {
	id                string
	session           *Session
	hostBrokerProcess Home
	instanceID        string
	dead              bool
	suspended         bool
	leaving           bool
	stopping          bool
	draining          map[partition.ID]int        // the number of each partition's present revocation
	position          map[partition.ID]log.Offset // per assigned partition; absent until the commit is fetched
	commitSequence    int64
	nextTickAt        time.Time

	parkedSequence int64 // of the latest heartbeat that was parked
	parkedUntil    time.Time
}

type simEvent struct {
	at             time.Time
	sequenceNumber int
	do             func()
}

type simQueue []simEvent

func (q simQueue) Len() int { return len(q) }
func (q simQueue) Less(i, j int) bool {
	return cmp.Or(q[i].at.Compare(q[j].at), cmp.Compare(q[i].sequenceNumber, q[j].sequenceNumber)) < 0
}
func (q simQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *simQueue) Push(x any)   { *q = append(*q, x.(simEvent)) }
func (q *simQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

func (m *sim) scheduleAfter(d time.Duration, do func()) {
	m.lastSequenceNumber++
	heap.Push(&m.eventQueue, simEvent{m.now.Add(d), m.lastSequenceNumber, do})
}

func (m *sim) randomDuration(limit time.Duration) time.Duration {
	return time.Duration(m.rng.Int64N(int64(limit)))
}
func (m *sim) withProbability(percent int) bool { return m.rng.IntN(100) < percent }

// sendOverFaultyNetwork delivers a message after a random delay. While faults are injected, it may
// drop or duplicate the message.
func (m *sim) sendOverFaultyNetwork(deliver func()) {
	copies := 1
	if !m.faultsStopped {
		if m.withProbability(8) {
			return
		}
		if m.withProbability(8) {
			copies = 2
		}
	}
	for range copies {
		delay := m.randomDuration(5 * time.Millisecond)
		if !m.faultsStopped && m.withProbability(5) {
			delay = m.randomDuration(40 * time.Second)
		}
		m.scheduleAfter(delay, deliver)
	}
}

func newSim(t testing.TB, seed uint64) *sim {
	m := &sim{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1_700_000_000, 0),
		ackedOffsets: map[partition.ID]log.Offset{}, lastAssignments: map[string]CurrentRecord{},
	}
	for i := range 1 + m.rng.IntN(3) {
		m.topics = append(m.topics, Topic{Name: fmt.Sprintf("t%d", i), ID: partition.UUID{byte(i + 1)}, Partitions: 1 + m.rng.IntN(5)})
	}
	for i := range 3 {
		m.brokers = append(m.brokers, partition.Broker{
			ID: partition.BrokerID(i + 1), Directory: partition.UUID{byte(i + 1)}, Incarnation: partition.UUID{}.WithStartCount(1),
		})
	}
	m.startCoordinator()
	return m
}

// Coordinator side.

func (m *sim) startCoordinator() {
	m.coordinatorTerm++
	c := newCoordinator("g", Config{})
	m.meter = attachMeter(c, limits.Unlimited)
	for _, batch := range m.log[:m.committedBatches] {
		for _, r := range batch {
			group, rec, err := decodeRecord(r.Key, r.Value)
			require.NoError(m.t, err)
			require.Equal(m.t, "g", group)
			c.Load(rec)
		}
	}
	for id, offset := range m.ackedOffsets {
		got, _ := c.commits.Get(offsets.Key{Group: "g", Partition: id})
		require.GreaterOrEqual(m.t, got.Offset, offset, "I28: an acknowledged commit of %v is lost", id)
	}
	m.coordinator = c
	m.sequencer = coordinator.NewSequencer(simHost{m: m})
	m.stepCoordinator(Loaded{})
	m.sendMetadata()
}

func (m *sim) sendMetadata() { m.stepCoordinator(Changed{Topics: m.topics, Brokers: m.brokers}) }

// restartBroker kills a broker's process, together with the members embedded in it, and starts the
// next incarnation.
func (m *sim) restartBroker(b int) {
	for _, x := range m.members {
		x.dead = x.dead || x.hostBrokerProcess.Broker == m.brokers[b].ID
	}
	m.brokers = slices.Clone(m.brokers)
	m.brokers[b].Incarnation = m.brokers[b].Incarnation.WithStartCount(uint64(m.membersCreated) + 2)
	m.sendMetadata()
}

// checkMembersOfExitedProcessesRemoved checks that no active member belongs to a process that has
// ended.
func (m *sim) checkMembersOfExitedProcessesRemoved() {
	for _, id := range m.coordinator.memberIDs {
		if x := m.coordinator.members[id]; x.record.Home.processExited(m.coordinator.brokers) && !x.options.Away {
			m.t.Fatalf("%s is a member, and its process has ended", id)
		}
	}
}

func (m *sim) crashCoordinator() {
	if m.coordinator == nil {
		return
	}
	for _, x := range m.members {
		x.parkedUntil = times.Earlier(x.parkedUntil, m.now)
	}
	m.coordinator, m.pendingReplies = nil, nil
	m.coordinatorTerm++
	m.committedBatches += m.rng.IntN(len(m.log) - m.committedBatches + 1) // the next leader keeps a random part of the uncommitted tail
	m.log = m.log[:m.committedBatches]
	m.scheduleAfter(m.randomDuration(5*time.Second), m.startCoordinator)
}

func (m *sim) stepCoordinator(in Input) {
	if m.coordinator == nil {
		return
	}
	out := m.coordinator.Step(m.now, in)
	if err := m.coordinator.Check(); err != nil {
		m.t.Fatalf("after %T: %v", in, err)
	}
	require.NoError(m.t, checkUsage(m.coordinator, m.meter))
	m.checkEpochsIncrease()
	if _, loaded := in.(Loaded); !loaded {
		m.checkMembersOfExitedProcessesRemoved()
	}
	sequenceOutput(m.sequencer, m.now, "g", &out)
	m.commitLogBatches(m.committedBatches)
	if out.Wake.IsZero() || out.Wake.Equal(m.nextTickAt) {
		return
	}
	m.nextTickAt = out.Wake
	term := m.coordinatorTerm
	m.scheduleAfter(max(out.Wake.Sub(m.now), 0), func() {
		if m.coordinatorTerm == term && !m.now.Before(m.nextTickAt) {
			m.nextTickAt = time.Time{}
			m.stepCoordinator(Tick{})
		}
	})
}

// simHost is the log of a simulation. Its offsets count batches.
type simHost struct {
	coordinator.Host // nil: appends never fail, and a group needs neither barriers nor markers
	m                *sim
}

func (h simHost) Append(records []log.Record) (log.Offset, error) {
	m := h.m
	m.log = append(m.log, records)
	term, end := m.coordinatorTerm, len(m.log)
	m.scheduleAfter(m.randomDuration(20*time.Millisecond), func() {
		if m.coordinatorTerm == term {
			m.commitLogBatches(end)
		}
	})
	return log.Offset(end), nil
}

func (h simHost) Reply(end log.Offset, token uint64, response any) {
	h.m.pendingReplies = append(h.m.pendingReplies, simReply{int(end), Reply{Token: token, Response: response}})
}

// evictDeadMember simulates an operator who removes a dead member.
func (m *sim) evictDeadMember() {
	for _, x := range m.members {
		if x.dead && m.coordinator != nil && m.coordinator.members[x.id] != nil {
			m.stepCoordinator(Heartbeat{Token: m.registerReplyHandler(func(any) {}), Request: HeartbeatRequest{Group: "g", Member: x.id, Epoch: Leave, Sequence: 1 << 62}, Topics: m.topics})
			return
		}
	}
}

func (m *sim) commitLogBatches(n int) {
	m.committedBatches = max(m.committedBatches, n)
	waiting := m.pendingReplies
	m.pendingReplies = nil
	for _, h := range waiting {
		if h.requiredBatches > m.committedBatches {
			m.pendingReplies = append(m.pendingReplies, h)
			continue
		}
		if send := replyHandlers[m][h.reply.Token]; send != nil {
			send(h.reply.Response)
		}
	}
}

// checkEpochsIncrease checks I27: a member's epoch never decreases until it joins again.
func (m *sim) checkEpochsIncrease() {
	for _, id := range m.coordinator.memberIDs {
		x := m.coordinator.members[id]
		key := fmt.Sprintf("%s/%d", id, x.record.Joined)
		before := m.lastAssignments[key]
		if x.currentAssignment.Epoch < before.Epoch && before.Version < x.currentAssignment.Version {
			m.t.Fatalf("I27: epoch of %s falls from %d to %d", key, before.Epoch, x.currentAssignment.Epoch)
		}
		m.lastAssignments[key] = x.currentAssignment
	}
}

// replyHandlers holds the callback for each request token, per simulation.
var replyHandlers = map[*sim]map[uint64]func(any){}

func (m *sim) registerReplyHandler(f func(any)) uint64 {
	m.lastSequenceNumber++
	replyHandlers[m][uint64(m.lastSequenceNumber)] = f
	return uint64(m.lastSequenceNumber)
}

// Member side.

func (m *sim) addMember() {
	m.membersCreated++
	x := &simMember{id: fmt.Sprintf("m%d", m.membersCreated), position: map[partition.ID]log.Offset{}, draining: map[partition.ID]int{}}
	if b := m.rng.IntN(2 * len(m.brokers)); b < len(m.brokers) {
		x.hostBrokerProcess = Home{Broker: m.brokers[b].ID, Directory: m.brokers[b].Directory, Incarnation: m.brokers[b].Incarnation}
	}
	var names []string
	for _, t := range m.topics {
		if m.withProbability(80) {
			names = append(names, t.Name)
		}
	}
	if m.withProbability(50) { // the instance ID's previous member may be alive, away or dead
		x.instanceID = fmt.Sprintf("i%d", m.rng.IntN(3))
	}
	x.session = NewSession(SessionConfig{
		Group: "g", Member: x.id, Topics: names, Home: x.hostBrokerProcess, Seen: log.Offset(m.membersCreated), Instance: x.instanceID,
		Assignor: []string{"", "range", "roundrobin"}[m.rng.IntN(3)], Incremental: m.withProbability(60),
		Session: time.Duration(6+m.rng.IntN(10)) * time.Second, Rebalance: time.Duration(4+m.rng.IntN(10)) * time.Second,
	})
	m.members = append(m.members, x)
	m.stepMember(x, Tick{})
}

func (m *sim) stepMember(x *simMember, in SessionInput) {
	if x.dead || x.suspended {
		return
	}
	m.renewLease(x)
	out := x.session.Step(m.now, in)
	for _, id := range out.Lost {
		delete(x.position, id)
		delete(x.draining, id)
	}
	if x.session.Incremental() {
		for _, id := range out.Revoke {
			m.drain(x, id)
		}
	} else if len(out.Revoke) > 0 {
		m.scheduleAfter(m.randomDuration(m.maxRevocationTime()), func() { m.finishRevocation(x, out.Revoke) })
	}
	for _, id := range out.Returned {
		m.scheduleAfter(m.randomDuration(100*time.Millisecond), func() { m.resume(x, id) })
	}
	for _, id := range out.Assigned {
		delete(x.position, id)
		m.fetchOffset(x, id)
	}
	if r := out.Send; r != nil {
		m.sendHeartbeat(x, *r)
	}
	if out.Left || out.Fatal != 0 {
		if out.Fatal != 0 {
			require.Equal(m.t, partition.FencedInstance, out.Fatal)
			m.rejectedMembers++
			require.True(m.t, slices.ContainsFunc(m.members, func(y *simMember) bool { return y != x && y.instanceID == x.instanceID }), "%s", x.id)
		}
		x.dead = true
		return
	}
	if !out.Wake.IsZero() && !out.Wake.Equal(x.nextTickAt) {
		x.nextTickAt = out.Wake
		m.scheduleAfter(max(out.Wake.Sub(m.now), 0), func() {
			if x.nextTickAt.Equal(out.Wake) {
				x.nextTickAt = time.Time{}
				m.stepMember(x, Tick{})
			}
		})
	}
}

// maxRevocationTime returns an upper bound on the duration of a revocation. It sometimes exceeds
// the rebalance timeout.
func (m *sim) maxRevocationTime() time.Duration {
	if !m.faultsStopped && m.withProbability(10) {
		return 30 * time.Second
	}
	return 200 * time.Millisecond
}

// drain revokes one partition of an incremental member. That often takes long enough for the group to change.
func (m *sim) drain(x *simMember, id partition.ID) {
	m.lastSequenceNumber++
	number := m.lastSequenceNumber
	x.draining[id] = number
	limit := m.maxRevocationTime()
	if !m.faultsStopped && m.withProbability(50) {
		limit = max(limit, 3*time.Second)
	}
	m.scheduleAfter(m.randomDuration(limit), func() {
		if x.draining[id] == number {
			delete(x.draining, id)
			m.finishRevocation(x, []partition.ID{id})
		}
	})
}

func (m *sim) resume(x *simMember, id partition.ID) {
	if x.draining[id] != 0 && !x.suspended && !x.stopping {
		m.resumedPartitions++
		delete(x.draining, id)
		m.stepMember(x, Resumed{Partitions: []partition.ID{id}})
	}
}

// stop makes a member stop, and quit once its longest call would have ended.
func (m *sim) stop(x *simMember) {
	x.leaving, x.stopping = true, true
	m.stepMember(x, Stop{})
	var quit func()
	quit = func() {
		if x.suspended {
			m.scheduleAfter(time.Second, quit)
		}
		m.stepMember(x, Quit{})
	}
	m.scheduleAfter(m.randomDuration(40*time.Second), quit)
}

func (m *sim) finishRevocation(x *simMember, ids []partition.ID) {
	for _, id := range ids {
		m.processAndCommit(x, id)
		delete(x.position, id)
	}
	m.stepMember(x, Revoked{Partitions: ids})
}

func (m *sim) sendHeartbeat(x *simMember, r HeartbeatRequest) {
	w := encodeMessage(&r)
	m.sendOverFaultyNetwork(func() {
		in, err := wire.Decode[HeartbeatRequest](w)
		require.NoError(m.t, err)
		if m.coordinator == nil {
			m.sendOverFaultyNetwork(func() { m.stepMember(x, Unanswered{Sequence: r.Sequence}) })
			return
		}
		token := m.registerReplyHandler(func(response any) {
			resp := response.(HeartbeatResponse)
			m.sendOverFaultyNetwork(func() { m.stepMember(x, Answered{Sequence: r.Sequence, Response: resp}) })
		})
		before := m.coordinator.memberByInstanceID(in.Instance)
		m.stepCoordinator(Heartbeat{Token: token, Request: in, Topics: m.topics})
		if in.Epoch == Join && in.Instance != "" && before != nil && before != m.coordinator.memberByInstanceID(in.Instance) {
			m.instanceIDTakeovers++
		}
		if !m.faultsStopped && m.withProbability(30) {
			m.parkHeartbeat(x, r.Sequence, token)
		}
	})
}

// parkHeartbeat parks a delayed heartbeat for a while. The coordinator learns late that it was resumed.
func (m *sim) parkHeartbeat(x *simMember, sequence int64, token uint64) {
	c := m.coordinator
	parked := c.members[x.id]
	if parked == nil || !c.mayPark(parked, token) {
		return
	}
	m.parkedHeartbeats++
	m.stepCoordinator(memberParked{parked})
	d := m.randomDuration(30 * time.Second)
	x.parkedSequence, x.parkedUntil = sequence, m.now.Add(d)
	m.scheduleAfter(d+m.randomDuration(time.Second), func() {
		if m.coordinator == c {
			m.stepCoordinator(memberResumed{parked})
		}
	})
}

func (m *sim) renewLease(x *simMember) {
	if x.parkedSequence != 0 {
		x.session.Renew(x.parkedSequence, times.Earlier(x.parkedUntil, m.now))
	}
}

func (m *sim) fetchOffset(x *simMember, id partition.ID) {
	m.scheduleAfter(m.randomDuration(20*time.Millisecond), func() {
		if m.coordinator == nil {
			m.scheduleAfter(50*time.Millisecond, func() { m.fetchOffset(x, id) })
			return
		}
		resp := m.coordinator.Fetch(offsets.FetchRequest{Group: "g", Member: x.id, MemberEpoch: x.session.Epoch(), Partitions: []partition.ID{id}})
		if resp.Code == partition.OK && containsPartition(x.session.ownedPartitions, id) {
			if _, known := x.position[id]; !known {
				x.position[id] = resp.Partitions[0].Commit.Offset
			}
		}
	})
}

// processAndCommit processes a few records of a partition that the member holds, and commits them.
func (m *sim) processAndCommit(x *simMember, id partition.ID) {
	at, known := x.position[id]
	if !known || x.dead || x.suspended || !x.session.leaseValid(m.now) || m.coordinator == nil {
		return
	}
	at += log.Offset(m.rng.IntN(5))
	x.position[id] = at
	x.commitSequence++
	r := offsets.CommitRequest{Group: "g", Member: x.id, MemberEpoch: x.session.Epoch(), Sequence: x.commitSequence,
		Partitions: []offsets.PartitionCommit{{ID: id, Offset: at, Epoch: log.NoEpoch}}}
	term := m.coordinatorTerm
	m.sendOverFaultyNetwork(func() {
		if m.coordinatorTerm != term || m.coordinator == nil {
			return // the connection was closed when its broker crashed
		}
		before, _ := m.coordinator.commits.Get(m.coordinator.commitKey(id))
		token := m.registerReplyHandler(func(response any) {
			if resp := response.(offsets.CommitResponse); resp.Code == partition.OK && resp.Partitions[0] == partition.OK {
				m.ackedOffsets[id] = max(m.ackedOffsets[id], at)
			}
		})
		m.stepCoordinator(Commit{Token: token, Request: r})
		after, _ := m.coordinator.commits.Get(m.coordinator.commitKey(id))
		if after.Offset < before.Offset {
			m.t.Fatalf("I28: %s commits %v at %d, below %d", x.id, id, after.Offset, before.Offset)
		}
	})
}

// checkExclusiveOwnership checks I26: two members with valid leases never hold the same partition.
func (m *sim) checkExclusiveOwnership() {
	holder := map[partition.ID]string{}
	for _, x := range m.members {
		if m.renewLease(x); x.dead || !x.session.leaseValid(m.now) {
			continue
		}
		for _, id := range x.session.Held() {
			if other := holder[id]; other != "" {
				m.t.Fatalf("I26: %s and %s both hold %v", other, x.id, id)
			}
			holder[id] = x.id
		}
	}
}

// randomEvent performs a random fault or member action, and schedules the next one.
func (m *sim) randomEvent() {
	if m.faultsStopped {
		return
	}
	live := slices.DeleteFunc(slices.Clone(m.members), func(x *simMember) bool { return x.dead })
	var x *simMember
	if len(live) > 0 {
		x = live[m.rng.IntN(len(live))]
	}
	switch p := m.rng.IntN(100); {
	case p < 15 && len(live) < 6 || x == nil:
		m.addMember()
	case p < 20:
		m.crashCoordinator()
	case p < 24:
		x.dead = true
	case p < 28 && !x.suspended:
		x.suspended = true
		m.scheduleAfter(m.randomDuration(40*time.Second), func() {
			x.suspended = false
			m.stepMember(x, Tick{})
		})
	case p < 31 && !x.leaving && !x.suspended && x.session.Incremental():
		m.stop(x)
	case p < 34 && !x.leaving && !x.suspended:
		x.leaving = true
		m.stepMember(x, Quit{})
	case p == 38:
		m.evictDeadMember()
	case p < 38 && p >= 36:
		m.restartBroker(m.rng.IntN(len(m.brokers)))
	case p < 36:
		t := &m.topics[m.rng.IntN(len(m.topics))]
		t.Partitions++
		m.topics = slices.Clone(m.topics)
		m.sendMetadata()
	default:
		for _, id := range sortedPartitionSet(x.session.ownedPartitions) {
			m.processAndCommit(x, id)
		}
	}
	m.scheduleAfter(m.randomDuration(time.Second), m.randomEvent)
}

func (m *sim) run(until time.Duration) {
	end := m.now.Add(until)
	for len(m.eventQueue) > 0 && m.eventQueue[0].at.Before(end) {
		e := heap.Pop(&m.eventQueue).(simEvent)
		m.now = e.at
		e.do()
		m.checkExclusiveOwnership()
		m.traceHash = m.traceHash*1099511628211 ^ uint64(m.now.UnixNano()) ^ uint64(len(m.log))
	}
	m.now = end
}

// checkConverged checks I29: without faults, every live member reaches its target assignment. It
// also checks that loading the log reproduces the running coordinator's state.
func (m *sim) checkConverged() {
	require.NotNil(m.t, m.coordinator)
	live := 0
	for _, x := range m.members {
		if x.dead {
			continue
		}
		live++
		got := m.coordinator.members[x.id]
		require.NotNil(m.t, got, "I29: %s is no member", x.id)
		require.Equal(m.t, Stable, got.currentAssignment.State, "I29: %s", x.id)
		require.Equal(m.t, MemberEpoch(m.coordinator.targetEpoch), got.currentAssignment.Epoch, "I29: %s", x.id)
		require.Equal(m.t, fmt.Sprint(got.targetAssignment), fmt.Sprint(sortedPartitionSet(x.session.Held())), "I29: %s", x.id)
		require.Equal(m.t, got.currentAssignment.Epoch, x.session.Epoch(), "I29: %s", x.id)
	}
	require.Len(m.t, m.coordinator.memberIDs, live)
	reloaded := newCoordinator("g", Config{})
	for _, batch := range m.log {
		for _, r := range batch {
			_, rec, err := decodeRecord(r.Key, r.Value)
			require.NoError(m.t, err)
			reloaded.Load(rec)
		}
	}
	require.Empty(m.t, reloaded.Step(m.now, Loaded{}).Records)
	require.Equal(m.t, m.coordinator.groupRecord, reloaded.groupRecord)
	require.Equal(m.t, m.coordinator.currentUsage(), reloaded.currentUsage())
	require.Equal(m.t, fmt.Sprintf("%+v", m.coordinator.Info()), fmt.Sprintf("%+v", reloaded.Info()), "state rebuilt from the records")
}

func simulate(t testing.TB, seed uint64) *sim {
	m := newSim(t, seed)
	replyHandlers[m] = map[uint64]func(any){}
	defer delete(replyHandlers, m)
	m.randomEvent()
	m.run(3 * time.Minute)
	m.faultsStopped = true
	m.run(2 * time.Minute)
	m.checkConverged()
	return m
}

func TestSimulationKeepsGroupInvariantsUnderRandomFaults(t *testing.T) {
	sample.Heavy(t)
	first, n := sample.SeedRange(t, 1, 12)
	takeovers, rejected, parked, resumed := 0, 0, 0, 0
	seeds := sample.Seeds(t, first, n, func(t *testing.T, seed uint64) {
		m := simulate(t, seed)
		takeovers, rejected, parked = takeovers+m.instanceIDTakeovers, rejected+m.rejectedMembers, parked+m.parkedHeartbeats
		resumed += m.resumedPartitions
		if seed == first {
			require.Equal(t, m.traceHash, simulate(t, seed).traceHash, "a seed must reproduce its run")
		}
	})
	t.Logf("%d static members came back, %d were refused", takeovers, rejected)
	if seeds >= 12 {
		require.Positive(t, takeovers)
		require.Positive(t, rejected)
		require.Positive(t, parked)
		require.Positive(t, resumed)
	}
}
