package bench

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// BenchmarkSmallBrokerWithHandler passes 250 MiB through a broker, and waits until a handler has had the last record.
// A full broker in memory evicts only the records that the handler has committed.
func BenchmarkSmallBrokerWithHandler(b *testing.B) {
	for _, name := range []string{"32 MiB", "16 MiB", "disk"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				cfg := map[string]samsa.Config{
					"32 MiB": {InMemory: true, MemoryLimit: 32 << 20}, "16 MiB": {InMemory: true, MemoryLimit: 16 << 20}, "disk": {Dir: b.TempDir()},
				}[name]
				passThrough(b, cfg, 250<<20)
			}
		})
	}
}

func passThrough(b *testing.B, cfg samsa.Config, total int) {
	const size, perSend = 16 << 10, 16
	cfg.Logger = slog.New(slog.DiscardHandler)
	broker, err := samsa.Open(b.Context(), cfg)
	require.NoError(b, err)
	defer broker.Close()
	client := broker.Client()
	require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "frames", Partitions: 1}))
	var handledLast atomic.Bool
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(b.Context())
	defer running.Wait()
	defer stop()
	running.Go(func() {
		_ = handle.Run(ctx, client, handle.Config{Group: "g", Topics: []string{"frames"}}, func(_ context.Context, rec samsa.Record) error {
			handledLast.CompareAndSwap(false, int(rec.Offset) == total/size-1)
			return nil
		})
	})
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	recs := make([]samsa.Record, perSend)
	for i := range recs {
		recs[i] = samsa.Record{Topic: "frames", Value: make([]byte, size)}
		rand.Read(recs[i].Value)
	}
	for range total / size / perSend {
		_, err := producer.SendAll(ctx, recs)
		require.NoError(b, err)
	}
	for !handledLast.Load() {
		time.Sleep(time.Millisecond)
	}
}
