package control

import (
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Each case starts from three active brokers.
func TestBrokerRegistrationAndFencing(t *testing.T) {
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster)
	}{{
		name: "new broker is fenced, and its epoch is the offset of its registration",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, RegisterResponse{Epoch: 7}, k.register(RegisterRequest{Broker: broker(4, 1)}))
			b, _ := k.table.Broker(4)
			require.True(t, b.Fenced)
			require.Equal(t, partition.BrokerEpoch(7), b.Epoch)
		},
	}, {
		name: "same incarnation again is a retry",
		run: func(t *testing.T, k *cluster) {
			b, _ := k.table.Broker(2)
			entries := k.entryCount
			require.Equal(t, RegisterResponse{Epoch: b.Epoch}, k.register(RegisterRequest{Broker: b}))
			require.Equal(t, entries, k.entryCount)
		},
	}, {
		name: "duplicate registration while the entry is in flight gets the same epoch",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.register(RegisterRequest{Broker: broker(4, 1)})
			k.register(RegisterRequest{Broker: broker(4, 1)})
			k.apply()
			require.Equal(t, k.replies[k.token-1], k.replies[k.token])
			require.Equal(t, RegisterResponse{Epoch: 7}, k.replies[k.token])
			require.Empty(t, k.pending)
		},
	}, {
		name: "registration from the same directory supersedes a live incarnation",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, RegisterResponse{Epoch: 7}, k.register(RegisterRequest{Broker: broker(2, 1)}))
		},
	}, {
		// An entry holds about 3,000 partitions, so it takes several entries to remove the old
		// incarnation from all of them.
		name: "restarted broker stays fenced while its previous incarnation is still a leader",
		run: func(t *testing.T, k *cluster) {
			topic := k.create(partition.TopicConfig{Name: "t", Partitions: 9000, Replicas: 3}).Topic
			k.holdProposals = true
			k.register(RegisterRequest{Broker: broker(2, 1)})
			k.apply()
			k.caughtUpHeartbeat(2)
			for unfenced := false; !unfenced; {
				k.apply()
				b, _ := k.table.Broker(2)
				if unfenced = !b.Fenced; !unfenced {
					continue
				}
				for p := range 9000 {
					s := k.state(partition.ID{Topic: topic, Partition: partition.PartitionID(p)})
					require.NotEqual(t, partition.BrokerID(2), s.Leader, "partition %d", p)
				}
			}
		},
	}, {
		name: "registration from another directory waits until the old incarnation is fenced",
		run: func(t *testing.T, k *cluster) {
			b := broker(2, 1)
			b.Directory = uuid(999)
			require.Equal(t, RegisterResponse{Code: partition.DuplicateBroker}, k.register(RegisterRequest{Broker: b}))
			k.kill(2)
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(RegisterRequest{Broker: b}))
		},
	}, {
		name: "registration with a stale start count is rejected",
		run: func(t *testing.T, k *cluster) {
			at := func(startCount uint64) RegisterRequest {
				b := broker(2, int(startCount))
				b.Incarnation = b.Incarnation.WithStartCount(startCount)
				return RegisterRequest{Broker: b}
			}
			require.Equal(t, RegisterResponse{Epoch: 7}, k.register(at(2)))
			require.Equal(t, RegisterResponse{Code: partition.StaleBroker}, k.register(at(1)))
			require.Equal(t, RegisterResponse{Epoch: 7}, k.register(at(2)), "a retry")
			restored := at(2)
			restored.Broker.Incarnation = uuid(77).WithStartCount(2)
			require.Equal(t, RegisterResponse{Code: partition.StaleBroker}, k.register(restored), "another process with the same start count")
			require.Equal(t, RegisterResponse{Epoch: 8}, k.register(at(3)))
			b := at(1)
			b.Broker.Directory = uuid(999)
			k.kill(2)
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
			k.register(RegisterRequest{Broker: broker(4, 1)})
			req := HeartbeatRequest{Broker: 4, Epoch: 7, Applied: 6}
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 7}, k.heartbeat(req))
			req.Applied = 7
			require.Equal(t, HeartbeatResponse{Offset: 8}, k.heartbeat(req))
		},
	}, {
		name: "broker stays fenced while it asks to be fenced",
		run: func(t *testing.T, k *cluster) {
			k.register(RegisterRequest{Broker: broker(4, 1)})
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 7}, k.heartbeat(HeartbeatRequest{Broker: 4, Epoch: 7, Applied: 7, WantFence: true}))
		},
	}, {
		name: "broker is fenced at its own request",
		run: func(t *testing.T, k *cluster) {
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: 7}, k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.epoch(2), Applied: 6, WantFence: true}))
			require.Equal(t, Event{Kind: FencedItself, Broker: 2, Epoch: 3}, k.events[len(k.events)-1])
		},
	}, {
		name: "heartbeat of a dead incarnation does nothing (I11)",
		run: func(t *testing.T, k *cluster) {
			k.register(RegisterRequest{Broker: broker(2, 1)})
			require.Equal(t, HeartbeatResponse{Code: partition.StaleBroker}, k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: 3, Applied: 7}))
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
			k.register(RegisterRequest{Broker: broker(4, 1)})
			require.Equal(t, HeartbeatResponse{Offset: 6}, k.caughtUpHeartbeat(2))
		},
	}, {
		name: "broker is fenced one session timeout after its last heartbeat",
		run: func(t *testing.T, k *cluster) {
			k.now = startTime.Add(2 * time.Second)
			k.caughtUpHeartbeat(1)
			k.caughtUpHeartbeat(3)
			k.now = startTime.Add(3*time.Second - 1)
			k.step(Tick{})
			require.Empty(t, k.fenced())
			k.now = startTime.Add(3 * time.Second)
			k.step(Tick{})
			require.Equal(t, ids(2), k.fenced())
			require.Equal(t, Event{Kind: FencedSilent, Broker: 2, Epoch: 3}, k.events[len(k.events)-1])
			k.now = startTime.Add(5*time.Second - 1)
			k.step(Tick{})
			require.Equal(t, ids(2), k.fenced())
			k.now = startTime.Add(5 * time.Second)
			k.step(Tick{})
			require.Equal(t, ids(1, 2, 3), k.fenced())
		},
	}, {
		name: "late heartbeat of a dead incarnation does not renew the session",
		run: func(t *testing.T, k *cluster) {
			k.start(2)
			k.now = startTime.Add(2 * time.Second)
			k.caughtUpHeartbeat(1)
			k.caughtUpHeartbeat(3)
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: 3, Applied: 7})
			k.now = startTime.Add(3 * time.Second)
			k.step(Tick{})
			require.Equal(t, ids(2), k.fenced())
		},
	}, {
		name: "broken link fences at once, but only the named incarnation",
		run: func(t *testing.T, k *cluster) {
			k.step(LinkBroken{Broker: 2, Epoch: 2})
			require.Empty(t, k.fenced())
			k.step(LinkBroken{Broker: 2, Epoch: 3})
			require.Equal(t, ids(2), k.fenced())
		},
	}, {
		name: "broker that was fenced by mistake is unfenced by its next heartbeat",
		run: func(t *testing.T, k *cluster) {
			k.kill(2)
			k.caughtUpHeartbeat(2)
			require.Empty(t, k.fenced())
		},
	}, {
		name: "queued changes are batched into one entry",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.kill(1)
			k.kill(2)
			k.kill(3)
			k.register(RegisterRequest{Broker: broker(4, 1)})
			require.Len(t, k.pending, 1)
			k.apply()
			require.Len(t, k.pending, 3)
			k.apply()
			require.Empty(t, k.pending)
			require.Equal(t, ids(1, 2, 3, 4), k.fenced())
		},
	}, {
		name: "dropped proposal is recomputed after the backoff",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			k.kill(1)
			k.pending = nil
			k.step(Dropped{})
			k.now = k.now.Add(proposalBackoff - 1)
			k.step(Tick{})
			require.Empty(t, k.pending)
			k.now = k.now.Add(1)
			k.step(Tick{})
			require.Len(t, k.pending, 1)
			k.apply()
			require.Equal(t, ids(1), k.fenced())
		},
	}, {
		name: "resigned controller fails pending and new requests with NotController",
		run: func(t *testing.T, k *cluster) {
			k.holdProposals = true
			require.Nil(t, k.register(RegisterRequest{Broker: broker(4, 1)}))
			k.step(Resign{})
			require.Equal(t, RegisterResponse{Code: partition.NotController}, k.replies[k.token])
			require.Equal(t, HeartbeatResponse{Code: partition.NotController}, k.caughtUpHeartbeat(1))
			k.step(Tick{})
			require.Zero(t, k.lastOutput)
		},
	}, {
		name: "new controller term restarts all sessions",
		run: func(t *testing.T, k *cluster) {
			k.now = startTime.Add(time.Hour)
			k.step(Resign{})
			k.step(Lead{})
			k.step(Tick{})
			require.Empty(t, k.fenced())
			k.now = k.now.Add(3 * time.Second)
			k.step(Tick{})
			require.Equal(t, ids(1, 2, 3), k.fenced())
		},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			k.replies, k.token = map[uint64]any{}, 0
			tt.run(t, k)
			if !k.holdProposals {
				k.checkQuiescent()
			}
		})
	}
}

