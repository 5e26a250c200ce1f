//go:build unix

package handle_test

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// BenchmarkWaiting puts b.N records of 100 bytes into the wait topic of 6 partitions on disk, as
// scheduled records or by postponing them. It reports:
//
//	stored/s         how fast the handlers move them there
//	urgent-p99-ms    the time from the call of Send to the start of another record
//	due-late-max-ms  how late 1,000 scheduled records start that are due within a second
//	restart-ms       the time from closing the broker until every partition has handled a record
//	peak-heap-MiB    the largest heap of the process, garbage and broker included, once all are sent
//
//	go test ./service/handle -run - -bench Waiting -benchtime 1000000x
func BenchmarkWaiting(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the default, which TestMain has changed
	for _, name := range []string{"scheduled", "postponed"} {
		b.Run(name, func(b *testing.B) {
			w := &waitingBenchmark{B: b, dir: b.TempDir(), started: make(chan time.Time, 1000)}
			w.open()
			for n := range b.N {
				rec := samsa.Record{Topic: "orders", Partition: samsa.PartitionID(n % 6), Key: strconv.AppendInt(nil, int64(n), 10), Value: make([]byte, 100)}
				if name == "scheduled" {
					rec.Headers = []samsa.Header{samsa.NotBefore(time.Now().Add(time.Hour + time.Duration(n*7919%86400)*time.Second))}
				}
				w.producer.SendAsync(b.Context(), rec, nil)
			}
			require.NoError(b, w.producer.Flush(b.Context()))
			peakHeap := watchHeap()
			b.ReportMetric(float64(b.N)/w.timeStart().Seconds(), "stored/s")
			w.measureLatencies()
			began := time.Now()
			w.close()
			w.open()
			w.timeStart()
			b.ReportMetric(float64(time.Since(began).Milliseconds()), "restart-ms")
			b.ReportMetric(peakHeap()/(1<<20), "peak-heap-MiB")
			w.close()
		})
	}
}

type waitingBenchmark struct {
	*testing.B
	dir      string
	broker   *samsa.Broker
	producer *samsa.Producer
	stop     func()
	started  chan time.Time // receives the start time of each record without a key
}

func (w *waitingBenchmark) open() {
	var err error
	w.broker, err = samsa.Open(w.Context(), samsa.Config{Dir: w.dir})
	require.NoError(w, err)
	require.NoError(w, w.broker.Client().CreateTopic(w.Context(), samsa.TopicConfig{Name: "orders", Partitions: 6}))
	w.producer, err = w.broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(w, err)
}

func (w *waitingBenchmark) close() {
	w.stop()
	require.NoError(w, w.broker.Close())
}

func (w *waitingBenchmark) send(n int, headers ...samsa.Header) {
	_, err := w.producer.Send(w.Context(), samsa.Record{Topic: "orders", Partition: samsa.PartitionID(n % 6), Headers: headers})
	require.NoError(w, err)
}

// timeStart starts the handlers, and returns the time until they reach the end of every partition.
func (w *waitingBenchmark) timeStart() time.Duration {
	for n := range 6 {
		w.send(n)
	}
	began := time.Now()
	ctx, cancel := context.WithCancel(w.Context())
	ended := make(chan error, 1)
	w.stop = func() { cancel(); require.NoError(w, <-ended) }
	go func() {
		ended <- handle.Run(ctx, w.broker.Client(), mailGroupConfig("orders"), func(_ context.Context, rec samsa.Record) error {
			if rec.Key != nil {
				return handle.Later(time.Hour, nil)
			}
			w.started <- time.Now()
			return nil
		})
	}()
	for range 6 {
		<-w.started
	}
	return time.Since(began)
}

func (w *waitingBenchmark) measureLatencies() {
	rounds := min(w.N, 1000)
	latencies := make([]time.Duration, rounds)
	for n := range rounds {
		began := time.Now()
		w.send(n)
		latencies[n] = (<-w.started).Sub(began)
	}
	slices.Sort(latencies)
	w.ReportMetric(latencies[rounds*99/100].Seconds()*1000, "urgent-p99-ms")

	first := time.Now().Add(time.Duration(rounds) * 4 * time.Millisecond)
	for n := range rounds {
		w.send(n, samsa.NotBefore(first.Add(time.Duration(n)*time.Millisecond)))
	}
	for n := range rounds {
		latencies[n] = (<-w.started).Sub(first.Add(time.Duration(n) * time.Millisecond))
	}
	w.ReportMetric(slices.Max(latencies).Seconds()*1000, "due-late-max-ms")
}

// watchHeap samples the size of the heap until stop is called, which returns the largest one.
func watchHeap() (stop func() float64) {
	runtime.GC()
	runtime.GC()
	var done atomic.Bool
	var peak uint64
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}; !done.Load(); time.Sleep(2 * time.Millisecond) {
			metrics.Read(sample)
			peak = max(peak, sample[0].Value.Uint64())
		}
	})
	return func() float64 {
		done.Store(true)
		sampler.Wait()
		return float64(peak)
	}
}
