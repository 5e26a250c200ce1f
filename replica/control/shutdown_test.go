package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// requestControlledShutdown sends a heartbeat that requests a controlled shutdown.
func (k *cluster) requestControlledShutdown(id partition.BrokerID) any {
	return k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), WantStop: true})
}

// Each case starts from three active brokers that have applied all metadata, and a partition with
// three replicas, led by broker 1.
func TestControlledShutdownWaitsForLeadershipHandoff(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State
	}{{
		name: "shutdown is granted only after all brokers have applied the handoff",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Nil(t, k.requestControlledShutdown(1))
			token := k.lastRequestID
			moved := k.metadataOffset
			require.Equal(t, brokerIDs(), append(brokerIDs(), k.fencedBrokers()...))
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.brokerEpoch(2), Applied: moved})
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: moved - 1})
			require.NotContains(t, k.replies, token)
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: moved})
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.metadataOffset}, k.replies[token])
			require.Equal(t, brokerIDs(1), k.fencedBrokers())
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "partition without another possible leader does not block the shutdown",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(2, 3)
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.metadataOffset + 2}, k.requestControlledShutdown(1))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ELR: brokerIDs(1, 3), Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "stopping broker keeps leading until another replica catches up",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			require.Nil(t, k.requestControlledShutdown(1))
			require.Equal(t, partition.BrokerID(1), k.partitionState(id).Leader)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2)))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "all brokers must also apply a handoff that happens during the wait",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1))
			require.Nil(t, k.requestControlledShutdown(1))
			token, before := k.lastRequestID, k.metadataOffset
			k.sendAlterISR(k.newAlterISRRequest(id, 1, 2))
			for _, other := range brokerIDs(2, 3) {
				k.heartbeat(HeartbeatRequest{Broker: other, Epoch: k.brokerEpoch(other), Applied: before})
			}
			require.NotContains(t, k.replies, token)
			k.sendCaughtUpHeartbeat(2)
			k.sendCaughtUpHeartbeat(3)
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(1), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "unrelated changes do not extend the wait",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Nil(t, k.requestControlledShutdown(1))
			token, moved := k.lastRequestID, k.metadataOffset
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.brokerEpoch(2), Applied: moved})
			k.mustAlterISR(k.newAlterISRRequest(id, 2))
			require.NotContains(t, k.replies, token)
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: moved})
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2), ELR: brokerIDs(3), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "stopping broker joins no ISR",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.requestControlledShutdown(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3)))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "heartbeat from before the shutdown request does not unfence the broker",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.requestControlledShutdown(3)
			k.sendCaughtUpHeartbeat(1)
			k.sendCaughtUpHeartbeat(2)
			require.Equal(t, brokerIDs(3), k.fencedBrokers())
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.metadataOffset}, k.sendCaughtUpHeartbeat(3))
			require.Equal(t, brokerIDs(3), k.fencedBrokers())
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "new controller waits for all brokers again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.requestControlledShutdown(1)
			k.stepController(Resign{})
			k.stepController(Lead{})
			require.Nil(t, k.requestControlledShutdown(1))
			token := k.lastRequestID
			k.sendCaughtUpHeartbeat(2)
			require.NotContains(t, k.replies, token)
			k.sendCaughtUpHeartbeat(3)
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "next incarnation is not stopping",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.requestControlledShutdown(1)
			k.sendCaughtUpHeartbeat(2)
			k.sendCaughtUpHeartbeat(3)
			k.startBroker(1)
			b, _ := k.table.Broker(1)
			require.False(t, b.Stopping)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "all brokers can stop together, although the last has no successor",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			for _, b := range brokerIDs(1, 2, 3) {
				k.requestControlledShutdown(b)
			}
			require.Equal(t, brokerIDs(1, 2, 3), k.fencedBrokers())
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ELR: brokerIDs(2, 3), Epoch: 3, PartitionEpoch: 3},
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
