package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// reportDisk sends the heartbeat of a broker that has applied all metadata, reporting whether its
// disk is full.
func (k *cluster) reportDisk(id partition.BrokerID, full bool) any {
	return k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.epoch(id), Applied: k.table.Offset(), Full: full})
}

func (k *cluster) fillDisks(ids ...partition.BrokerID) {
	for _, id := range ids {
		got := k.reportDisk(id, true)
		require.False(k.t, got.(HeartbeatResponse).Fenced)
	}
}

// Each case starts from three active brokers and a partition with three replicas and MinISR 2, led
// by broker 1.
func TestBrokerWithFullDisk(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State
	}{{
		name: "full leader leaves the ISR, and events report it",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			require.Contains(t, k.events, Event{Kind: DiskFull, Broker: 1, Epoch: k.epoch(1)})
			require.Contains(t, k.events, Event{Kind: LeaderChanged, Broker: 2, Partition: id})
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full follower leaves the ISR without a leader change",
		run:  func(t *testing.T, k *cluster, id partition.ID) { k.fillDisks(3) },
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "full leader stays in the ISR as a follower if MinISR needs it",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(1)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "full broker leaves the ISR once another replica has joined",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(1)
			k.propose(k.alterISR(id, 1, 2, 3))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 4},
	}, {
		name: "full leader keeps leading if no other replica is in sync",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1))
			k.fillDisks(1)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1), ELR: ids(2, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "partition is stable once all brokers are full",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.holdProposals = true
			for _, b := range ids(1, 2, 3) {
				k.reportDisk(b, true)
			}
			k.apply() // only broker 1; the other heartbeats arrived while this entry was in flight
			k.holdProposals = false
			k.apply()
			entries := k.entryCount
			k.step(Tick{})
			require.Equal(t, entries, k.entryCount)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "last broker to fill up keeps leading",
		run:  func(t *testing.T, k *cluster, id partition.ID) { k.fillDisks(1, 2, 3) },
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 3, Epoch: 2, PartitionEpoch: 2},
	}, {
		name: "full broker joins no ISR until it has space again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.propose(k.alterISR(id, 1, 2, 3)))
			k.reportDisk(1, false)
			require.Equal(t, Event{Kind: DiskSpaceAvailable, Broker: 1, Epoch: k.epoch(1)}, k.events[len(k.events)-1])
			k.mustPropose(k.alterISR(id, 1, 2, 3))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "repeated disk report writes no entry",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			entries := k.entryCount
			k.fillDisks(1, 1)
			require.Equal(t, entries, k.entryCount)
			k.reportDisk(1, false)
			require.Equal(t, entries+1, k.entryCount)
			k.reportDisk(1, false)
			require.Equal(t, entries+1, k.entryCount)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full broker is elected if no other replica is in sync",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(2)
			k.kill(1)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "ELR election prefers a broker with free space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.kill(3, 2, 1)
			require.Equal(t, ids(1, 2), k.state(id).ELR)
			k.holdProposals = true
			k.register(RegisterRequest{Broker: broker(4, 1)}) // both brokers return while this entry is in flight
			k.reportDisk(1, true)
			k.reportDisk(2, false)
			k.apply()
			k.holdProposals = false
			k.apply()
			k.reportLogEnd(id, LogEnd{}, 1, 2)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(1), Leader: 2, Epoch: 2, PartitionEpoch: 4},
	}, {
		name: "full leader hands over to the first replica that catches up",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1))
			k.fillDisks(1)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.propose(k.alterISR(id, 1, 2)))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "leadership transfer to a full broker is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(2)
			require.Equal(t, partition.ChangeResponse{Code: partition.IneligibleReplica, Text: "the disk of broker 2 is full"},
				k.call(partition.TransferRequest{ID: id, To: 2}))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "full broker shuts down normally, and its next incarnation is not full",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(3)
			req := HeartbeatRequest{Broker: 3, Epoch: k.epoch(3), Applied: k.table.Offset(), WantStop: true, Full: true}
			k.heartbeat(req)
			k.caughtUpHeartbeat(1)
			k.caughtUpHeartbeat(2)
			require.Equal(t, ids(3), k.fenced())
			k.start(3)
			b, _ := k.table.Broker(3)
			require.False(t, b.Full)
			k.mustPropose(k.alterISR(id, 1, 2, 3))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "stopping leader hands over to a full broker if there is no other",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(2)
			k.wantStop(1)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "new topic prefers brokers with free space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			other := k.create(partition.TopicConfig{Name: "other", Replicas: 2})
			require.ElementsMatch(t, ids(2, 3), k.state(other).Replicas)
			wide := partition.ID{Topic: uuid(7)}
			k.call(CreateTopic{partition.TopicConfig{Name: "wide", Replicas: 3}, wide.Topic})
			require.ElementsMatch(t, ids(1, 2, 3), k.state(wide).Replicas)
			require.ElementsMatch(t, ids(2, 3), k.state(wide).ISR)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full broker leads at once if a reassignment removes the brokers with space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.fillDisks(2)
			k.holdProposals = true
			k.call(partition.ReassignRequest{ID: id, Replicas: ids(2, 3)})
			for len(k.pending) > 0 {
				k.apply()
				require.NotEqual(t, partition.NoBroker, k.state(id).Leader)
			}
			k.propose(k.alterISR(id, 1, 2, 3))
			for len(k.pending) > 0 {
				k.apply()
				require.NotEqual(t, partition.NoBroker, k.state(id).Leader)
			}
			k.holdProposals = false
		},
		want: state{Replicas: ids(2, 3), ISR: ids(2, 3), Leader: 3, Epoch: 1, PartitionEpoch: 3},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			id := k.create(partition.TopicConfig{Name: "rides"})
			k.caughtUpHeartbeat(1)
			k.caughtUpHeartbeat(2)
			k.caughtUpHeartbeat(3)
			tt.run(t, k, id)
			require.Equal(t, tt.want, k.state(id))
			k.checkQuiescent()
		})
	}
}
