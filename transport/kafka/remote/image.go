package remote

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetsTopicID is the ID of a placeholder for the offsets topic, which Samsa clients use to
// locate a group's coordinator. Group requests ignore that address and look up the real coordinator,
// so the placeholder needs only one partition, on any broker.
var offsetsTopicID = cluster.KafkaOffsetsTopicID

// brokerID converts a Kafka node ID to a Samsa broker ID. Kafka counts from 0 and Samsa from 1.
func brokerID(node int32) partition.BrokerID { return partition.BrokerID(node + 1) }

func brokerIDs(nodes []int32) []partition.BrokerID {
	ids := make([]partition.BrokerID, len(nodes))
	for i, n := range nodes {
		ids[i] = brokerID(n)
	}
	return ids
}

// buildMetadataImage converts Kafka's metadata and topic configs to a Samsa metadata image.
func buildMetadataImage(meta *kmsg.MetadataResponse, configs map[string]map[string]string, xxhash64 []string) partition.Image {
	im := partition.Image{Cluster: partition.UUID{1}}
	if meta.ClusterID != nil {
		sum := sha256.Sum256([]byte(*meta.ClusterID))
		copy(im.Cluster[:], sum[:])
	}
	for _, b := range meta.Brokers {
		im.Brokers = append(im.Brokers, partition.Broker{
			ID: brokerID(b.NodeID), Epoch: 1, Addr: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Rack: stringOrEmpty(b.Rack),
		})
	}
	slices.SortFunc(im.Brokers, func(a, b partition.Broker) int { return cmp.Compare(a.ID, b.ID) })
	if len(im.Brokers) == 0 {
		return im
	}
	// Kafka reports a random broker as the controller in each response, and any broker forwards
	// admin requests. Always choosing the first broker keeps the image stable.
	first := im.Brokers[0].ID
	im.Controller = first
	placeholder := partition.State{Replicas: []partition.BrokerID{first}, ISR: []partition.BrokerID{first}, Leader: first}
	im.Topics = append(im.Topics, partition.Topic{
		ID: offsetsTopicID, Partitions: []*partition.State{&placeholder},
		Config: partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1}.WithDefaults(1, false),
	})
	for _, t := range meta.Topics {
		if topic, ok := convertTopic(t, configs[stringOrEmpty(t.Topic)], xxhash64); ok {
			im.Topics = append(im.Topics, topic)
		}
	}
	slices.SortFunc(im.Topics, func(a, b partition.Topic) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	seen := make(map[string]bool) // Samsa forbids topic names that differ only in case
	im.Topics = slices.DeleteFunc(im.Topics, func(t partition.Topic) bool {
		name := strings.ToLower(t.Config.Name)
		defer func() { seen[name] = true }()
		return seen[name]
	})
	return im
}

// convertTopic converts the metadata of one topic. It returns false if the topic is internal, has
// an error, or has missing or invalid partitions. If config is nil, the fields that come from Kafka's
// topic configs are zero.
func convertTopic(t kmsg.MetadataResponseTopic, config map[string]string, xxhash64 []string) (partition.Topic, bool) {
	if t.ErrorCode != 0 || t.IsInternal || len(t.Partitions) == 0 {
		return partition.Topic{}, false
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	topic := partition.Topic{ID: t.TopicID, Partitions: make([]*partition.State, len(t.Partitions))}
	for i, p := range t.Partitions {
		s := &partition.State{Replicas: brokerIDs(p.Replicas), ISR: brokerIDs(p.ISR), Leader: brokerID(p.Leader), Epoch: log.Epoch(max(p.LeaderEpoch, 0))}
		slices.Sort(s.ISR)
		if !slices.Contains(s.ISR, s.Leader) {
			s.Leader = partition.NoBroker // the leader is changing
		}
		if int(p.Partition) != i || s.Validate() != nil {
			return partition.Topic{}, false
		}
		topic.Partitions[i] = s
	}
	topic.Config = partition.TopicConfig{Durability: partition.Unsynced, KeyHash: partition.Murmur2}
	if config != nil {
		topic.Config = toSamsaTopicConfig(config)
	}
	topic.Config.Name, topic.Config.Partitions, topic.Config.Replicas = stringOrEmpty(t.Topic), len(t.Partitions), len(t.Partitions[0].Replicas)
	if topic.Config.Replicas >= 3 && topic.Config.MinISR >= 2 {
		topic.Config.Durability = partition.Replicated
	}
	if slices.Contains(xxhash64, topic.Config.Name) {
		topic.Config.KeyHash = partition.XXHash64
	}
	topic.Config = topic.Config.WithoutChoices()
	return topic, true
}

// configsAreKnown reports whether c, from a metadata image, includes Kafka's topic configs. It does
// not if the client lacks the DescribeConfigs permission.
func configsAreKnown(c partition.TopicConfig) bool { return c.MaxBatchBytes != 0 }

// equalMetadataImages reports whether two images have the same encoding, including their offsets.
func equalMetadataImages(a, b *partition.Image) bool {
	return bytes.Equal(wire.Encode(a), wire.Encode(b))
}

// stringOrEmpty returns *s, or "" if s is nil.
func stringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
