package control

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

// Each case starts from three active brokers.
func TestControllerRegistersFencesAndUnfencesBrokers(t *testing.T) {
	sample.Heavy(t)
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster)
	}{{
		name: "new broker is fenced, and its epoch is the offset of its registration",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(RegisterRequest{Broker: testBroker(4, 1)}))
			b, _ := k.table.Broker(4)
			require.True(t, b.Fenced)
			require.Equal(t, partition.BrokerEpoch(8), b.Epoch)
		},
	}, {
		name: "same incarnation again is a retry",
		run: func(t *testing.T, k *cluster) {
			b, _ := k.table.Broker(2)
			entries := k.committedEntryCount
			require.Equal(t, RegisterResponse{Epoch: b.Epoch}, k.register(RegisterRequest{Broker: b}))
			require.Equal(t, entries, k.committedEntryCount)
		},
	}, {
		name: "duplicate registration while the entry is in flight gets the same epoch",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			k.commitProposal()
			require.Equal(t, k.replies[k.lastRequestID-1], k.replies[k.lastRequestID])
			require.Equal(t, RegisterResponse{Epoch: 8}, k.replies[k.lastRequestID])
			require.Empty(t, k.proposedRecords)
		},
	}, {
		name: "registration from the same directory supersedes a live incarnation",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(RegisterRequest{Broker: testBroker(2, 1)}))
		},
	}, {
		// An entry holds about 3,000 partitions, so it takes several entries to remove the old
		// incarnation from all of them.
		name: "restarted broker stays fenced while its previous incarnation is still a leader",
		run: func(t *testing.T, k *cluster) {
			topic := k.createTopic(partition.TopicConfig{Name: "t", Partitions: 9000, Replicas: 3}).Topic
			k.holdProposals = true
			k.register(RegisterRequest{Broker: testBroker(2, 1)})
			k.commitProposal()
			k.sendCaughtUpHeartbeat(2)
			for unfenced := false; !unfenced; {
				k.commitProposal()
				b, _ := k.table.Broker(2)
				if unfenced = !b.Fenced; !unfenced {
					continue
				}
				for p := range 9000 {
					s := k.partitionState(partition.ID{Topic: topic, Partition: partition.PartitionID(p)})
					require.NotEqual(t, partition.BrokerID(2), s.Leader, "partition %d", p)
				}
			}
		},
	}, {
		name: "registration from another directory waits until the old incarnation is fenced",
		run: func(t *testing.T, k *cluster) {
			b := testBroker(2, 1)
			b.Directory = uuid(999)
			require.Equal(t, RegisterResponse{Code: partition.DuplicateBroker}, k.register(RegisterRequest{Broker: b}))
			k.killBrokers(2)
			require.Equal(t, RegisterResponse{Epoch: 9}, k.register(RegisterRequest{Broker: b}))
		},
	}, {
		name: "registration with a stale start count is rejected",
		run: func(t *testing.T, k *cluster) {
			at := func(startCount uint64) RegisterRequest {
				b := testBroker(2, int(startCount))
				b.Incarnation = b.Incarnation.WithStartCount(startCount)
				return RegisterRequest{Broker: b}
			}
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(at(2)))
			require.Equal(t, RegisterResponse{Code: partition.StaleBroker}, k.register(at(1)))
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(at(2)), "a retry")
			restored := at(2)
			restored.Broker.Incarnation = uuid(77).WithStartCount(2)
			require.Equal(t, RegisterResponse{Code: partition.StaleBroker}, k.register(restored), "another process with the same start count")
			require.Equal(t, RegisterResponse{Epoch: 9}, k.register(at(3)))
			b := at(1)
			b.Broker.Directory = uuid(999)
			k.killBrokers(2)
			require.Equal(t, partition.OK, k.register(b).(RegisterResponse).Code, "another directory has its own start count")
		},
	}, {
		name: "registration without an id, directory or incarnation is malformed",
		run: func(t *testing.T, k *cluster) {
			for _, b := range []partition.Broker{
				{Directory: uuid(1), Incarnation: uuid(1)},
				{ID: -1, Directory: uuid(1), Incarnation: uuid(1)},
				{ID: 4, Incarnation: uuid(1)},
				{ID: 4, Directory: uuid(1)},
			} {
				require.Equal(t, RegisterResponse{Code: partition.Malformed}, k.register(RegisterRequest{Broker: b}))
			}
		},
	}, {
		name: "broker stays fenced until it has applied its own registration",
		run: func(t *testing.T, k *cluster) {
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			req := HeartbeatRequest{Broker: 4, Epoch: 8, Applied: 7}
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 8}, k.heartbeat(req))
			req.Applied = 8
			require.Equal(t, HeartbeatResponse{Offset: 9}, k.heartbeat(req))
		},
	}, {
		name: "broker stays fenced while it asks to be fenced",
		run: func(t *testing.T, k *cluster) {
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 8}, k.heartbeat(HeartbeatRequest{Broker: 4, Epoch: 8, Applied: 8, WantFence: true}))
		},
	}, {
		name: "broker is fenced at its own request",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 8}, k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.brokerEpoch(2), Applied: 7, WantFence: true}))
			require.Equal(t, Event{Kind: FencedItself, Broker: 2, Epoch: 4}, k.events[len(k.events)-1])
		},
	}, {
		name: "heartbeat of a dead incarnation does nothing (I11)",
		run: func(t *testing.T, k *cluster) {
			k.register(RegisterRequest{Broker: testBroker(2, 1)})
			require.Equal(t, HeartbeatResponse{Code: partition.StaleBroker}, k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: 4, Applied: 8}))
			b, _ := k.table.Broker(2)
			require.True(t, b.Fenced)
		},
	}, {
		name: "heartbeat of an unregistered broker gets UnknownBroker",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, HeartbeatResponse{Code: partition.UnknownBroker}, k.heartbeat(HeartbeatRequest{Broker: 9, Epoch: 1}))
		},
	}, {
		name: "heartbeat with a newer epoch than the metadata gets NotController",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, HeartbeatResponse{Code: partition.NotController}, k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: 70}))
			require.Equal(t, HeartbeatResponse{Code: partition.NotController}, k.heartbeat(HeartbeatRequest{Broker: 9, Epoch: 70}))
		},
	}, {
		name: "heartbeat that changes nothing is answered while an entry is in flight",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			require.Equal(t, HeartbeatResponse{Offset: 7}, k.sendCaughtUpHeartbeat(2))
		},
	}, {
		name: "broker is fenced one session timeout after its last heartbeat",
		run: func(t *testing.T, k *cluster) {
			k.now = startTime.Add(2 * time.Second)
			k.sendCaughtUpHeartbeat(1)
			k.sendCaughtUpHeartbeat(3)
			k.now = startTime.Add(3*time.Second - 1)
			k.stepController(Tick{})
			require.Empty(t, k.fencedBrokers())
			k.now = startTime.Add(3 * time.Second)
			k.stepController(Tick{})
			require.Equal(t, brokerIDs(2), k.fencedBrokers())
			require.Equal(t, Event{Kind: FencedSilent, Broker: 2, Epoch: 4}, k.events[len(k.events)-1])
			k.now = startTime.Add(5*time.Second - 1)
			k.stepController(Tick{})
			require.Equal(t, brokerIDs(2), k.fencedBrokers())
			k.now = startTime.Add(5 * time.Second)
			k.stepController(Tick{})
			require.Equal(t, brokerIDs(1, 2, 3), k.fencedBrokers())
		},
	}, {
		name: "late heartbeat of a dead incarnation does not renew the session",
		run: func(t *testing.T, k *cluster) {
			k.startBroker(2)
			k.now = startTime.Add(2 * time.Second)
			k.sendCaughtUpHeartbeat(1)
			k.sendCaughtUpHeartbeat(3)
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: 4, Applied: 8})
			k.now = startTime.Add(3 * time.Second)
			k.stepController(Tick{})
			require.Equal(t, brokerIDs(2), k.fencedBrokers())
		},
	}, {
		name: "broken link fences at once, but only the named incarnation",
		run: func(t *testing.T, k *cluster) {
			k.stepController(LinkBroken{Broker: 2, Epoch: 3})
			require.Empty(t, k.fencedBrokers())
			k.stepController(LinkBroken{Broker: 2, Epoch: 4})
			require.Equal(t, brokerIDs(2), k.fencedBrokers())
		},
	}, {
		name: "broker that was fenced by mistake is unfenced by its next heartbeat",
		run: func(t *testing.T, k *cluster) {
			k.killBrokers(2)
			k.sendCaughtUpHeartbeat(2)
			require.Empty(t, k.fencedBrokers())
		},
	}, {
		name: "queued changes are batched into one entry",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.killBrokers(1)
			k.killBrokers(2)
			k.killBrokers(3)
			k.register(RegisterRequest{Broker: testBroker(4, 1)})
			require.Len(t, k.proposedRecords, 1)
			k.commitProposal()
			require.Len(t, k.proposedRecords, 3)
			k.commitProposal()
			require.Empty(t, k.proposedRecords)
			require.Equal(t, brokerIDs(1, 2, 3, 4), k.fencedBrokers())
		},
	}, {
		name: "dropped proposal is recomputed after the backoff",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.killBrokers(1)
			k.proposedRecords = nil
			k.stepController(Dropped{})
			k.now = k.now.Add(proposalBackoff - 1)
			k.stepController(Tick{})
			require.Empty(t, k.proposedRecords)
			k.now = k.now.Add(1)
			k.stepController(Tick{})
			require.Len(t, k.proposedRecords, 1)
			k.commitProposal()
			require.Equal(t, brokerIDs(1), k.fencedBrokers())
		},
	}, {
		name: "resigned controller fails pending and new requests with NotController",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			require.Nil(t, k.register(RegisterRequest{Broker: testBroker(4, 1)}))
			k.stepController(Resign{})
			require.Equal(t, RegisterResponse{Code: partition.NotController}, k.replies[k.lastRequestID])
			require.Equal(t, HeartbeatResponse{Code: partition.NotController}, k.sendCaughtUpHeartbeat(1))
			k.stepController(Tick{})
			require.Zero(t, k.lastOutput)
		},
	}, {
		name: "new controller term restarts all sessions",
		run: func(t *testing.T, k *cluster) {
			k.now = startTime.Add(time.Hour)
			k.stepController(Resign{})
			k.stepController(Lead{})
			k.stepController(Tick{})
			require.Empty(t, k.fencedBrokers())
			k.now = k.now.Add(3 * time.Second)
			k.stepController(Tick{})
			require.Equal(t, brokerIDs(1, 2, 3), k.fencedBrokers())
		},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			k.replies, k.lastRequestID = map[uint64]any{}, 0
			tt.run(t, k)
			if !k.holdProposals {
				k.checkIdleInvariants()
			}
		})
	}
}

