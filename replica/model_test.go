package replica

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var printEventsFlag = flag.Bool("story", false, "print every event of the model")

const (
	modelMaxFollowerLag = 10 * time.Second
	modelMinISR         = 2
)

// clusterModel simulates one partition on three brokers, the network between them, and an
// omniscient controller that decides instantly. Brokers learn of its decisions late, and sometimes
// several at once.
type clusterModel struct {
	rng                    *rand.Rand
	now                    time.Time
	brokers                []*modelBroker         // indexed by broker ID - 1
	metadataVersions       []modelMetadataVersion // oldest first
	lastBrokerEpoch        partition.BrokerEpoch
	messagesInFlight       []modelMessage
	batchCount             int
	faultProbabilityWeight int
	checker                invariantChecker
	logf                   func(format string, args ...any)
}

// modelMetadataVersion is one version of the metadata.
type modelMetadataVersion struct {
	state partition.State
	peers []Peer
}

type modelBroker struct {
	id                     partition.BrokerID
	epoch                  partition.BrokerEpoch
	up                     bool
	log                    modelLog
	logsOnLostDisks        []modelLog // the logs on disks that the broker has lost
	highWatermark          log.Offset
	appliedMetadataVersion int // index in clusterModel.metadataVersions of the metadata that the broker has applied
	state                  partition.State
	leader                 *Leader
	follower               *Follower
	uncommittedWriteEnds   []log.Offset // end offsets of the writes that are waiting for a commit
	fetchSequence          int64
	proposalCalls          []*proposalCall // the calls that await a result, oldest first
}

// A proposalCall is one attempt to send a proposal to the controller. Like a call of a transport, it
// ends once, with a response or a timeout, and may outlive the Leader that made it.
type proposalCall struct{ request *AlterISR }

// modelMessage is a message in flight. It may be delivered once, delivered several times, or
// dropped.
type modelMessage struct {
	to, from       partition.BrokerID // 0 is the controller
	epoch          partition.BrokerEpoch
	sequence       int64
	request        FetchPartition
	response       *FetchAnswer
	data           []byte
	call           *proposalCall
	alterISRAnswer *AlterISRAnswer // nil in the request of a call
	sentAt         time.Time
	maxBatches     int
}

func newModel(seed uint64) *clusterModel {
	m := &clusterModel{rng: rand.New(rand.NewPCG(seed, 1)), now: testStartTime, faultProbabilityWeight: 3 << (seed % 6), logf: func(string, ...any) {}}
	v := modelMetadataVersion{state: partition.State{Replicas: brokerIDs{1, 2, 3}, ISR: brokerIDs{1, 2, 3}, Leader: 1}}
	for id := partition.BrokerID(1); id <= 3; id++ {
		m.lastBrokerEpoch++
		m.brokers = append(m.brokers, &modelBroker{id: id, epoch: m.lastBrokerEpoch, up: true, appliedMetadataVersion: -1})
		v.peers = append(v.peers, Peer{ID: id, Epoch: m.lastBrokerEpoch, Active: true})
	}
	m.metadataVersions = append(m.metadataVersions, v)
	return m
}

func (m *clusterModel) broker(id partition.BrokerID) *modelBroker { return m.brokers[id-1] }

func (m *clusterModel) latestMetadata() modelMetadataVersion {
	return m.metadataVersions[len(m.metadataVersions)-1]
}

func (m *clusterModel) isBrokerActive(id partition.BrokerID) bool {
	return m.latestMetadata().peers[id-1].Active
}

// runRandomAction performs one random action.
func (m *clusterModel) runRandomAction() {
	b := m.brokers[m.rng.IntN(len(m.brokers))]
	// The fault rate depends on the seed: some runs commit many records, and others see many
	// faults.
	switch p := m.rng.IntN(860 + m.faultProbabilityWeight); {
	case p < 160:
		m.sendFetch(b, m.rng.IntN(4))
	case p < 500:
		m.deliverRandomMessage()
	case p < 560:
		if l := m.latestMetadata().state.Leader; l != partition.NoBroker && m.rng.IntN(4) > 0 {
			b = m.broker(l)
		}
		m.produce(b)
	case p < 640:
		m.flush(b)
	case p < 740:
		m.applyMetadata(b, b.appliedMetadataVersion+1+m.rng.IntN(len(m.metadataVersions)-b.appliedMetadataVersion))
	case p < 780:
		m.tick(b, time.Duration(m.rng.IntN(3000))*time.Millisecond)
	case p < 790:
		m.timeOutISRProposal(b)
	case p < 825:
		m.restart(b, m.rng.IntN(4) == 0)
	case p < 860:
		m.unfence(b)
	default:
		[]func(*modelBroker){m.crash, m.fence, m.transferLeadership}[m.rng.IntN(3)](b)
	}
}

