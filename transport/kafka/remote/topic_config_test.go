package remote

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/stretchr/testify/require"
)

func TestSegmentAndCompactionConfigsRoundTrip(t *testing.T) {
	for _, cfg := range []samsa.TopicConfig{
		{},
		{SegmentAge: 1e6, MinCompactionLag: 2e6, MaxCompactionLag: 3e6, TombstoneRetention: 4e6, CompactAndDelete: true},
		{SegmentAge: -1, MinCompactionLag: -1, MaxCompactionLag: -1, TombstoneRetention: -1},
	} {
		require.NoError(t, toSamsaTopicConfig(toKafkaTopicConfigs(cfg)).Mismatch(cfg))
	}
	require.Subset(t, toKafkaTopicConfigs(samsa.TopicConfig{SegmentAge: 1e6, MinCompactionLag: 2e6, MaxCompactionLag: 3e6, TombstoneRetention: 4e6}),
		map[string]string{"segment.ms": "1", "min.compaction.lag.ms": "2", "max.compaction.lag.ms": "3", "delete.retention.ms": "4"})
	require.NotContains(t, toKafkaTopicConfigs(samsa.TopicConfig{}), topicconfig.SegmentMs)
}

func TestOnlyTopicsThatExpireByTimestampHaveRetentionTracked(t *testing.T) {
	require.Equal(t, map[string]time.Duration{"delete": time.Second, "both": time.Second}, timestampRetentionByTopic(map[string]map[string]string{
		"delete":  {topicconfig.RetentionMs: "1000", topicconfig.CleanupPolicy: "delete"},
		"both":    {topicconfig.RetentionMs: "1000", topicconfig.CleanupPolicy: "compact,delete"},
		"compact": {topicconfig.RetentionMs: "1000", topicconfig.CleanupPolicy: "compact"},
		"stamped": {topicconfig.RetentionMs: "1000", topicconfig.TimestampType: "LogAppendTime"},
		"forever": {topicconfig.RetentionMs: "-1"},
		"unknown": {},
	}))
}

// testRetentionAndCompactionSettings checks that retention and compaction settings can be set and
// altered, and that records older than the retention are rejected. It is part of runClientSuite.
func testRetentionAndCompactionSettings(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	cfg := samsa.TopicConfig{Name: "windows", Retention: time.Hour, CompactAndDelete: true, TombstoneRetention: time.Minute + 1}
	for range 2 {
		require.NoError(t, client.CreateTopic(ctx, cfg))
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	send := func(at time.Time) error {
		_, err := producer.Send(ctx, samsa.Record{Topic: cfg.Name, Key: []byte("key"), Value: []byte("value"), Time: at})
		return err
	}
	old := time.Now().Add(-2 * time.Hour)
	require.NoError(t, send(time.Now()))
	require.ErrorIs(t, send(old), samsa.ErrInvalidTimestamp)
	require.NoError(t, send(time.UnixMilli(-1)), "no timestamp")

	require.ErrorIs(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: cfg.Name, SegmentAge: -2}), samsa.ErrInvalidTopic)
	change := samsa.TopicConfig{Name: cfg.Name, Retention: 3 * time.Hour, SegmentAge: time.Hour, TombstoneRetention: -1}
	require.NoError(t, client.AlterTopic(ctx, change))
	info, err := client.Topic(cfg.Name).Info(ctx)
	require.NoError(t, err)
	require.NoError(t, info.Config.Mismatch(change))
	require.True(t, info.Config.CompactAndDelete)
	require.NoError(t, send(old))
}
