package control

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// A cluster is a controller with its table, a fake quorum and a fake clock. Proposals are applied
// at once unless holdProposals is set.
type cluster struct {
	t                   testing.TB
	now                 time.Time
	table               *partition.Table
	controller          *Controller
	metadataOffset      log.Offset
	lastRequestID       uint64
	replies             map[uint64]any
	proposedRecords     []partition.Record // the proposal that is neither applied nor dropped yet
	holdProposals       bool
	logEndRequests      []LogEndsRequest
	events              []Event
	lastOutput          Output
	committedEntryCount int
	previousStates      map[partition.ID]*partition.State
}

var startTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newCluster(t testing.TB) *cluster {
	k := &cluster{t: t, now: startTime, table: partition.NewTable(), replies: map[uint64]any{}, previousStates: map[partition.ID]*partition.State{}}
	k.controller = New(Config{}, k.table)
	k.stepController(Lead{})
	return k
}

// newClusterWithBrokers returns a cluster of n active brokers, each with directory ID 100+id.
func newClusterWithBrokers(t testing.TB, n int) *cluster {
	k := newCluster(t)
	for id := 1; id <= n; id++ {
		k.startBroker(partition.BrokerID(id))
	}
	return k
}

func uuid(n int) (u partition.UUID) {
	binary.BigEndian.PutUint64(u[:], uint64(n))
	return u
}

func (k *cluster) stepController(in Input) {
	k.handleOutput(k.controller.Step(k.now, in))
	for !k.holdProposals && len(k.proposedRecords) > 0 {
		k.commitProposal()
	}
}

func (k *cluster) handleOutput(out Output) {
	k.lastOutput = out
	for _, r := range out.Replies {
		r.To(r.Value)
	}
	if len(out.Propose) > 0 {
		require.Empty(k.t, k.proposedRecords, "a second proposal while one is in flight")
		k.proposedRecords = out.Propose
		k.committedEntryCount++
	}
	k.logEndRequests = append(k.logEndRequests, out.Ask...)
	k.events = append(k.events, out.Events...)
}

// commitProposal commits the proposal in flight, after encoding and decoding it.
func (k *cluster) commitProposal() {
	records, err := partition.DecodeRecords(partition.EncodeRecords(k.proposedRecords))
	require.NoError(k.t, err)
	k.proposedRecords = nil
	k.commitRecords(records)
}

func (k *cluster) commitRecords(records []partition.Record) {
	k.metadataOffset++
	changes := k.table.Apply(k.metadataOffset, records)
	k.checkInvariants()
	k.handleOutput(k.controller.Step(k.now, Applied{Offset: k.metadataOffset, Changes: changes}))
}

// checkInvariants checks the invariants that must hold after every entry.
func (k *cluster) checkInvariants() {
	for id, s := range k.table.All() {
		require.NoError(k.t, s.Validate(), "%v", id)
		if old := k.previousStates[id]; old != nil && old != s {
			require.Greater(k.t, s.PartitionEpoch, old.PartitionEpoch, "%v: partition epoch (I12)", id)
			require.GreaterOrEqual(k.t, s.Epoch, old.Epoch, "%v: epoch (I12)", id)
			if s.Leader != old.Leader {
				require.Greater(k.t, s.Epoch, old.Epoch, "%v: two leaders of one epoch (I7)", id)
			}
		}
		k.previousStates[id] = s
	}
}

// checkIdleInvariants checks the invariants that must hold when no proposal is in flight.
func (k *cluster) checkIdleInvariants() {
	for id, s := range k.table.All() {
		for _, member := range s.ISR {
			b, ok := k.table.Broker(member)
			require.True(k.t, ok && !b.Fenced, "%v: fenced broker %d is in ISR %v (C1)", id, member, s.ISR)
		}
		if k.hasBetterLeader(s) {
			require.Fail(k.t, "a full broker leads, and another could", "%v %+v (C13)", id, *s)
		}
		if s.Leader == partition.NoBroker {
			for _, candidate := range slices.Concat(s.ISR, s.ELR) {
				b, _ := k.table.Broker(candidate)
				require.True(k.t, b.Fenced, "%v: no leader, though %d may lead (I15)", id, candidate)
			}
		}
	}
}

// hasBetterLeader reports whether the leader is full or inactive although an in-sync replica is
// active and has free space.
func (k *cluster) hasBetterLeader(s *partition.State) bool {
	hasSpace := func(id partition.BrokerID) bool {
		b, _ := k.table.Broker(id)
		return !b.Fenced && !b.Stopping && !b.Full
	}
	return s.Leader != partition.NoBroker && !hasSpace(s.Leader) && slices.ContainsFunc(s.ISR, hasSpace)
}