// runWithoutFaults stops injecting faults and runs the cluster until it has had time to converge.
func (m *clusterModel) runWithoutFaults() {
	for range 60 {
		for _, b := range m.brokers {
			m.restart(b, false)
			m.unfence(b)
			m.applyMetadata(b, len(m.metadataVersions)-1)
			m.flush(b)
			m.sendFetch(b, 3)
			m.timeOutISRProposal(b)
			m.tick(b, 100*time.Millisecond)
		}
		for len(m.messagesInFlight) > 0 {
			msg := m.messagesInFlight[0]
			m.messagesInFlight = m.messagesInFlight[1:]
			m.receive(msg)
		}
	}
}

func (m *clusterModel) sendFetch(b *modelBroker, maxBatches int) {
	if !b.up || b.follower == nil {
		return
	}
	req, ok := b.follower.Request(m.now, b.fetchSequence+1, int32(maxBatches))
	if ok {
		b.fetchSequence++
		m.send(modelMessage{to: b.state.Leader, from: b.id, epoch: b.epoch, sequence: b.fetchSequence, request: req, maxBatches: maxBatches})
	}
}

func (m *clusterModel) send(msg modelMessage) {
	msg.sentAt = m.now
	m.messagesInFlight = append(m.messagesInFlight, msg)
}

// deliverRandomMessage picks a message in flight and delivers it. It sometimes reorders, drops or
// duplicates messages.
func (m *clusterModel) deliverRandomMessage() {
	if len(m.messagesInFlight) == 0 {
		return
	}
	i := m.rng.IntN(len(m.messagesInFlight))
	if m.rng.IntN(4) > 0 {
		i = 0
	}
	msg := m.messagesInFlight[i]
	outcome := m.rng.IntN(20)
	if outcome > 1 || msg.call != nil && msg.alterISRAnswer == nil {
		m.messagesInFlight = slices.Delete(m.messagesInFlight, i, i+1)
	}
	if outcome != 2 {
		m.receive(msg)
	}
}

func (m *clusterModel) receive(msg modelMessage) {
	switch {
	case msg.alterISRAnswer != nil:
		m.endCall(m.broker(msg.to), msg.call, *msg.alterISRAnswer, true)
	case msg.call != nil:
		if m.now.Sub(msg.sentAt) < modelMaxFollowerLag { // the caller must guarantee that a proposal arrives within Lag or never
			m.send(modelMessage{to: msg.from, call: msg.call, alterISRAnswer: m.handleAlterISR(msg.call.request)})
		}
	case msg.response != nil:
		if b := m.broker(msg.to); b.up && b.epoch == msg.epoch && b.follower != nil {
			in := Answered{Sequence: msg.sequence, Request: msg.request, Answer: *msg.response, Data: msg.data}
			in.OwnEpoch, in.OwnEnd, in.OwnKnown = b.log.endOffsetForEpoch(msg.response.DivergingEpoch)
			m.stepFollower(b, in)
		}
	default:
		if b := m.broker(msg.to); b.up {
			m.serveFetch(b, msg)
		}
	}
}

