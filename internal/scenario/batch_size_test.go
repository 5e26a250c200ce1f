package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// After an operator raises MaxBatchBytes, the same producer can immediately send a record that was
// too large before. The new limit survives broker restarts.
func TestRaisedMaxBatchBytesAppliesToExistingProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "files"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		file := samsa.Record{Topic: "files", Value: make([]byte, 3<<20)}
		send := func() error {
			_, err := producer.Send(ctx, file)
			return err
		}
		limit := func(bytes int) error {
			return client.AlterTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: bytes})
		}
		require.ErrorIs(t, send(), samsa.ErrTooLarge)
		require.NoError(t, limit(4<<20))
		require.NoError(t, send())
		for _, id := range []samsa.BrokerID{1, 2, 3} {
			require.NoError(t, c.Kill(id))
			require.NoError(t, c.Restart(ctx, id))
			require.NoError(t, send())
		}
		require.ErrorContains(t, limit(1<<20), "MaxBatchBytes is 4194304, not 1048576 (it can be raised, but not lowered)")
		require.NoError(t, producer.Close())
	})
}

func TestLeaderWithLaggingMetadataAcceptsARaisedLimit(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: 1000}))
		controller := c.Client().Cluster().Controller
		leader := controller%3 + 1
		client := c.Broker(leader%3 + 1).Client()
		require.NoError(t, client.TransferLeader(ctx, "files", 0, leader))
		time.Sleep(time.Second)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)

		c.Delay(controller, leader, 20*time.Millisecond)
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: 4000}))
		_, err = producer.Send(ctx, samsa.Record{Topic: "files", Value: make([]byte, 2000)})
		require.NoError(t, err)
	})
}