// newRequestInput wraps a request in an input whose response is stored in k.replies under a new
// token.
func (k *cluster) newRequestInput(request any) IncomingRequest {
	k.lastRequestID++
	token := k.lastRequestID
	return IncomingRequest{request, func(resp any) {
		_, responded := k.replies[token] // require.NotContains would scan the whole map
		require.False(k.t, responded, "the request got two responses")
		k.replies[token] = resp
	}}
}

// sendRequest sends a request and returns its response, or nil if there is none yet.
func (k *cluster) sendRequest(request any) any {
	k.stepController(k.newRequestInput(request))
	return k.replies[k.lastRequestID]
}

func testBroker(id partition.BrokerID, incarnation int) partition.Broker {
	return partition.Broker{ID: id, Addr: "b", Directory: uuid(100 + int(id)), Incarnation: uuid(incarnation)}
}

func (k *cluster) register(req RegisterRequest) any {
	req.Release = upgrade.Release
	return k.sendRequest(req)
}

func (k *cluster) heartbeat(req HeartbeatRequest) any {
	return k.sendRequest(req)
}

// brokerEpoch returns a broker's registered epoch.
func (k *cluster) brokerEpoch(id partition.BrokerID) partition.BrokerEpoch {
	b, _ := k.table.Broker(id)
	return b.Epoch
}

// sendCaughtUpHeartbeat sends the heartbeat of a broker that has applied all metadata.
func (k *cluster) sendCaughtUpHeartbeat(id partition.BrokerID) any {
	return k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset()})
}

// startBroker registers a new incarnation of a broker and unfences it.
func (k *cluster) startBroker(id partition.BrokerID) {
	k.restartBroker(RegisterRequest{Broker: testBroker(id, 1000+int(k.metadataOffset))})
}

// restartBroker sends a registration and then the heartbeat that unfences the broker. The other
// unfenced brokers keep running.
func (k *cluster) restartBroker(req RegisterRequest) {
	k.register(req)
	registration := k.lastRequestID
	k.answerProbes()
	require.Equal(k.t, RegisterResponse{Epoch: k.brokerEpoch(req.Broker.ID)}, k.replies[registration])
	alive := k.sendCaughtUpHeartbeat(req.Broker.ID)
	require.Equal(k.t, HeartbeatResponse{Offset: k.table.Offset()}, alive)
}

// killBrokers fences brokers as if their processes had died, one after another.
func (k *cluster) killBrokers(ids ...partition.BrokerID) {
	for _, id := range ids {
		k.fenceOnly(id)
		k.answerProbes()
	}
}

// createTopic creates a topic and returns its first partition.
func (k *cluster) createTopic(cfg partition.TopicConfig) partition.ID {
	topic := uuid(5000 + int(k.metadataOffset))
	resp := k.sendRequest(CreateTopic{Config: cfg, Topic: topic})
	require.Equal(k.t, partition.CreateTopicResponse{Topic: topic, Offset: k.table.Offset()}, resp)
	return partition.ID{Topic: topic}
}

func (k *cluster) partitionState(id partition.ID) partition.State {
	s, ok := k.table.Partition(id)
	require.True(k.t, ok)
	return *s
}

// newAlterISRRequest builds the ISR proposal that the partition's leader would send.
func (k *cluster) newAlterISRRequest(id partition.ID, isr ...partition.BrokerID) replica.AlterISR {
	s := k.partitionState(id)
	req := replica.AlterISR{From: s.Leader, BrokerEpoch: k.brokerEpoch(s.Leader), ID: id, Epoch: s.Epoch, PartitionEpoch: s.PartitionEpoch}
	for _, member := range isr {
		req.ISR = append(req.ISR, partition.Member{ID: member, Epoch: k.brokerEpoch(member)})
	}
	return req
}

func (k *cluster) sendAlterISR(req replica.AlterISR) any {
	return k.sendRequest(req)
}

func (k *cluster) mustAlterISR(req replica.AlterISR) {
	want := k.expectedState(req)
	require.Equal(k.t, replica.AlterISRAnswer{State: want}, k.sendAlterISR(req))
}

// expectedState returns the partition's state once req has been accepted.
func (k *cluster) expectedState(req replica.AlterISR) partition.State {
	var isr []partition.BrokerID
	for _, m := range req.ISR {
		isr = append(isr, m.ID)
	}
	topic, _ := k.table.TopicByID(req.ID.Topic)
	next, _ := k.partitionState(req.ID).Change(partition.Change{ISR: isr, MinISR: topic.Config.MinISR, Active: func(partition.BrokerID) bool { return true }})
	return next
}

func brokerIDs(ids ...partition.BrokerID) []partition.BrokerID { return ids }
