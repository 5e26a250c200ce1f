package scenario

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// Two of three brokers are down, so the consumers of the third cannot leave their group. Shutdown
// waits for its consumers only once. A consumer that is opened during that wait must not cause a
// second one.
func TestShutdownWaitsOnceForConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		broker := cluster.Broker(3)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
		read := func() error {
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
			if err != nil {
				return err
			}
			for _, err := range consumer.Records(ctx) {
				if !errors.Is(err, samsa.ErrClosed) {
					t.Error(err)
				}
			}
			return nil
		}
		first := make(chan error, 1)
		go func() { first <- read() }()
		require.NoError(t, cluster.WaitAssigned(ctx, "workers", 1))
		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Kill(2))

		began := time.Now()
		last, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		second := make(chan error, 1)
		time.AfterFunc(timeout/2, func() { second <- read() })
		require.ErrorIs(t, broker.Shutdown(last), context.DeadlineExceeded)
		require.Less(t, time.Since(began), timeout+time.Second)
		require.NoError(t, <-first)
		require.ErrorIs(t, <-second, samsa.ErrClosed)
	})
}
