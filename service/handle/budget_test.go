package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// The records decompress to 128 MiB. They first wait for a worker and then for a retry. Without a wait
// topic, all open records are in memory.
func TestUnfinishedRecordsStayWithinMemoryBudget(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withFixture(t, func(f *fixture) {
		const partitions, films = 8, 128
		f.createTopics(samsa.TopicConfig{Name: "films", Partitions: partitions, MaxBatchBytes: 2 << 20})
		f.forbidWaitTopics()
		p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, Compression: samsa.LZ4})
		require.NoError(f, err)
		film := make([]byte, 1<<20)
		for i := range samsa.PartitionID(films) {
			_, err := p.Send(f.Context(), samsa.Record{Topic: "films", Partition: i % partitions, Value: film})
			require.NoError(f, err)
		}
		cfg, begun := mailGroupConfig("films", "orders"), time.Now()
		cfg.Workers, cfg.Stats = 2, new(handle.Stats)
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			time.Sleep(time.Until(begun.Add(10 * time.Second)))
			if rec.Topic == "orders" {
				return f.recordingHandler("")(ctx, rec)
			}
			if time.Since(begun) < 20*time.Second {
				return handle.Later(15*time.Second, nil)
			}
			return nil
		})
		for range 2 {
			time.Sleep(8 * time.Second)
			require.LessOrEqual(f, cfg.Stats.Topics()[0].Open, 96)
		}
		f.send("orders", "healthy")
		time.Sleep(time.Second)
		f.requireHandled("healthy")
		time.Sleep(20 * time.Second)
		require.EqualValues(f, films, cfg.Stats.Topics()[0].Handled)
	})
}
