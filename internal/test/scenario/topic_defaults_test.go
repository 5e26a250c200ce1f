package scenario

import (
	"context"
	"fmt"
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

func TestNewTopicsGetMurmur2UntilOneHasXXHashByDefault(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		create := func(name string, hash samsa.KeyHash) samsa.KeyHash {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, KeyHash: hash}))
			return mustInfo(ctx, t, client, name).Config.KeyHash
		}
		require.Equal(t, samsa.Murmur2, create("first", 0))
		require.Equal(t, samsa.XXHash64, create("explicit", samsa.XXHash64))
		require.Equal(t, samsa.Murmur2, create("unrelated", 0))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "of-an-earlier-release", KeyHash: samsa.XXHash64}.WithoutChoices()))
		require.Equal(t, samsa.XXHash64, create("second", 0))
		require.Equal(t, samsa.Murmur2, create("kafka", samsa.Murmur2))
		require.Equal(t, samsa.Murmur2, create("first", 0))

		other := samsa.TopicConfig{Name: "first", KeyHash: samsa.XXHash64}
		require.ErrorIs(t, client.CreateTopic(ctx, other), samsa.ErrTopicExists)
		require.ErrorIs(t, client.AlterTopic(ctx, other), samsa.ErrInvalidTopic)
		require.NoError(t, client.AlterTopic(ctx, mustInfo(ctx, t, client, "second").Config))

		for _, source := range []string{"first", "second", "explicit"} {
			cfg := topics.Wait.Settings(topics.WaitTopic("mail", source))
			require.NoError(t, unexported.Router(client).TopicAdmin().EnsureSupporting(ctx, topics.Wait, cfg, source))
			want, got := mustInfo(ctx, t, client, source).Config, mustInfo(ctx, t, client, cfg.Name).Config
			require.Equal(t, want.KeyHash, got.KeyHash, source)
			require.Equal(t, want.Defaults.KeyHash, got.Defaults.KeyHash, source)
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
		} {
			tt.stored.Name = name
			tt.given.Name = name
			createWithRecord(ctx, t, c.Client(), tt.stored)
			require.NoError(t, c.Client().EnsureTopic(ctx, tt.given), name)
			got := mustInfo(ctx, t, c.Client(), name).Config
			require.NoError(t, got.Mismatch(tt.want), name)
			require.False(t, got.LogAppendTime, name)
		}
	})
}

func TestEnsureTopicCompactsOnlyATopicThatHasHadNoRecord(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		for flag, cfg := range map[string]samsa.TopicConfig{"-compact": {Compact: true}, "-compact-and-delete": {CompactAndDelete: true}} {
			cfg.Name = "unused" + flag
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: cfg.Name}))
			require.NoError(t, client.EnsureTopic(ctx, cfg))
			got := mustInfo(ctx, t, client, cfg.Name).Config
			require.True(t, got.Compact)
			require.Equal(t, cfg.CompactAndDelete, got.CompactAndDelete)

			cfg.Name = "used" + flag
			createWithRecord(ctx, t, client, samsa.TopicConfig{Name: cfg.Name})
			before := mustInfo(ctx, t, client, cfg.Name).Config
			err := client.EnsureTopic(ctx, cfg)
			require.ErrorIs(t, err, samsa.ErrInvalidTopic)
			require.ErrorContains(t, err, "`samsa topic alter "+cfg.Name+" "+flag+"`")
			require.Equal(t, before, mustInfo(ctx, t, client, cfg.Name).Config)
		}
	})
}

func TestConcurrentEnsureTopicCallsLeaveTheHigherLimit(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		const latency, month = 100 * time.Millisecond, 30 * 24 * time.Hour
		near, far := c.Broker(1).Client(), c.Client()
		c.Delay(0, 1, latency)
		for i := range 12 { // the second call overtakes another request of the first each time
			name := fmt.Sprint("audit-", i)
			require.NoError(t, near.CreateTopic(ctx, samsa.TopicConfig{Name: name}))
			time.Sleep(time.Second)
			slow := make(chan error, 1)
			go func() { slow <- far.EnsureTopic(ctx, samsa.TopicConfig{Name: name, Retention: month}) }()
			time.Sleep(time.Duration(i)*latency + latency/2)
			require.NoError(t, near.EnsureTopic(ctx, samsa.TopicConfig{Name: name, Retention: 2 * month}))
			require.NoError(t, <-slow)
			require.Equal(t, 2*month, mustInfo(ctx, t, near, name).Config.Retention, name)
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
