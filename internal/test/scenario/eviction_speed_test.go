package scenario

import (
	"context"
	"crypto/rand"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func TestFullMemoryDoesNotWaitForTheCommitIntervalOfAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, MemoryLimit: 16 << 20, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "frames", Partitions: 1}))
		handled := make(chan struct{}, 200)
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() {
			stopped <- handle.Run(ctx, client, handle.Config{Group: "g", Topics: []string{"frames"}}, func(context.Context, samsa.Record) error {
				handled <- struct{}{}
				return nil
			})
		}()
		time.Sleep(5 * time.Second)

		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		rec := samsa.Record{Topic: "frames", Value: make([]byte, 256<<10)}
		rand.Read(rec.Value)
		began := time.Now()
		for range cap(handled) {
			_, err := producer.Send(ctx, rec)
			require.NoError(t, err)
			<-handled
		}
		require.Less(t, time.Since(began), time.Second, "virtual time")
		stop()
		require.NoError(t, <-stopped)
	})
}
