package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// A copyTarget is a cluster that tests copy to.
type copyTarget struct {
	addrs     []string
	transport func() transport.Transport
}

func startSamsaTarget(t *testing.T) copyTarget {
	network := transport.NewNetwork()
	openSamsaBroker(t, samsa.Config{Addr: "target", Transport: network})
	return copyTarget{[]string{"target"}, func() transport.Transport { return network }}
}

func startFakeKafkaTarget(t *testing.T) copyTarget {
	_, target := startFakeKafkaInBubble(t)
	return target
}

// startFakeKafkaInBubble starts a kfake broker without sockets, for a synctest bubble.
func startFakeKafkaInBubble(t *testing.T) (*kfake.Cluster, copyTarget) {
	network := new(kfake.VirtualNetwork)
	c, addrs := startFakeKafka(t, kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen))
	return c, copyTarget{addrs, func() transport.Transport {
		return &Kafka{AcceptWeaker: true, Options: []kgo.Opt{kgo.Dialer(network.DialContext)}}
	}}
}

func (c copyTarget) dial(t *testing.T) *samsa.Client { return dialTransport(t, c.addrs, c.transport()) }

func dialTransport(t *testing.T, addrs []string, tr transport.Transport) *samsa.Client {
	client, err := samsa.Dial(testContext(t), samsa.DialConfig{Addrs: addrs, Transport: tr})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

func openSamsaBroker(t *testing.T, cfg samsa.Config) *samsa.Broker {
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	return broker
}

// sendEach writes each record to its Partition, in a batch of its own.
func sendEach(t *testing.T, client *samsa.Client, recs ...samsa.Record) {
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	for _, rec := range recs {
		_, err := producer.Send(t.Context(), rec)
		require.NoError(t, err)
	}
	require.NoError(t, producer.Close())
}

// pollUntilTrue polls until done returns true.
func pollUntilTrue(t *testing.T, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "timed out")
	}
}

func positionAt(topic string, p samsa.PartitionID, offset samsa.Offset) samsa.Position {
	return samsa.Position{Topic: topic, Partition: p, Offset: offset, Epoch: -1}
}

func storedKey(t *testing.T, client *samsa.Client, topic string, p samsa.PartitionID) samsa.StoredPartition {
	found, err := unexported.Router(client).Find(t.Context(), topic)
	require.NoError(t, err)
	return samsa.StoredPartition{Topic: topic, TopicID: found.ID.String(), Partition: p}
}

// formatRecord formats everything that Copy preserves. It distinguishes nil from empty.
func formatRecord(rec samsa.Record) string {
	return fmt.Sprintf("%s/%d at %d: %#v, %d bytes, tombstone %t, %#v",
		rec.Topic, rec.Partition, rec.Time.UnixMilli(), rec.Key, len(rec.Value), rec.Value == nil, rec.Headers)
}

// formatPartitionFrom returns the records that a consumer at the given offset would receive.
func formatPartitionFrom(t *testing.T, client *samsa.Client, topic string, p samsa.PartitionID, from samsa.Offset) (recs []string) {
	part := client.Topic(topic).Partition(p)
	info, err := part.Info(t.Context())
	require.NoError(t, err)
	for rec, err := range part.Range(t.Context(), max(from, info.Start), -1) {
		require.NoError(t, err)
		recs = append(recs, formatRecord(rec))
	}
	return recs
}

func formatTopic(t *testing.T, client *samsa.Client, topic string) (recs []string) {
	for _, p := range unexported.KnownPartitions(client, topic) {
		recs = append(recs, formatPartitionFrom(t, client, topic, p.ID(), 0)...)
	}
	return recs
}

// unreadRecords returns the records at or after a group's committed offsets.
func unreadRecords(t *testing.T, client *samsa.Client, topic, group string) (recs []string) {
	info, err := client.Group(group).Info(t.Context())
	require.NoError(t, err)
	committed := make(map[samsa.TopicPartition]samsa.Offset)
	for _, p := range info.Partitions {
		committed[p.TopicPartition] = p.Committed
	}
	for _, p := range unexported.KnownPartitions(client, topic) {
		recs = append(recs, formatPartitionFrom(t, client, topic, p.ID(), committed[samsa.TopicPartition{Topic: topic, Partition: p.ID()}])...)
	}
	return recs
}

func deadLettersOf(t *testing.T, client *samsa.Client, group string) (all []handle.Letter) {
	for letter, err := range handle.Letters(t.Context(), client, group) {
		if !errors.Is(err, samsa.ErrUnknownTopic) {
			require.NoError(t, err)
			all = append(all, letter)
		}
	}
	return all
}

// memoryOffsets is a [samsa.ExternalOffsets] for one group.
type memoryOffsets struct{ rows sync.Map }

func (s *memoryOffsets) set(p samsa.StoredPartition, offset samsa.Offset) { s.rows.Store(p, offset) }

func (s *memoryOffsets) get(p samsa.StoredPartition) samsa.Offset {
	if offset, ok := s.rows.Load(p); ok {
		return offset.(samsa.Offset)
	}
	return -1
}

func (s *memoryOffsets) Next(_ context.Context, _ string, ps []samsa.StoredPartition) (all []samsa.Offset, _ error) {
	for _, p := range ps {
		all = append(all, s.get(p))
	}
	return all, nil
}

func (s *memoryOffsets) Begin(_ context.Context, _ string, p samsa.StoredPartition, first samsa.Offset) (samsa.Offset, error) {
	offset, _ := s.rows.LoadOrStore(p, first)
	return offset.(samsa.Offset), nil
}
