package kafkaclients

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/compacttest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

// Each client reads exactly the records that compaction has left, rests at the end, and then gets a new one.
func TestCompactedTopic(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.need(t)
			t.Parallel()
			own := compacttest.Open(t).Client()
			port, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			var fetches atomic.Int64
			l, err := kafka.Listen(kafka.Config{Client: own, Listener: port, Authorize: func(r samsa.Request) error {
				if r.Operation == samsa.OpRead {
					fetches.Add(1)
				}
				return nil
			}})
			require.NoError(t, err)
			defer l.Close()

			book := newLedger()
			ctx, stop := context.WithCancel(t.Context())
			var reading sync.WaitGroup
			defer reading.Wait()
			defer stop()
			reading.Go(func() { c.consume(ctx, t, l.Addr(), compacttest.Topic, "readers", book.got) })
			book.await(t, len(compacttest.Offsets()))
			began, before := time.Now(), fetches.Load()
			<-time.After(time.Second) // a slow machine only lowers the rate
			require.Less(t, float64(fetches.Load()-before)/time.Since(began).Seconds(), 50.0, "fetches per second")

			producer, err := own.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			defer producer.Close()
			_, err = producer.Send(ctx, compacttest.Record("new", compacttest.End))
			require.NoError(t, err)
			want := append(compacttest.Offsets(), compacttest.End)
			book.await(t, len(want))
			stop()
			reading.Wait()
			var got []int64
			for _, n := range slices.Sorted(maps.Keys(book.read)) {
				got = append(got, book.read[n][0].Offset)
			}
			require.Equal(t, want, got)
			require.Empty(t, book.alien)
			require.Zero(t, book.repeats())
		})
	}
}
