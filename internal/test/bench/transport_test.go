package bench

import (
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// BenchmarkTransport compares the in-memory network with loopback TCP, using three in-memory
// brokers and 1 KiB records. It measures the latency of synchronous sends, and then the maximum
// throughput.
//
//	go test ./internal/test/bench -run - -bench Transport -benchtime 15x
func BenchmarkTransport(b *testing.B) {
	open := func(tcp bool) (*samsatest.Cluster, *samsa.Producer) {
		c, err := samsatest.New(b.Context(), samsatest.Config{Brokers: 3, TCP: tcp})
		require.NoError(b, err)
		require.NoError(b, c.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Replicas: 3}))
		require.NoError(b, c.WaitISR(b.Context(), "t", 3))
		p, err := c.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(b, err)
		return c, p
	}
	record := samsa.Record{Topic: "t", Value: make([]byte, 1<<10)}
	var waits, speeds [2][]float64
	for b.Loop() {
		for i, tcp := range []bool{false, true} {
			c, p := open(tcp)
			all := make([]time.Duration, 3000)
			for n := range all {
				began := time.Now()
				_, err := p.Send(b.Context(), record)
				require.NoError(b, err)
				all[n] = time.Since(began)
			}
			waits[i] = append(waits[i], 1000*percentile(all, 50))
			const records = 100_000
			var acked sync.WaitGroup
			acked.Add(records)
			began := time.Now()
			for range records {
				p.SendAsync(b.Context(), record, func(_ samsa.Record, err error) {
					if err != nil {
						b.Error(err)
					}
					acked.Done()
				})
			}
			acked.Wait()
			speeds[i] = append(speeds[i], records/time.Since(began).Seconds())
			require.NoError(b, c.Close())
		}
	}
	same := func(v float64) float64 { return v }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(medianOf(waits[0], same), "memory-µs")
	b.ReportMetric(medianOf(waits[1], same), "tcp-µs")
	b.ReportMetric(medianOf(speeds[0], same), "memory-rec/s")
	b.ReportMetric(medianOf(speeds[1], same), "tcp-rec/s")
}