// serveFetch handles a fetch request as a broker would.
func (m *clusterModel) serveFetch(b *modelBroker, msg modelMessage) {
	a := &FetchAnswer{Code: partition.NotLeader}
	reply := modelMessage{to: msg.from, epoch: msg.epoch, sequence: msg.sequence, request: msg.request, response: a}
	switch {
	case b.leader != nil:
		in := Fetched{From: msg.from, BrokerEpoch: msg.epoch, Sequence: msg.sequence, Partition: msg.request}
		in.LogEpoch, in.LogEnd, in.Known = b.log.endOffsetForEpoch(msg.request.LastEpoch)
		v := m.stepLeader(b, in).Fetch
		*a = FetchAnswer{Code: v.Code, Diverging: v.Diverging, DivergingEpoch: v.DivergingEpoch, DivergingEnd: v.DivergingEnd,
			HighWatermark: v.HighWatermark, Start: v.Start, End: v.End}
		if v.Read {
			reply.data = b.log.read(msg.request.Fetch, v.End, msg.maxBatches)
		}
	case msg.request.Epoch > b.state.Epoch:
		a.Code = partition.UnknownEpoch
	case msg.request.Epoch < b.state.Epoch:
		a.Code = partition.FencedEpoch
	}
	m.send(reply)
}

func (m *clusterModel) stepLeader(b *modelBroker, in Input) Output {
	out := b.leader.Step(m.now, in)
	b.highWatermark = b.leader.HighWatermark()
	if out.Propose != nil {
		m.checker.checkProposal(b, out.Propose)
		call := &proposalCall{out.Propose}
		b.proposalCalls = append(b.proposalCalls, call)
		m.send(modelMessage{from: b.id, call: call})
	}
	m.checker.checkLeaderStep(m, b)
	b.uncommittedWriteEnds = slices.DeleteFunc(b.uncommittedWriteEnds, func(end log.Offset) bool {
		if end > b.highWatermark {
			return false
		}
		if b.leader.CommitCode() == partition.OK {
			m.checker.checkAckedWrite(m, end)
		}
		return true
	})
	return out
}

func (m *clusterModel) stepFollower(b *modelBroker, in Input) {
	out := b.follower.Step(m.now, in)
	if out.Lossy || out.Fail != nil || out.Reset != nil || out.Fault != nil {
		m.checker.recordViolation("broker %d: %+v of %+v", b.id, out, in)
	}
	switch {
	case out.Truncate != nil:
		m.logf("broker %d cuts at %d", b.id, *out.Truncate)
		b.log.truncate(*out.Truncate)
	case out.Append != nil:
		for data := out.Append; len(data) > 0; {
			batch, rest, err := log.SplitBatch(data)
			if err == nil {
				err = b.log.append(batch)
			}
			if err != nil {
				m.checker.recordViolation("broker %d: %v", b.id, err)
				break
			}
			data = rest
		}
	}
	if out.Truncate != nil || out.Append != nil {
		m.stepFollower(b, LogWritten{End: b.log.endOffset(), Flushed: b.log.flushedOffset, LastEpoch: b.log.lastEpoch()})
	}
	b.highWatermark = b.follower.HighWatermark()
}

func (m *clusterModel) produce(b *modelBroker) {
	if !b.up || b.leader == nil || b.leader.CanAppend(partition.AcksAll) != partition.OK {
		return
	}
	m.batchCount++
	data := log.Batch(encodeBatch(b.log.endOffset(), b.leader.Epoch(), 1+m.rng.IntN(3), fmt.Sprintf("%d of %d", m.batchCount, b.id)))
	if err := b.log.append(data); err != nil {
		m.checker.recordViolation("broker %d: %v", b.id, err)
		return
	}
	b.uncommittedWriteEnds = append(b.uncommittedWriteEnds, data.Next())
	m.stepLeader(b, Appended{data.Next()})
}

func (m *clusterModel) flush(b *modelBroker) {
	if !b.up {
		return
	}
	b.log.flushedOffset = b.log.endOffset()
	m.stepReplica(b, Flushed{b.log.flushedOffset})
}

func (m *clusterModel) stepReplica(b *modelBroker, in Input) {
	switch {
	case b.leader != nil:
		m.stepLeader(b, in)
	case b.follower != nil:
		m.stepFollower(b, in)
	}
}

func (m *clusterModel) tick(b *modelBroker, d time.Duration) {
	m.now = m.now.Add(d)
	if b.up && b.leader != nil && b.leader.NeedsTick() {
		m.stepLeader(b, Tick{})
	}
}

