package handle_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport"
)

const mib = 1 << 20

// limitMemory makes the given bytes the available memory until the test ends.
func limitMemory(t *testing.T, bytes int64) {
	previous := debug.SetMemoryLimit(bytes)
	t.Cleanup(func() { debug.SetMemoryLimit(previous) })
	if sysmem.Available() < bytes {
		t.Skip("the machine has too little memory")
	}
}

// dialBacklog returns a remote client of a broker whose topic "orders" has a backlog of 24 MiB, and the
// bytes of the batches that the client has fetched.
func dialBacklog(t *testing.T) (*samsa.Client, *atomic.Int64) {
	network, logger := transport.NewNetwork(), slog.New(slog.DiscardHandler)
	broker, err := samsa.Open(t.Context(), samsa.Config{Addr: "broker", Transport: network, Logger: logger, MemoryLimit: 64 * mib})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 12}))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, BatchBytes: 32 << 10})
	require.NoError(t, err)
	value := make([]byte, 4<<10)
	for i := range 24 * mib / len(value) {
		producer.SendAsync(t.Context(), samsa.Record{Topic: "orders", Partition: samsa.PartitionID(i % 12), Value: value}, nil)
	}
	require.NoError(t, producer.Close())

	received := new(atomic.Int64)
	network.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
		for _, batches := range f.Data {
			received.Add(int64(len(batches)))
		}
		return false
	})
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: network, Logger: logger})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client, received
}

func TestOnlyConsumersOfHandlersShrinkTheirBuffers(t *testing.T) {
	sample.Heavy(t)
	newHandlerConsumer := func(c *samsa.Client, cfg samsa.ConsumerConfig) (*samsa.Consumer, error) {
		return unexported.NewHandlerConsumer(c, cfg, cluster.ConsumerInternals{})
	}
	for name, tt := range map[string]struct {
		memory      int64
		newConsumer func(*samsa.Client, samsa.ConsumerConfig) (*samsa.Consumer, error)
		wantBytes   int64
	}{
		"handler with 2 GiB":      {2048 * mib, newHandlerConsumer, 8 * mib},
		"handler below 2 GiB":     {2048*mib - 1, newHandlerConsumer, 4 * mib},
		"handler with 256 MiB":    {256 * mib, newHandlerConsumer, 1 * mib},
		"plain consumer, 256 MiB": {256 * mib, (*samsa.Client).NewConsumer, 8 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			limitMemory(t, tt.memory)
			synctest.Test(t, func(t *testing.T) {
				client, received := dialBacklog(t)
				consumer, err := tt.newConsumer(client, samsa.ConsumerConfig{Topics: []string{"orders"}, AllPartitions: true})
				require.NoError(t, err)
				_, err = consumer.Poll(t.Context(), 1)
				require.NoError(t, err)
				time.Sleep(time.Second)
				require.Greater(t, received.Load(), tt.wantBytes*3/4)
				require.Less(t, received.Load(), tt.wantBytes+2*mib, "the responses in flight may exceed the buffer")
			})
		})
	}
}

func TestBatchesLargerThanShrunkBuffersAreHandled(t *testing.T) {
	limitMemory(t, 256*mib)
	for _, compression := range []samsa.Compression{samsa.NoCompression, samsa.LZ4} {
		t.Run(fmt.Sprint(compression), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				const partitions, perBatch = 3, 1500 // 6 MiB, which exceeds even the limit on decompressed batches
				f.createTopics(samsa.TopicConfig{Name: "films", Partitions: partitions, MaxBatchBytes: 8 * mib})
				p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, Compression: compression, BatchBytes: 8 * mib, Linger: time.Second})
				require.NoError(f, err)
				value := make([]byte, 4<<10)
				for i := range partitions * perBatch {
					p.SendAsync(f.Context(), samsa.Record{Topic: "films", Partition: samsa.PartitionID(i % partitions), Value: value}, nil)
				}
				require.NoError(f, p.Close())
				var handled atomic.Int64
				f.startHandlers(mailGroupConfig("films"), func(context.Context, samsa.Record) error {
					time.Sleep(time.Millisecond)
					handled.Add(1)
					return nil
				})
				time.Sleep(10 * time.Second)
				require.EqualValues(f, partitions*perBatch, handled.Load())
			})
		})
	}
}
