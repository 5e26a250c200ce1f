package scenario

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// sendKeyed sends a record with the given key, and returns the partition that it was written to.
func sendKeyed(t *testing.T, p *samsa.Producer, topic, key string) samsa.PartitionID {
	t.Helper()
	rec, err := p.Send(t.Context(), samsa.Record{Topic: topic, Key: []byte(key)})
	require.NoError(t, err)
	return rec.Partition
}

// Producers partition keys with the topic's key hash, also after a restart. The expected partitions
// match the Java client (murmur2) and Samsa's first release (xxhash64).
func TestProducerUsesTopicKeyHash(t *testing.T) {
	ctx := testContext(t)
	fsys := log.NewMemFS()
	var client *samsa.Client
	for range 2 {
		broker, err := samsa.Open(ctx, samsa.Config{FS: fsys, Dir: "d"})
		require.NoError(t, err)
		client = broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka", Partitions: 6, KeyHash: samsa.Murmur2}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "own", Partitions: 6}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka"}), "zero matches any hash")
		p, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for key, want := range map[string]samsa.PartitionID{"a": 4, "21": 0, "foobar": 0, "order-1": 4} {
			require.Equal(t, want, sendKeyed(t, p, "kafka", key), key)
			own, _ := samsa.ByKey.Partition([]byte(key), 6)
			require.Equal(t, own, sendKeyed(t, p, "own", key), key)
		}
		info, err := client.Topic("kafka").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.Murmur2, info.Config.KeyHash)

		err = client.CreateTopic(ctx, samsa.TopicConfig{Name: "own", KeyHash: samsa.Murmur2})
		require.ErrorIs(t, err, samsa.ErrTopicExists)
		require.ErrorContains(t, err, "KeyHash is xxhash64, not murmur2 (it cannot be changed)")
		err = client.AlterTopic(ctx, samsa.TopicConfig{Name: "own", KeyHash: samsa.Murmur2})
		require.ErrorIs(t, err, samsa.ErrInvalidTopic)
		require.ErrorContains(t, err, "KeyHash")
		require.NoError(t, broker.Close())
	}
}

// A new cluster accepts a KeyHash without waiting for the automatic upgrade of the metadata level.
func TestNewClusterAcceptsKeyHashImmediately(t *testing.T) {
	ctx := testContext(t)
	c := samsatest.Start(t, 3)
	client := c.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kafka", Partitions: 1000, Replicas: 1, KeyHash: samsa.Murmur2}))
	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	require.EqualValues(t, 326, sendKeyed(t, p, "kafka", "order-1"))
	records, err := p.SendTogether(ctx, []samsa.Record{{Topic: "kafka", Key: []byte("order-1")}, {Topic: "kafka", Key: []byte("order-1")}})
	require.NoError(t, err)
	require.EqualValues(t, 326, records[0].Partition)
}