func (k *cluster) fenced() (fenced []partition.BrokerID) {
	for _, b := range k.table.Brokers() {
		if b.Fenced {
			fenced = append(fenced, b.ID)
		}
	}
	return fenced
}

func TestRemoveBrokerRequiresFencedBrokerWithoutReplicas(t *testing.T) {
	k := withBrokers(t, 5)
	for id := partition.BrokerID(1); id <= 5; id++ {
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.epoch(id), Applied: k.table.Offset(), Level: partition.NewestLevel})
	}
	id := k.create(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
	remove := func(broker partition.BrokerID, epoch partition.BrokerEpoch) partition.ChangeResponse {
		return k.call(partition.RemoveBrokerRequest{Broker: broker, Epoch: epoch}).(partition.ChangeResponse)
	}
	s, _ := k.table.Partition(id)
	first, away := s.Replicas[0], partition.BrokerID(0)
	for n := partition.BrokerID(1); n <= 5; n++ {
		if !slices.Contains(s.Replicas, n) {
			away = n
		}
	}
	epoch := k.epoch(away)
	require.Equal(t, partition.BrokerInUse, remove(away, epoch).Code, "the broker is running")
	k.kill(away)
	k.kill(first)
	require.Equal(t, partition.BrokerInUse, remove(away, epoch-1).Code, "the epoch is stale")
	require.Equal(t, partition.BrokerInUse, remove(first, k.epoch(first)).Code, "the broker has a replica")
	require.Equal(t, partition.OK, remove(away, epoch).Code)
	_, there := k.table.Broker(away)
	require.False(t, there)
	require.Equal(t, k.success(), remove(away, epoch), "a retry succeeds")
	require.Equal(t, HeartbeatResponse{Code: partition.UnknownBroker}, k.heartbeat(HeartbeatRequest{Broker: away, Epoch: epoch}))
	k.restart(RegisterRequest{Broker: broker(away, 9)})
	_, there = k.table.Broker(away)
	require.True(t, there, "a removed broker can register again")
}
