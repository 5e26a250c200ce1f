package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestPartitionLimitOfEachBrokerApplies(t *testing.T) {
	for _, id := range []partition.BrokerID{1, 2} {
		k := newClusterWithBrokers(t, 2)
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), MaxPartitions: 1})
		resp := k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "rides", Partitions: 8}, Topic: uuid(5000)})
		require.Equal(t, partition.TooManyPartitions, resp.(partition.CreateTopicResponse).Code, id)
	}
}