// timeOutISRProposal ends the broker's oldest call. Its request may still reach the controller.
func (m *clusterModel) timeOutISRProposal(b *modelBroker) {
	if len(b.proposalCalls) > 0 {
		m.endCall(b, b.proposalCalls[0], AlterISRAnswer{}, false)
	}
}

// endCall passes the result of a call to the broker's current leader, unless the call has ended.
func (m *clusterModel) endCall(b *modelBroker, call *proposalCall, answer AlterISRAnswer, answered bool) {
	i := slices.Index(b.proposalCalls, call)
	if i < 0 {
		return
	}
	b.proposalCalls = slices.Delete(b.proposalCalls, i, i+1)
	if b.leader != nil {
		m.stepLeader(b, call.request.Input(answer, answered))
	}
}

// applyMetadata gives a broker a newer metadata version. Like a real broker, it compares only the
// old and the new state and skips the versions between them.
func (m *clusterModel) applyMetadata(b *modelBroker, version int) {
	if !b.up || version <= b.appliedMetadataVersion || version >= len(m.metadataVersions) {
		return
	}
	v := m.metadataVersions[version]
	same := b.appliedMetadataVersion >= 0 && b.state.Epoch == v.state.Epoch && b.state.Leader == v.state.Leader
	leads := v.state.Leader == b.id && v.peers[b.id-1] == Peer{b.id, b.epoch, true}
	follows := !leads && v.state.Leader != partition.NoBroker && v.state.Leader != b.id
	b.appliedMetadataVersion = version
	if v.state.PartitionEpoch < b.state.PartitionEpoch {
		return
	}
	b.state = v.state
	peers := slices.DeleteFunc(slices.Clone(v.peers), func(p Peer) bool { return p.ID == b.id })
	if same && (leads && b.leader != nil || follows && b.follower != nil) {
		m.stepReplica(b, MetadataChanged{State: v.state, MinISR: modelMinISR, Peers: peers})
		return
	}
	b.leader, b.follower, b.uncommittedWriteEnds = nil, nil, nil
	switch {
	case leads:
		m.logf("broker %d leads in epoch %d from %d, high watermark %d", b.id, v.state.Epoch, b.log.endOffset(), b.highWatermark)
		b.log.startEpoch(v.state.Epoch, b.log.endOffset())
		b.leader = NewLeader(m.now, LeaderConfig{ID: testPartitionID, Self: b.id, SelfEpoch: b.epoch, MinISR: modelMinISR, Synced: true,
			Lag: modelMaxFollowerLag, State: v.state, Peers: peers, End: b.log.endOffset(), Flushed: b.log.flushedOffset, HighWatermark: b.highWatermark})
		m.stepLeader(b, Flushed{b.log.flushedOffset})
	case follows:
		b.follower = NewFollower(FollowerConfig{ID: testPartitionID, Self: b.id, State: v.state, End: b.log.endOffset(), Flushed: b.log.flushedOffset,
			HighWatermark: b.highWatermark, LastEpoch: b.log.lastEpoch()})
	}
}

// TestModelClusterKeepsReplicationInvariantsUnderRandomFaults runs the model with many seeds, and
// checks the invariants after every event. At the end of a run the faults stop, and all replicas
// must converge and be in the ISR.
func TestModelClusterKeepsReplicationInvariantsUnderRandomFaults(t *testing.T) {
	runs := 100
	if testing.Short() {
		runs = 50
	}
	total := invariantChecker{}
	runs = sample.Seeds(t, 1, runs, func(t *testing.T, seed uint64) {
		m := newModel(seed)
		if *printEventsFlag {
			m.logf = t.Logf
		}
		for n := 0; n < 2000 && m.checker.violation == nil; n++ {
			m.runRandomAction()
			m.checker.checkAllBrokers(m)
		}
		m.runWithoutFaults()
		m.checker.checkAllBrokers(m)
		require.NoError(t, m.checker.violation)
		require.NoError(t, m.checkConverged())
		total.ackedWriteCount += m.checker.ackedWriteCount
		total.leaderEpochCount += m.checker.leaderEpochCount
	})
	t.Logf("%d seeds: %d acknowledged writes in %d epochs", runs, total.ackedWriteCount, total.leaderEpochCount)
}
