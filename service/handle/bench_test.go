package handle_test

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// BenchmarkRun measures no-op handlers with 5,000 keys in 12 partitions on 3 brokers.
func BenchmarkRun(b *testing.B) {
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	client := samsatest.Start(b, 3).Client()
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 12}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	for n := range b.N {
		producer.SendAsync(ctx, samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(n%5000), 10), Value: make([]byte, 100)}, nil)
	}
	require.NoError(b, producer.Close())
	b.ResetTimer()
	var handled atomic.Int64
	require.NoError(b, handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error {
		if handled.Add(1) == int64(b.N) {
			cancel()
		}
		return nil
	}))
}
