package blackbox

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// BenchmarkOpenTable loads 50,000 keys, or a million with SAMSA_TESTS=full.
//
//	go test ./internal/cluster/table -run - -bench OpenTable
func BenchmarkOpenTable(b *testing.B) {
	keys, ctx := sample.Of(1_000_000), b.Context()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	require.NoError(b, err)
	defer broker.Close()
	client := broker.Client()
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: 6}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	for i := range keys {
		producer.SendAsync(ctx, samsa.Record{Topic: prices.Name, Key: fmt.Append(nil, "item-", i), Value: fmt.Append(nil, i)}, nil)
	}
	require.NoError(b, producer.Flush(ctx))
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	before := heap()
	var table *samsa.Table[int]
	for b.Loop() {
		table, err = prices.OpenTable(ctx, client)
		require.NoError(b, err)
		require.NoError(b, table.Close())
	}
	b.ReportMetric(float64(keys*b.N)/b.Elapsed().Seconds(), "keys/s")
	table, err = prices.OpenTable(ctx, client)
	require.NoError(b, err)
	b.ReportMetric((heap()-before)/float64(keys), "heap-B/key")
	require.NoError(b, table.Close())
}
