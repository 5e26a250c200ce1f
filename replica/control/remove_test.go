package control

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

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
