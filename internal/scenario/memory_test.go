package scenario

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// An in-memory broker receives more data than its MemoryLimit. It deletes the oldest records of all
// topics that have the default RetentionBytes, and logs a warning. Producers see no error.
func TestMemoryLimitDeletesOldestRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		const limit, size = 16 << 20, 100 << 10
		var messages strings.Builder
		broker, err := samsa.Open(ctx, samsa.Config{
			MemoryLimit: limit, Logger: slog.New(slog.NewTextHandler(&messages, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "idle", Partitions: 4}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "busy", Partitions: 4}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kept", RetentionBytes: -1}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		send := func(topic string, n int) {
			for i := range n {
				_, err := producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(i % 4), Value: make([]byte, size)})
				require.NoError(t, err)
				time.Sleep(10 * time.Millisecond)
			}
		}
		left := func(topic string) (n samsa.Offset) {
			info, err := client.Topic(topic).Info(ctx)
			require.NoError(t, err)
			for _, p := range info.Partitions {
				n += p.End - p.Start
			}
			return n
		}
		for range 20 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "kept", Value: make([]byte, size)})
			require.NoError(t, err)
		}
		send("idle", 20)
		require.Empty(t, messages.String())
		send("busy", 500)
		require.Zero(t, left("idle"), "the idle topic has the oldest records")
		require.EqualValues(t, 20, left("kept"), "a topic with explicit RetentionBytes is exempt")
		require.Greater(t, left("busy"), samsa.Offset(limit/3/size))
		require.Less(t, left("busy"), samsa.Offset(limit/size-20))
		require.Contains(t, messages.String(), "memory filled up; oldest records deleted")
		require.NotContains(t, messages.String(), "disk filled up")
		require.Equal(t, 1, strings.Count(messages.String(), "\n"), "one warning a minute: %s", &messages)
	})
}

// Topics with an explicit RetentionBytes lose no records to memory pressure. If they fill the
// memory, the broker rejects records until an operator deletes some.
func TestMemoryLimitRejectsRecordsIfNoneCanBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		broker, err := samsa.Open(ctx, samsa.Config{MemoryLimit: 16 << 20})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kept", RetentionBytes: -1}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
		require.NoError(t, err)
		sent := samsa.Offset(0)
		for ; err == nil; sent++ {
			_, err = producer.Send(ctx, samsa.Record{Topic: "kept", Value: make([]byte, 100<<10)})
			require.Less(t, sent, samsa.Offset(160))
		}
		require.ErrorIs(t, err, samsa.ErrTimeout)
		require.ErrorContains(t, err, "disk full")
		require.Greater(t, sent, samsa.Offset(100))
		require.True(t, client.Cluster().Brokers[0].Full)
		p := client.Topic("kept").Partition(0)
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Zero(t, info.Start)

		_, err = p.DeleteBefore(ctx, sent/2)
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "kept"})
		require.NoError(t, err)
	})
}
