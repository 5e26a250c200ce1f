package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// reportDiskStatus sends the heartbeat of a broker that has applied all metadata, reporting whether
// its disk is full.
func (k *cluster) reportDiskStatus(id partition.BrokerID, full bool) any {
	return k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Full: full})
}

func (k *cluster) fillDisks(ids ...partition.BrokerID) {
	for _, id := range ids {
		got := k.reportDiskStatus(id, true)
		require.False(k.t, got.(HeartbeatResponse).Fenced)
	}
}

// Each case starts from three active brokers and a partition with three replicas and MinISR 2, led
// by broker 1.
func TestBrokerWithFullDiskGivesUpLeadershipAndLeavesISR(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State
	}{{
		name: "full leader leaves the ISR, and events report it",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			require.Contains(t, k.events, Event{Kind: DiskFull, Broker: 1, Epoch: k.brokerEpoch(1)})
			require.Contains(t, k.events, Event{Kind: LeaderChanged, Broker: 2, Partition: id})
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full follower leaves the ISR without a leader change",
		run:  func(t *testing.T, k *cluster, id partition.ID) { k.fillDisks(3) },
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "full leader stays in the ISR as a follower if MinISR needs it",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(1)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "full broker leaves the ISR once another replica has joined",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(1)
			k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 4},
	}, {
		name: "full leader keeps leading if no other replica is in sync",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			k.fillDisks(1)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1), ELR: brokerIDs(2, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "partition is stable once all brokers are full",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.holdProposals = true
			for _, b := range brokerIDs(1, 2, 3) {
				k.reportDiskStatus(b, true)
			}
			k.commitProposal() // only broker 1; the other heartbeats arrived while this entry was in flight
			k.holdProposals = false
			k.commitProposal()
			entries := k.committedEntryCount
			k.stepController(Tick{})
			require.Equal(t, entries, k.committedEntryCount)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "last broker to fill up keeps leading",
		run:  func(t *testing.T, k *cluster, id partition.ID) { k.fillDisks(1, 2, 3) },
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 3, Epoch: 2, PartitionEpoch: 2},
	}, {
		name: "full broker joins no ISR until it has space again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3)))
			k.reportDiskStatus(1, false)
			require.Equal(t, Event{Kind: DiskSpaceAvailable, Broker: 1, Epoch: k.brokerEpoch(1)}, k.events[len(k.events)-1])
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "full broker joins an ISR that depends on another full broker",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(3, 2)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "repeated disk report writes no entry",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			entries := k.committedEntryCount
			k.fillDisks(1, 1)
			require.Equal(t, entries, k.committedEntryCount)
			k.reportDiskStatus(1, false)
			require.Equal(t, entries+1, k.committedEntryCount)
			k.reportDiskStatus(1, false)
			require.Equal(t, entries+1, k.committedEntryCount)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full broker is elected if no other replica is in sync",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(2)
			k.killBrokers(1)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "ELR election prefers a broker with free space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3, 2, 1)
			require.Equal(t, brokerIDs(1, 2), k.partitionState(id).ELR)
			k.holdProposals = true
			k.register(RegisterRequest{Broker: testBroker(4, 1)}) // both brokers return while this entry is in flight
			k.reportDiskStatus(1, true)
			k.reportDiskStatus(2, false)
			k.commitProposal()
			k.holdProposals = false
			k.commitProposal()
			k.reportLogEnd(id, LogEnd{}, 1, 2)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(1), Leader: 2, Epoch: 2, PartitionEpoch: 4},
	}, {
		name: "full leader hands over to the first replica that catches up",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			k.fillDisks(1)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2)))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "leadership transfer to a full broker is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(2)
			require.Equal(t, partition.ChangeResponse{Code: partition.IneligibleReplica, Text: "the disk of broker 2 is full"},
				k.sendRequest(partition.TransferRequest{ID: id, To: 2}))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "full broker shuts down normally, and its next incarnation is not full",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(3)
			req := HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: k.table.Offset(), WantStop: true, Full: true}
			k.heartbeat(req)
			k.sendCaughtUpHeartbeat(1)
			k.sendCaughtUpHeartbeat(2)
			require.Equal(t, brokerIDs(3), k.fencedBrokers())
			k.startBroker(3)
			b, _ := k.table.Broker(3)
			require.False(t, b.Full)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "stopping leader hands over to a full broker if there is no other",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(2)
			k.requestControlledShutdown(1)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "new topic prefers brokers with free space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.fillDisks(1)
			other := k.createTopic(partition.TopicConfig{Name: "other", Replicas: 2})
			require.ElementsMatch(t, brokerIDs(2, 3), k.partitionState(other).Replicas)
			wide := partition.ID{Topic: uuid(7)}
			k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "wide", Replicas: 3}, Topic: wide.Topic})
			require.ElementsMatch(t, brokerIDs(1, 2, 3), k.partitionState(wide).Replicas)
			require.ElementsMatch(t, brokerIDs(2, 3), k.partitionState(wide).ISR)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "full broker leads at once if a reassignment removes the brokers with space",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.fillDisks(2)
			k.holdProposals = true
			k.sendRequest(partition.ReassignRequest{ID: id, Replicas: brokerIDs(2, 3)})
			for len(k.proposedRecords) > 0 {
				k.commitProposal()
				require.NotEqual(t, partition.NoBroker, k.partitionState(id).Leader)
			}
			k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
			for len(k.proposedRecords) > 0 {
				k.commitProposal()
				require.NotEqual(t, partition.NoBroker, k.partitionState(id).Leader)
			}
			k.holdProposals = false
		},
		want: state{Replicas: brokerIDs(2, 3), ISR: brokerIDs(2, 3), Leader: 3, Epoch: 1, PartitionEpoch: 3},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides"})
			k.sendCaughtUpHeartbeat(1)
			k.sendCaughtUpHeartbeat(2)
			k.sendCaughtUpHeartbeat(3)
			tt.run(t, k, id)
			require.Equal(t, tt.want, k.partitionState(id))
			k.checkIdleInvariants()
		})
	}
}
