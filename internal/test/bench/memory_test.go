package bench

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// BenchmarkMemoryLimit sends at full speed to an in-memory broker with a MemoryLimit of 64 MiB, and
// reports the final heap size. The target is at most 100 MiB, including all overhead.
func BenchmarkMemoryLimit(b *testing.B) {
	ctx := b.Context()
	broker, err := samsa.Open(ctx, samsa.Config{MemoryLimit: 64 << 20})
	require.NoError(b, err)
	defer broker.Close()
	client := broker.Client()
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 12}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	value := make([]byte, 1000)
	b.SetBytes(int64(len(value)))
	for b.Loop() {
		producer.SendAsync(ctx, samsa.Record{Topic: "t", Value: value}, func(_ samsa.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	require.NoError(b, producer.Flush(ctx))
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "used-MiB")
}
