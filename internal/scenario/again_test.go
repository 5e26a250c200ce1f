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

// Breaking out of a Records loop leaves the current record unprocessed. The next loop redelivers
// that record immediately, even though no new record arrives in the partition.
func TestConsumerRedeliversUnprocessedRecordImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "jobs"})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
		require.NoError(t, err)
		first := func() time.Duration {
			began := time.Now()
			for _, err := range consumer.Records(ctx) {
				require.NoError(t, err)
				break
			}
			return time.Since(began)
		}
		first()
		for _, idle := range []time.Duration{0, 100 * time.Millisecond, time.Minute} {
			time.Sleep(idle)
			require.Less(t, first(), 20*time.Millisecond)
		}
		require.NoError(t, consumer.Close())
	})
}
