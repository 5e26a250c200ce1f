package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// A consumer has paused its partitions, so it has no fetch in flight. When it closes, the broker
// must drop its fetch session immediately rather than after the two-minute expiry.
func TestConsumerCloseEndsFetchSession(t *testing.T) {
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"in a group":      {Group: "g", Topics: []string{"rides"}},
		"without a group": {Partitions: allPartitions("rides", 20)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				cluster := samsatest.Start(t, 1)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 20}))
				sendToPartition(ctx, t, client, "rides", 0, "v")
				consumer, err := client.NewConsumer(cfg)
				require.NoError(t, err)
				_, err = consumer.Poll(ctx, 1)
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.NoError(t, consumer.Pause(allPartitions("rides", 20)...))
				time.Sleep(10 * time.Second)
				require.Positive(t, cluster.Broker(1).Stats().Parked)

				began := time.Now()
				require.NoError(t, consumer.Close())
				require.Less(t, time.Since(began), 100*time.Millisecond)
				time.Sleep(100 * time.Millisecond)
				require.Zero(t, cluster.Broker(1).Stats().Parked)
			})
		})
	}
}
