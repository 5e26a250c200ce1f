package remote

import (
	"testing"

	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestKafkaMetadataConvertsToSamsaMetadata(t *testing.T) {
	ledBy := func(leader int32, isr ...int32) kmsg.MetadataResponseTopicPartition {
		return kmsg.MetadataResponseTopicPartition{Leader: leader, LeaderEpoch: 7, Replicas: []int32{2, 0, 1}, ISR: isr}
	}
	topic := func(name string, id byte, p kmsg.MetadataResponseTopicPartition) kmsg.MetadataResponseTopic {
		return kmsg.MetadataResponseTopic{Topic: &name, TopicID: [16]byte{id}, Partitions: []kmsg.MetadataResponseTopicPartition{p}}
	}
	secret, internal := topic("secret", 8, ledBy(0, 0)), topic("__transaction_state", 9, ledBy(0, 0))
	secret.ErrorCode, internal.IsInternal = kerr.TopicAuthorizationFailed.Code, true
	im := buildMetadataImage(&kmsg.MetadataResponse{
		ClusterID: new("c"), ControllerID: 1,
		Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "b", Port: 2}, {NodeID: 0, Host: "::1", Port: 1, Rack: new("r")}},
		Topics:  []kmsg.MetadataResponseTopic{topic("rides", 1, ledBy(2, 2, 0)), topic("Rides", 2, ledBy(1, 0)), topic("fares", 3, ledBy(-1)), secret, internal},
	}, map[string]map[string]string{"fares": {topicconfig.MinISR: "2", topicconfig.RetentionMs: "9223372036854775807", topicconfig.CleanupPolicy: "compact,delete"}}, []string{"Rides"})
	require.Equal(t, []partition.Broker{{ID: 1, Epoch: 1, Addr: "[::1]:1", Rack: "r"}, {ID: 2, Epoch: 1, Addr: "b:2"}}, im.Brokers)
	require.EqualValues(t, 1, im.Controller, "the controller is the first broker, not the one that Kafka reports")
	table, err := partition.Restore(im)
	require.NoError(t, err)
	var names []string
	for _, topic := range table.Topics() {
		names = append(names, topic.Config.Name)
	}
	require.Equal(t, []string{"Rides", "__consumer_offsets", "fares"}, names)

	rides, _ := table.Topic("Rides")
	require.Equal(t, partition.XXHash64, rides.Config.KeyHash)
	require.Equal(t, partition.State{Replicas: []partition.BrokerID{3, 1, 2}, ISR: []partition.BrokerID{1}, Epoch: 7}, *rides.Partitions[0], "the leader has just left the ISR")
	fares, _ := table.Topic("fares")
	require.Equal(t, partition.TopicConfig{
		Name: "fares", Partitions: 1, Replicas: 3, MinISR: 2, Retention: -1, RetentionBytes: -1, SegmentBytes: 1 << 30, MaxBatchBytes: 1 << 20,
		Compact: true, CompactAndDelete: true, Durability: partition.Replicated, KeyHash: partition.Murmur2,
	}.WithoutChoices(), fares.Config)
}
