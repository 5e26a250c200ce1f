package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestBacklogAboveMemoryBudgetDoesNotPauseLivePartition(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "films", MaxBatchBytes: 2 << 20})
		p, err := f.client.NewProducer(samsa.ProducerConfig{Compression: samsa.LZ4})
		require.NoError(f, err)
		film := make([]byte, 1<<20)
		for range 80 {
			_, err := p.Send(f.Context(), samsa.Record{Topic: "films", Value: film})
			require.NoError(f, err)
		}
		cfg := mailGroupConfig("films", "orders")
		cfg.Workers = 1
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if rec.Topic == "orders" {
				return f.recordingHandler("")(ctx, rec)
			}
			time.Sleep(time.Second)
			return nil
		})
		time.Sleep(5 * time.Second)
		f.send("orders", "tea")
		time.Sleep(3 * time.Second)
		f.requireHandled("tea")
	})
}
