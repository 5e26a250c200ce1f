package bench

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// BenchmarkPartitions shows how the default durability scales with the number of partitions. On one
// broker on disk, 128 senders each wait for a keyed record of 1 KiB. Each iteration measures every
// partition count in turn, long enough for several checkpoints of the journal. For each count it
// reports the medians of:
//
//	rec/s       records per second
//	share       that rate as a fraction of the rate with one partition in the same round
//	p99-times   the 99th percentile of the latency, as a multiple of that with one partition
//
// The first round is only a smoke test. For stable results: -bench Partitions -benchtime 4x
func BenchmarkPartitions(b *testing.B) {
	counts := []int{1, 6, 24, 100, 1000}
	var rounds [][]waitingSendersResult
	for b.Loop() {
		var round []waitingSendersResult
		if len(rounds) == 0 {
			measureWaitingSenders(b, 2, 100)
		}
		for i := 0; len(rounds) > 0 && i < len(counts); i++ {
			round = append(round, measureWaitingSenders(b, counts[i], 200_000))
		}
		rounds = append(rounds, round)
	}
	b.ReportMetric(0, "ns/op")
	for i := 0; len(rounds) > 1 && i < len(counts); i++ {
		report := func(unit string, metric func([]waitingSendersResult) float64) {
			b.ReportMetric(medianOf(rounds[1:], metric), fmt.Sprintf("%04d:%s", counts[i], unit))
		}
		report("rec/s", func(r []waitingSendersResult) float64 { return r[i].perSecond })
		report("share", func(r []waitingSendersResult) float64 { return r[i].perSecond / r[0].perSecond })
		report("p99-times", func(r []waitingSendersResult) float64 { return r[i].p99 / r[0].p99 })
	}
}

type waitingSendersResult struct{ perSecond, p99 float64 }

// measureWaitingSenders sends the given number of records to a new broker, after a warm-up that
// creates each partition's files.
func measureWaitingSenders(b *testing.B, partitions, records int) waitingSendersResult {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: b.TempDir()})
	require.NoError(b, err)
	defer broker.Close()
	require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Partitions: partitions}))
	defer broker.Client().DeleteTopic(b.Context(), "t")
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	value := make([]byte, 1<<10)
	send := func(n int) []time.Duration {
		took := make([]time.Duration, n)
		var next atomic.Int64
		var senders sync.WaitGroup
		for range 128 {
			senders.Go(func() {
				for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
					began := time.Now()
					if _, err := producer.Send(b.Context(), samsa.Record{Topic: "t", Key: strconv.AppendInt(nil, i, 10), Value: value}); err != nil {
						b.Error(err)
					}
					took[i] = time.Since(began)
				}
			})
		}
		senders.Wait()
		return took
	}
	send(records / 10)
	began := time.Now()
	took := send(records)
	return waitingSendersResult{float64(records) / time.Since(began).Seconds(), percentile(took, 99)}
}
