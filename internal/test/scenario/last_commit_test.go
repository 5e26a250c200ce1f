package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// consumerWithUncommittedRecord returns a member of the group "kitchen" that has processed a new
// record of the orders topic, and does not commit before it closes.
func consumerWithUncommittedRecord(ctx context.Context, t *testing.T, client *samsa.Client) *samsa.Consumer {
	t.Helper()
	_, err := ordersProducer(t, client, samsa.ProducerConfig{}).Send(ctx, samsa.Record{Topic: ordersTopic})
	require.NoError(t, err)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{ordersTopic}, CommitInterval: time.Hour})
	require.NoError(t, err)
	_, err = consumer.Poll(ctx, 1)
	require.NoError(t, err)
	brief, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	_, err = consumer.Poll(brief, 1)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	return consumer
}

func TestShutdownReportsLostLastCommit(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		consumerWithUncommittedRecord(ctx, t, c.Broker(3).Client())
		require.NoError(t, c.Kill(1))
		require.NoError(t, c.Kill(2))
		require.ErrorContains(t, c.Broker(3).Shutdown(ctx), "commit of group kitchen")
	})
}

func TestShutdownToleratesFailedLeaveWithoutLostCommit(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		consumer := consumerWithUncommittedRecord(ctx, t, c.Broker(3).Client())
		require.NoError(t, consumer.Commit(ctx))
		require.NoError(t, c.Kill(1))
		require.NoError(t, c.Kill(2))
		require.NoError(t, c.Broker(3).Shutdown(ctx))
	})
}
