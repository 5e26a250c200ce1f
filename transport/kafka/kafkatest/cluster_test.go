package kafkatest_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
)

func TestWaitIdleWaitsForCommitsOfKafkaClient(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 2}))
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addr()), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	var read atomic.Int64
	cluster.Go(t, func(ctx context.Context) error {
		for ctx.Err() == nil {
			read.Add(int64(len(client.PollFetches(ctx).Records())))
			if err := client.CommitUncommittedOffsets(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	require.NoError(t, cluster.WaitAssigned(t.Context(), "billing", 1))

	cluster.Seed(t, "orders", samsatest.Record{Key: "a"}, samsatest.Record{Key: "b"})
	cluster.WaitIdle(t)
	require.EqualValues(t, 2, read.Load())
}
