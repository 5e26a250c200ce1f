package remote

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopicSurvivesResponsesOfLaggingBrokers(t *testing.T) {
	inVirtualTime(t, 3, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		// The broker that is asked for the new topic's configs has not heard of it yet.
		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "new", Err: kerr.UnknownTopicOrPartition, Count: 2})
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "new", Compact: true}))
		requireTopic := func() {
			require.Contains(t, unexported.KnownTopics(client), "new") // refreshes the metadata
			topic, _ := unexported.Router(client).View.Topic("new")
			require.True(t, topic.Config.Compact)
		}
		topic, _ := unexported.Router(client).View.Topic("new")
		require.True(t, topic.Config.Compact)
		for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.DescribeConfigs} {
			lag := kafka.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Nodes: []int32{0, 1}, Err: kerr.UnknownTopicOrPartition, Count: -1})
			for lag.Hits() < 6 {
				requireTopic()
			}
			lag.Remove()
		}
		require.NoError(t, kafka.DeleteTopic("new"))
		require.NotContains(t, unexported.KnownTopics(client), "new")
	})
}

func TestUnreadableConfigsAreReportedAsZero(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		denial := kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		client := kafka.dial()
		cfg := samsa.TopicConfig{Name: "fares", Partitions: 2, Compact: true, Retention: time.Hour, MaxBatchBytes: 4 << 20}
		require.NoError(t, client.CreateTopic(ctx, cfg))
		require.NoError(t, client.CreateTopic(ctx, cfg))
		require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "fares", Partitions: 3}), samsa.ErrTopicExists)
		info, err := client.Topic("fares").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.TopicConfig{Name: "fares", Partitions: 2, Replicas: 1, Durability: samsa.Unsynced, KeyHash: samsa.Murmur2}.WithoutChoices(), info.Config)
		sendValues(ctx, t, client, "fares", strings.Repeat("a", 1<<20)) // exceeds Kafka's default limit, but not the topic's

		cfg.Retention = 7 * 24 * time.Hour // Kafka's default, which the topic must not be assumed to have
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "fares", Retention: cfg.Retention}))
		denial.Remove()
		require.NoError(t, client.CreateTopic(ctx, cfg), "the change is applied, and the other settings are kept")
	})
}

func TestTimestampSettingsRoundTrip(t *testing.T) {
	for _, want := range []partition.TopicConfig{
		{}, {LogAppendTime: true}, {MaxTimestampAge: time.Hour, MaxTimestampAhead: time.Minute}, {MaxTimestampAge: -1, MaxTimestampAhead: -1}, {MaxTimestampAhead: time.Hour},
	} {
		require.NoError(t, toSamsaTopicConfig(toKafkaTopicConfigs(want)).Mismatch(want))
	}
}

// testTimestampSettings checks that Kafka enforces a topic's timestamp settings.
func testTimestampSettings(ctx context.Context, t *testing.T, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "times", MaxTimestampAge: time.Hour, MaxTimestampAhead: 10 * time.Hour}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	send := func(ahead time.Duration) (samsa.Record, error) {
		return producer.Send(ctx, samsa.Record{Topic: "times", Time: time.Now().Add(ahead)})
	}
	_, err = send(-2 * time.Hour)
	require.ErrorIs(t, err, samsa.ErrInvalidTimestamp)
	_, err = send(5 * time.Hour)
	require.NoError(t, err)

	require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "times", LogAppendTime: true}))
	sent, err := send(-2 * time.Hour)
	for ; err != nil && ctx.Err() == nil; sent, err = send(-2 * time.Hour) { // the log applies the change after the metadata does
		require.ErrorIs(t, err, samsa.ErrInvalidTimestamp)
	}
	for rec, err := range client.Topic("times").Partition(0).Range(ctx, sent.Offset, -1) {
		require.NoError(t, err)
		require.WithinDuration(t, time.Now(), rec.Time, time.Hour)
		require.Equal(t, rec.Time, sent.Time)
	}
}

func TestReplaceTopicConfigLowersAndResetsSettings(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		testReplaceTopicConfig(ctx, t, kafka.dial())
	})
}

// testReplaceTopicConfig sends the request with which a Kafka listener changes a topic.
func testReplaceTopicConfig(ctx context.Context, t *testing.T, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "replaced", Compact: true, MaxBatchBytes: 2 << 20, LogAppendTime: true}))
	router := unexported.Router(client)
	topic, _ := router.View.Topic("replaced")
	want := topic.Config
	want.Compact, want.MaxBatchBytes, want.LogAppendTime = false, 1000, false
	_, err := cluster.SendAdminRequest(ctx, router, "replace", protocol.ReplaceTopicConfig, func(log.Offset) partition.ReplaceTopicConfigRequest {
		return partition.ReplaceTopicConfigRequest{Change: partition.ChangeTopic{Topic: topic.ID, Expect: topic.Config, Config: want}}
	})
	require.NoError(t, err)
	info, err := client.Topic("replaced").Info(ctx)
	require.NoError(t, err)
	require.Equal(t, want, info.Config)
}
