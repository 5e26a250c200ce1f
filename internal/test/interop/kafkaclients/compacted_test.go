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
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/kafka/compacttest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

// TestClientsReadCompactedTopic checks that each client reads exactly the records that survived
// compaction, does not busy-poll at the end of the log, and then receives a new record, and another
// after the gap of a restore.
func TestClientsReadCompactedTopic(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.skipIfMissing(t)
			t.Parallel()
			native := compacttest.OpenBrokerWithCompactedTopic(t).Client()
			port, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			var fetches atomic.Int64
			l, err := kafka.Listen(kafka.Config{Client: native, Listener: port, Authorize: func(r samsa.Request) error {
				if r.Operation == samsa.OpRead {
					fetches.Add(1)
				}
				return nil
			}})
			require.NoError(t, err)
			defer l.Close()

			consumed := newRecordCollector()
			ctx, stop := context.WithCancel(t.Context())
			var reading sync.WaitGroup
			defer reading.Wait()
			defer stop()
			reading.Go(func() { c.consume(ctx, t, l.Addr(), compacttest.Topic, "readers", consumed.add) })
			consumed.awaitRecords(t, len(compacttest.RemainingOffsets()))
			began, before := time.Now(), fetches.Load()
			<-time.After(time.Second) // a slow machine only lowers the fetch rate
			require.Less(t, float64(fetches.Load()-before)/time.Since(began).Seconds(), 50.0, "fetches per second")

			producer, err := native.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			defer producer.Close()
			_, err = producer.Send(ctx, compacttest.Record("new", compacttest.EndOffset))
			require.NoError(t, err)
			want := append(compacttest.RemainingOffsets(), compacttest.EndOffset)
			consumed.awaitRecords(t, len(want))

			gaptest.Append(t, native, compacttest.Topic)
			before = fetches.Load()
			require.Eventually(t, func() bool { return fetches.Load() > before }, time.Minute, 10*time.Millisecond, "no fetch while the log ends with the gap")
			last, err := producer.Send(ctx, compacttest.Record("restored", compacttest.EndOffset+1))
			require.NoError(t, err)
			want = append(want, int64(last.Offset))
			consumed.awaitRecords(t, len(want))
			stop()
			reading.Wait()
			var got []int64
			for _, n := range slices.Sorted(maps.Keys(consumed.recordsByNumber)) {
				got = append(got, consumed.recordsByNumber[n][0].Offset)
			}
			require.Equal(t, want, got)
			require.Empty(t, consumed.unnumberedRecords)
			require.Zero(t, consumed.duplicates())
		})
	}
}