func (k *cluster) fencedBrokers() (fenced []partition.BrokerID) {
	for _, b := range k.table.Brokers() {
		if b.Fenced {
			fenced = append(fenced, b.ID)
		}
	}
	return fenced
}

func TestRemoveBrokerRequiresFencedBrokerWithoutReplicas(t *testing.T) {
	k := newClusterWithBrokers(t, 5)
	for id := partition.BrokerID(1); id <= 5; id++ {
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: partition.NewestLevel})
	}
	id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
	remove := func(broker partition.BrokerID, epoch partition.BrokerEpoch) partition.ChangeResponse {
		return k.sendRequest(partition.RemoveBrokerRequest{Broker: broker, Epoch: epoch}).(partition.ChangeResponse)
	}
	s, _ := k.table.Partition(id)
	first, away := s.Replicas[0], partition.BrokerID(0)
	for n := partition.BrokerID(1); n <= 5; n++ {
		if !slices.Contains(s.Replicas, n) {
			away = n
		}
	}
	epoch := k.brokerEpoch(away)
	require.Equal(t, partition.BrokerInUse, remove(away, epoch).Code, "the broker is running")
	k.killBrokers(away)
	k.killBrokers(first)
	require.Equal(t, partition.BrokerInUse, remove(away, epoch-1).Code, "the epoch is stale")
	require.Equal(t, partition.BrokerInUse, remove(first, k.brokerEpoch(first)).Code, "the broker has a replica")
	require.Equal(t, partition.OK, remove(away, epoch).Code)
	_, there := k.table.Broker(away)
	require.False(t, there)
	require.Equal(t, k.successResponse(), remove(away, epoch), "a retry succeeds")
	require.Equal(t, HeartbeatResponse{Code: partition.UnknownBroker}, k.heartbeat(HeartbeatRequest{Broker: away, Epoch: epoch}))
	k.restartBroker(RegisterRequest{Broker: testBroker(away, 9)})
	_, there = k.table.Broker(away)
	require.True(t, there, "a removed broker can register again")
}
