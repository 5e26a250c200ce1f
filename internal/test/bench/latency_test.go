package bench

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// BenchmarkLatency sends 1 KiB records to one partition over links with latency. It alternates
// between a producer with one batch in flight and a producer with several, and compares their
// throughput.
//
//	go test ./internal/test/bench -run - -bench Latency -benchtime 8x
func BenchmarkLatency(b *testing.B) {
	for _, delay := range []time.Duration{0, time.Millisecond / 2, 5 * time.Millisecond} {
		b.Run(fmt.Sprint(2*delay), func(b *testing.B) {
			network, brokers := openThreeBrokers(b.Context(), b)
			client, err := samsa.Dial(b.Context(), samsa.DialConfig{Addrs: []string{"a", "b", "c"}, Transport: network})
			require.NoError(b, err)
			require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Replicas: 3, RetentionBytes: 64 << 20}))
			if delay > 0 { // on all links, including those of clients, whose address is ""
				addrs := []transport.Addr{"a", "b", "c", ""}
				for _, from := range addrs {
					for _, to := range addrs {
						if from != to {
							network.Delay(from, to, delay)
						}
					}
				}
			}
			var speeds [2][]float64
			for b.Loop() {
				for i, one := range []bool{true, false} {
					p, err := client.NewProducer(samsa.ProducerConfig{AllowDuplicates: one})
					require.NoError(b, err)
					speeds[i] = append(speeds[i], measureThroughput(b, p))
					require.NoError(b, p.Close())
				}
			}
			require.NoError(b, client.Close())
			for _, broker := range brokers {
				require.NoError(b, broker.Close())
			}
			same := func(v float64) float64 { return v }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(medianOf(speeds[0], same), "one-rec/s")
			b.ReportMetric(medianOf(speeds[1], same), "several-rec/s")
			b.ReportMetric(medianOf(speeds[1], same)/medianOf(speeds[0], same), "ratio")
		})
	}
}

// measureThroughput returns the number of records acknowledged per second.
func measureThroughput(b *testing.B, p *samsa.Producer) float64 {
	record := samsa.Record{Topic: "t", Value: make([]byte, 1<<10)}
	_, err := p.Send(b.Context(), record)
	require.NoError(b, err)
	var acked sync.WaitGroup
	began, n := time.Now(), 0
	for ; time.Since(began) < time.Second/2; n++ {
		acked.Add(1)
		p.SendAsync(b.Context(), record, func(_ samsa.Record, err error) {
			if err != nil {
				b.Error(err)
			}
			acked.Done()
		})
	}
	acked.Wait()
	return float64(n) / time.Since(began).Seconds()
}
