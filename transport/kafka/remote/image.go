package remote

import (
	"cmp"
	"context"
	"crypto/sha256"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupsTopic stands for the topic in which Kafka keeps its groups. Samsa's clients look there for
// the coordinator of a group. The link finds it by itself, so one partition at any broker will do.
var groupsTopic = partition.UUID{15: 1}

// The names of Kafka's configurations.
const (
	cleanupPolicy = "cleanup.policy"
	retentionTime = "retention.ms"
	retentionSize = "retention.bytes"
	segmentSize   = "segment.bytes"
	batchSize     = "max.message.bytes"
	minISR        = "min.insync.replicas"
	timestampType = "message.timestamp.type"

	segmentAge         = "segment.ms"
	minCompactionLag   = "min.compaction.lag.ms"
	maxCompactionLag   = "max.compaction.lag.ms"
	tombstoneRetention = "delete.retention.ms"
)

// A broker has the id 0 or more in Kafka, and 1 or more in Samsa.
func brokerID(node int32) partition.BrokerID { return partition.BrokerID(node + 1) }

func brokerIDs(nodes []int32) []partition.BrokerID {
	ids := make([]partition.BrokerID, len(nodes))
	for i, n := range nodes {
		ids[i] = brokerID(n)
	}
	return ids
}

// imageOf returns Kafka's metadata as those of a cluster of Samsa.
func imageOf(meta *kmsg.MetadataResponse, configs map[string]map[string]string, xxhash64 []string) partition.Image {
	im := partition.Image{Cluster: partition.UUID{1}}
	if meta.ClusterID != nil {
		sum := sha256.Sum256([]byte(*meta.ClusterID))
		copy(im.Cluster[:], sum[:])
	}
	for _, b := range meta.Brokers {
		im.Brokers = append(im.Brokers, partition.Broker{
			ID: brokerID(b.NodeID), Epoch: 1, Addr: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), Rack: or(b.Rack),
		})
	}
	slices.SortFunc(im.Brokers, func(a, b partition.Broker) int { return cmp.Compare(a.ID, b.ID) })
	if len(im.Brokers) == 0 {
		return im
	}
	// Kafka names another broker as controller in each answer. Any of them passes requests on.
	first := im.Brokers[0].ID
	im.Controller = first
	alone := partition.State{Replicas: []partition.BrokerID{first}, ISR: []partition.BrokerID{first}, Leader: first}
	im.Topics = append(im.Topics, partition.Topic{
		ID: groupsTopic, Partitions: []*partition.State{&alone},
		Config: partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1}.WithDefaults(1, false),
	})
	for _, t := range meta.Topics {
		if topic, ok := topicOf(t, configs[or(t.Topic)], xxhash64); ok {
			im.Topics = append(im.Topics, topic)
		}
	}
	slices.SortFunc(im.Topics, func(a, b partition.Topic) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	seen := make(map[string]bool) // Samsa has no two names that differ by case alone
	im.Topics = slices.DeleteFunc(im.Topics, func(t partition.Topic) bool {
		name := strings.ToLower(t.Config.Name)
		defer func() { seen[name] = true }()
		return seen[name]
	})
	return im
}

func topicOf(t kmsg.MetadataResponseTopic, config map[string]string, xxhash64 []string) (partition.Topic, bool) {
	if t.ErrorCode != 0 || t.IsInternal || len(t.Partitions) == 0 {
		return partition.Topic{}, false
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	topic := partition.Topic{ID: t.TopicID, Partitions: make([]*partition.State, len(t.Partitions))}
	for i, p := range t.Partitions {
		s := &partition.State{Replicas: brokerIDs(p.Replicas), ISR: brokerIDs(p.ISR), Leader: brokerID(p.Leader), Epoch: log.Epoch(max(p.LeaderEpoch, 0))}
		slices.Sort(s.ISR)
		if !slices.Contains(s.ISR, s.Leader) {
			s.Leader = partition.NoBroker // it is just changing
		}
		if int(p.Partition) != i || s.Validate() != nil {
			return partition.Topic{}, false
		}
		topic.Partitions[i] = s
	}
	topic.Config = configOf(config)
	topic.Config.Name, topic.Config.Partitions, topic.Config.Replicas = or(t.Topic), len(t.Partitions), len(t.Partitions[0].Replicas)
	if topic.Config.Replicas >= 3 && topic.Config.MinISR >= 2 {
		topic.Config.Durability = partition.Replicated
	}
	if slices.Contains(xxhash64, topic.Config.Name) {
		topic.Config.KeyHash = partition.XXHash64
	}
	return topic, true
}

// configOf translates what Kafka says of a topic. What Kafka does not say has Kafka's default.
func configOf(kafka map[string]string) partition.TopicConfig {
	number := func(name string, otherwise int64) int64 {
		if n, err := strconv.ParseInt(kafka[name], 10, 64); err == nil {
			return n
		}
		return otherwise
	}
	c := partition.TopicConfig{
		MinISR:         int(number(minISR, 1)),
		Retention:      -1,
		RetentionBytes: number(retentionSize, -1),
		SegmentBytes:   number(segmentSize, 1<<30),
		MaxBatchBytes:  int(number(batchSize, 1<<20)),
		Compact:        strings.Contains(kafka[cleanupPolicy], "compact"),
		Durability:     partition.Unsynced,
		KeyHash:        partition.Murmur2,
	}
	if ms := number(retentionTime, (7 * 24 * time.Hour).Milliseconds()); ms >= 0 && ms <= math.MaxInt64/int64(time.Millisecond) {
		c.Retention = time.Duration(ms) * time.Millisecond
	}
	readLifecycle(&c, kafka)
	return c
}

// configs returns the configurations of all topics, by name. If this client may not read that of
// a topic, the topic is missing.
func (v *view) configs(ctx context.Context, meta *kmsg.MetadataResponse) (map[string]map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range meta.Topics {
		if t.ErrorCode != 0 || t.IsInternal {
			continue
		}
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, or(t.Topic)
		r.ConfigNames = []string{
			cleanupPolicy, retentionTime, retentionSize, segmentSize, batchSize, minISR, timestampType,
			segmentAge, minCompactionLag, maxCompactionLag, tombstoneRetention,
		}
		req.Resources = append(req.Resources, r)
	}
	all := make(map[string]map[string]string)
	if len(req.Resources) == 0 {
		return all, nil
	}
	resp, err := req.RequestWith(ctx, v.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if r.ErrorCode == 0 {
			all[r.ResourceName] = values(r)
		}
	}
	return all, nil
}

func values(r kmsg.DescribeConfigsResponseResource) map[string]string {
	of := make(map[string]string)
	for _, c := range r.Configs {
		if c.Value != nil {
			of[c.Name] = *c.Value
		}
	}
	return of
}

// same reports whether two images of one offset say the same.
func same(a, b *partition.Image) bool {
	var x, y wire.Writer
	a.Encode(&x)
	b.Encode(&y)
	return string(x.Bytes()) == string(y.Bytes())
}

// or returns the text, or an empty one for nil.
func or(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
