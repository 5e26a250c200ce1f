package control

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// discardReplica requests the rebuild of a broker's replica that last led or followed in the
// current epoch.
func (k *cluster) discardReplica(id partition.ID, b partition.BrokerID) partition.Code {
	return k.sendDiscardRequest(replica.Discard{From: b, BrokerEpoch: k.brokerEpoch(b), ID: id, Epoch: k.partitionState(id).Epoch})
}

func (k *cluster) sendDiscardRequest(m replica.Discard) partition.Code {
	resp, ok := k.sendRequest(m).(replica.DiscardAnswer)
	require.True(k.t, ok)
	return resp.Code
}

// Each case starts from three active brokers and a partition with three replicas and MinISR 2, led
// by broker 1.
func TestDiscardedReplicaLeavesISROnlyIfAnotherCanLead(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID) partition.Code
		code partition.Code
		want state // the final state, without Replicas
	}{{
		name: "a follower leaves the ISR in a new epoch of the same leader",
		run:  func(_ *testing.T, k *cluster, id partition.ID) partition.Code { return k.discardReplica(id, 3) },
		want: state{ISR: brokerIDs(1, 2), Leader: 1, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "a leader leaves the ISR and hands over leadership",
		run:  func(_ *testing.T, k *cluster, id partition.ID) partition.Code { return k.discardReplica(id, 1) },
		want: state{ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "an active ELR member takes over from the only ISR member",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			return k.discardReplica(id, 1)
		},
		want: state{ISR: brokerIDs(2), ELR: brokerIDs(3), LastKnownELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "an ELR member takes over even if its disk is full",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			k.fillDisks(2, 3)
			return k.discardReplica(id, 1)
		},
		want: state{ISR: brokerIDs(2), ELR: brokerIDs(3), LastKnownELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "the only active replica stays in the ISR",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.killBrokers(2, 3)
			return k.discardReplica(id, 1)
		},
		code: partition.NotEnoughReplicas,
		want: state{ISR: brokerIDs(1), ELR: brokerIDs(3), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "the last ISR member leaves once another replica has joined",
		run: func(t *testing.T, k *cluster, id partition.ID) partition.Code {
			k.killBrokers(2, 3)
			require.Equal(t, partition.NotEnoughReplicas, k.discardReplica(id, 1))
			k.startBroker(2)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			return k.discardReplica(id, 1)
		},
		want: state{ISR: brokerIDs(2), LastKnownELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 4},
	}, {
		name: "an ELR member of a leaderless partition stays in the ELR",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.killBrokers(1, 2, 3)
			k.startBroker(1) // neither in ISR nor in ELR
			return k.sendDiscardRequest(replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id, Epoch: k.partitionState(id).Epoch})
		},
		code: partition.NotEnoughReplicas,
		want: state{ELR: brokerIDs(2, 3), Epoch: 3, PartitionEpoch: 3},
	}, {
		name: "below MinISR the replica moves to LastKnownELR instead of the ELR",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			return k.discardReplica(id, 2)
		},
		want: state{ISR: brokerIDs(1), LastKnownELR: brokerIDs(2), Leader: 1, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "a replica outside ISR and ELR also starts a new epoch, because it may be about to join",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			return k.discardReplica(id, 3)
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "an ISR proposal that relies on the discarded log gets FencedEpoch",
		run: func(t *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			late := k.newAlterISRRequest(id, 1, 2, 3)
			code := k.discardReplica(id, 3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.FencedEpoch}, k.sendAlterISR(late))
			return code
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "a repeated request succeeds without another entry",
		run: func(t *testing.T, k *cluster, id partition.ID) partition.Code {
			m := replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id, Epoch: 0}
			require.Equal(t, partition.OK, k.sendDiscardRequest(m))
			entries := k.committedEntryCount
			code := k.sendDiscardRequest(m)
			require.Equal(t, entries, k.committedEntryCount)
			return code
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "a replica that had no role in this incarnation needs no new epoch",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			return k.sendDiscardRequest(replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id, Epoch: log.NoEpoch})
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "a request of an earlier incarnation is rejected",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			m := replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id}
			k.startBroker(3)
			return k.sendDiscardRequest(m)
		},
		code: partition.StaleBroker,
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "a request with a newer leader epoch gets NotController",
		run: func(_ *testing.T, k *cluster, id partition.ID) partition.Code {
			return k.sendDiscardRequest(replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id, Epoch: 7})
		},
		code: partition.NotController,
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3})
			require.Equal(t, tt.code, tt.run(t, k, id))
			tt.want.Replicas = brokerIDs(1, 2, 3)
			require.Equal(t, tt.want, k.partitionState(id))
			k.checkIdleInvariants()
		})
	}
}

func TestReplicaDiscardRequestWaitsForCommitOrControllerResignation(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3})
	k.holdProposals = true
	k.stepController(k.newRequestInput(replica.Discard{From: 3, BrokerEpoch: k.brokerEpoch(3), ID: id}))
	require.NotContains(t, k.replies, k.lastRequestID, "no response before the entry is applied")
	k.stepController(Resign{})
	require.Equal(t, replica.DiscardAnswer{Code: partition.NotController}, k.replies[k.lastRequestID])
	require.Equal(t, partition.NotController, k.sendDiscardRequest(replica.Discard{From: 3, ID: id}))

	k = newClusterWithBrokers(t, 3)
	id = k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3})
	require.Equal(t, partition.OK, k.discardReplica(id, 3))
	require.Contains(t, k.events, Event{Kind: ReplicaDiscarded, Broker: 3, Partition: id})
}
