package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// wantStop sends a heartbeat that requests a controlled shutdown.
func (k *cluster) wantStop(id partition.BrokerID) any {
	return k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.epoch(id), Applied: k.table.Offset(), WantStop: true})
}

// Each case starts from three active brokers that have applied all metadata, and a partition with
// three replicas, led by broker 1.
func TestControlledShutdown(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State
	}{{
		name: "shutdown is granted only after all brokers have applied the handoff",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Nil(t, k.wantStop(1))
			token := k.token
			moved := k.offset
			require.Equal(t, ids(), append(ids(), k.fenced()...))
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.epoch(2), Applied: moved})
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.epoch(3), Applied: moved - 1})
			require.NotContains(t, k.replies, token)
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.epoch(3), Applied: moved})
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.offset}, k.replies[token])
			require.Equal(t, ids(1), k.fenced())
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "partition without another possible leader does not block the shutdown",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.kill(2, 3)
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.offset + 2}, k.wantStop(1))
		},
		want: state{Replicas: ids(1, 2, 3), ELR: ids(1, 3), Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "stopping broker keeps leading until another replica catches up",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1))
			require.Nil(t, k.wantStop(1))
			require.Equal(t, partition.BrokerID(1), k.state(id).Leader)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.propose(k.alterISR(id, 1, 2)))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(1), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "all brokers must also apply a handoff that happens during the wait",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1))
			require.Nil(t, k.wantStop(1))
			token, before := k.token, k.offset
			k.propose(k.alterISR(id, 1, 2))
			for _, other := range ids(2, 3) {
				k.heartbeat(HeartbeatRequest{Broker: other, Epoch: k.epoch(other), Applied: before})
			}
			require.NotContains(t, k.replies, token)
			k.caughtUpHeartbeat(2)
			k.caughtUpHeartbeat(3)
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(1), Leader: 2, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "unrelated changes do not extend the wait",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Nil(t, k.wantStop(1))
			token, moved := k.token, k.offset
			k.heartbeat(HeartbeatRequest{Broker: 2, Epoch: k.epoch(2), Applied: moved})
			k.mustPropose(k.alterISR(id, 2))
			require.NotContains(t, k.replies, token)
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.epoch(3), Applied: moved})
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2), ELR: ids(3), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "stopping broker joins no ISR",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.wantStop(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.propose(k.alterISR(id, 1, 2, 3)))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "heartbeat from before the shutdown request does not unfence the broker",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.wantStop(3)
			k.caughtUpHeartbeat(1)
			k.caughtUpHeartbeat(2)
			require.Equal(t, ids(3), k.fenced())
			require.Equal(t, HeartbeatResponse{Fenced: true, Offset: k.offset}, k.caughtUpHeartbeat(3))
			require.Equal(t, ids(3), k.fenced())
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "new controller waits for all brokers again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.wantStop(1)
			k.step(Resign{})
			k.step(Lead{})
			require.Nil(t, k.wantStop(1))
			token := k.token
			k.caughtUpHeartbeat(2)
			require.NotContains(t, k.replies, token)
			k.caughtUpHeartbeat(3)
			require.Contains(t, k.replies, token)
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "next incarnation is not stopping",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.wantStop(1)
			k.caughtUpHeartbeat(2)
			k.caughtUpHeartbeat(3)
			k.start(1)
			b, _ := k.table.Broker(1)
			require.False(t, b.Stopping)
			k.mustPropose(k.alterISR(id, 1, 2, 3))
		},
		want: state{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "all brokers can stop together, although the last has no successor",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			for _, b := range ids(1, 2, 3) {
				k.wantStop(b)
			}
			require.Equal(t, ids(1, 2, 3), k.fenced())
		},
		want: state{Replicas: ids(1, 2, 3), ELR: ids(2, 3), Epoch: 3, PartitionEpoch: 3},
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
