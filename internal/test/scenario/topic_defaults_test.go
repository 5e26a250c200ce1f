package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// createWithRecord creates a topic, and sends it one record with a key.
func createWithRecord(ctx context.Context, t *testing.T, client *samsa.Client, cfg samsa.TopicConfig) {
	t.Helper()
	require.NoError(t, client.CreateTopic(ctx, cfg))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	sendKeyed(t, producer, cfg.Name, "key")
}

func TestNewTopicsGetMurmur2UntilOneHasXXHash(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		create := func(name string, hash samsa.KeyHash) samsa.KeyHash {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, KeyHash: hash}))
			return mustInfo(ctx, t, client, name).Config.KeyHash
		}
		require.Equal(t, samsa.Murmur2, create("first", 0))
		require.Equal(t, samsa.XXHash64, create("explicit", samsa.XXHash64))
		require.Equal(t, samsa.XXHash64, create("second", 0))
		require.Equal(t, samsa.Murmur2, create("kafka", samsa.Murmur2))
		require.Equal(t, samsa.Murmur2, create("first", 0))

		other := samsa.TopicConfig{Name: "first", KeyHash: samsa.XXHash64}
		require.ErrorIs(t, client.CreateTopic(ctx, other), samsa.ErrTopicExists)
		require.ErrorIs(t, client.AlterTopic(ctx, other), samsa.ErrInvalidTopic)
		require.NoError(t, client.AlterTopic(ctx, mustInfo(ctx, t, client, "second").Config))

		for source, want := range map[string]samsa.KeyHash{"first": samsa.Murmur2, "second": samsa.XXHash64} {
			cfg := topics.Wait.Settings(topics.WaitTopic("mail", source))
			require.NoError(t, unexported.Router(client).TopicAdmin().EnsureSupporting(ctx, topics.Wait, cfg, source))
			require.Equal(t, want, mustInfo(ctx, t, client, cfg.Name).Config.KeyHash, source)
		}
	})
}

func TestEnsureTopicRaisesLimitsAndLowersNone(t *testing.T) {
	type config = samsa.TopicConfig
	const hour = time.Hour
	low := config{MinISR: 1, Retention: hour, RetentionBytes: 1 << 30, MaxBatchBytes: 1000, SegmentAge: hour, MaxCompactionLag: hour}
	high := config{MinISR: 2, Retention: -1, RetentionBytes: 2 << 30, MaxBatchBytes: 2000, SegmentAge: 2 * hour, MaxCompactionLag: -1}
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		for name, tt := range map[string]struct{ stored, given, want config }{
			"higher":             {low, high, high},
			"lower":              {high, low, high},
			"other-settings":     {config{}, config{Partitions: 2, LogAppendTime: true}, config{Partitions: 1}},
			"impossible-min-isr": {config{Replicas: 1}, config{MinISR: 2, Retention: -1}, config{MinISR: 1, Retention: -1}},
			"late-compact":       {config{RetentionBytes: 256 << 20}, config{Compact: true}, config{Retention: -1, RetentionBytes: -1}},
			"chosen-retention":   {config{Retention: hour}, config{Compact: true}, config{Retention: hour}},
			"compact-and-delete": {config{}, config{Compact: true, CompactAndDelete: true}, config{Retention: 7 * 24 * hour}},
		} {
			tt.stored.Name = name
			tt.given.Name = name
			createWithRecord(ctx, t, c.Client(), tt.stored)
			require.NoError(t, c.Client().EnsureTopic(ctx, tt.given), name)
			got := mustInfo(ctx, t, c.Client(), name).Config
			require.NoError(t, got.Mismatch(tt.want), name)
			require.False(t, got.Compact || got.LogAppendTime, name)
		}
	})
}

func TestAddPartitionsRefusesCompactedTopicWithRecords(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		for _, cfg := range []samsa.TopicConfig{{Name: "compact", Compact: true}, {Name: "both", CompactAndDelete: true}} {
			require.NoError(t, client.CreateTopic(ctx, cfg))
			require.NoError(t, client.AddPartitions(ctx, cfg.Name, 2))
			createWithRecord(ctx, t, client, cfg)
			require.NoError(t, client.AddPartitions(ctx, cfg.Name, 2), "a repeated call")
			err := client.AddPartitions(ctx, cfg.Name, 3)
			require.ErrorIs(t, err, samsa.ErrInvalidTopic)
			require.ErrorContains(t, err, "copy the records to a new topic")
			require.Len(t, mustInfo(ctx, t, client, cfg.Name).Partitions, 2)
		}

		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topics.StateOwnerTopic("totals")}))
		for _, name := range []string{"totals", topics.WaitTopic("mail", "orders")} {
			createWithRecord(ctx, t, client, samsa.TopicConfig{Name: name, Compact: true})
			require.NoError(t, client.AddPartitions(ctx, name, 2))
		}
	})
}
