package bench

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// BenchmarkSendIf compares a conditional send of one record with a plain one, for a single writer
// and three in-memory brokers.
func BenchmarkSendIf(b *testing.B) {
	ctx, client := b.Context(), (&benchEnv{B: b}).client(false)
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	recs := []samsa.Record{{Topic: "t", Value: make([]byte, 100)}}
	b.Run("plain", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, err := producer.Send(ctx, recs[0])
			require.NoError(b, err)
		}
	})
	b.Run("conditional", func(b *testing.B) {
		_, end, err := client.Topic("t").Partition(0).Bounds(ctx)
		require.NoError(b, err)
		b.ReportAllocs()
		for b.Loop() {
			_, err := producer.SendIf(ctx, end, recs)
			require.NoError(b, err)
			end.Offset++
		}
	})
}
