//go:build unix

package handle_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func distinctKeys(n int) int { return n }
func eightKeys(n int) int    { return n % 8 }

// oneHotKey gives every twentieth record the same key.
func oneHotKey(n int) int {
	if n%20 == 0 {
		return 0
	}
	return n
}

// BenchmarkBacklog measures handlers that work off b.N records of 100 bytes, from the call of Run
// to the end of the last handler. If the handlers wait, "of-ideal" is the share of the rate that
// the number of workers and the order of the most frequent key allow.
func BenchmarkBacklog(b *testing.B) {
	for _, bc := range []struct {
		name                string
		partitions, workers int
		wait                time.Duration
		key                 func(n int) int
	}{
		{"no-work/distinct-keys", 6, 16, 0, distinctKeys},
		{"no-work/8-keys", 6, 16, 0, eightKeys},
		{"no-work/100-partitions", 100, 16, 0, distinctKeys},
		{"wait/200x20ms", 6, 200, 20 * time.Millisecond, distinctKeys},
		{"wait/200x20ms-1-partition", 1, 200, 20 * time.Millisecond, distinctKeys},
		{"wait/2000x100ms", 6, 2000, 100 * time.Millisecond, distinctKeys},
		{"wait/2000x100ms-100-partitions", 100, 2000, 100 * time.Millisecond, distinctKeys},
		{"wait/16x5ms-8-keys", 6, 16, 5 * time.Millisecond, eightKeys},
		{"wait/16x5ms-hot-key", 6, 16, 5 * time.Millisecond, oneHotKey},
		{"wait/16x5ms-hot-key-1-partition", 1, 16, 5 * time.Millisecond, oneHotKey},
	} {
		b.Run(bc.name, func(b *testing.B) {
			client, producer := openOnDisk(b, bc.partitions)
			value, recordsByKey := make([]byte, 100), make([]int32, b.N)
			for n := range b.N {
				recordsByKey[bc.key(n)]++
				producer.SendAsync(b.Context(), samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(bc.key(n)), 10), Value: value}, nil)
			}
			require.NoError(b, producer.Close())
			rounds := max((b.N+bc.workers-1)/bc.workers, int(slices.Max(recordsByKey)))

			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			var handled atomic.Int64
			var took time.Duration
			b.ReportAllocs()
			b.ResetTimer()
			began, cpuBefore := time.Now(), cpuTime(b)
			cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Workers: bc.workers}
			require.NoError(b, handle.Run(ctx, client, cfg, func(context.Context, samsa.Record) error {
				time.Sleep(bc.wait)
				if handled.Add(1) == int64(b.N) {
					took = time.Since(began)
					cancel()
				}
				return nil
			}))
			b.StopTimer()
			b.ReportMetric(float64(b.N)/took.Seconds(), "records/s")
			b.ReportMetric(float64(cpuTime(b)-cpuBefore)/float64(b.N), "cpu-ns/op")
			if bc.wait > 0 {
				b.ReportMetric(float64(rounds)*bc.wait.Seconds()/took.Seconds(), "of-ideal")
			}
		})
	}
}

// BenchmarkOrderedBatches compares the CPU time of a record with RunTyped and with RunOrderedBatch, in a backlog
// of b.N records of 100 bytes.
//
// With -benchtime 300000x on two cores, a record costs 3.4 µs of CPU time with Handle and 2.6 µs with HandleBatch in one
// partition, and 5.3 and 4.7 µs in 200.
func BenchmarkOrderedBatches(b *testing.B) {
	topic := samsa.JSON[string]("orders")
	for _, partitions := range []int{1, 6, 200} {
		for keysName, key := range map[string]func(int) int{"distinct-keys": distinctKeys, "8-keys": eightKeys} {
			for _, size := range []int{0, 1000, 10_000} {
				b.Run(fmt.Sprintf("%d-partitions/%s/batch-%d", partitions, keysName, size), func(b *testing.B) {
					client, producer := openOnDisk(b, partitions)
					value := strconv.AppendQuote(nil, strings.Repeat("x", 98))
					for n := range b.N {
						producer.SendAsync(b.Context(), samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(key(n)), 10), Value: value}, nil)
					}
					require.NoError(b, producer.Close())

					ctx, cancel := context.WithCancel(b.Context())
					defer cancel()
					var handled atomic.Int64
					count := func(n int) error {
						if handled.Add(int64(n)) == int64(b.N) {
							cancel()
						}
						return nil
					}
					cfg := handle.Config{Group: "mail", BatchSize: size, BatchWait: 50 * time.Millisecond}
					b.ResetTimer()
					cpuBefore := cpuTime(b)
					if size == 0 {
						require.NoError(b, handle.RunTyped(ctx, client, cfg, topic, func(context.Context, string) error { return count(1) }))
					} else {
						require.NoError(b, handle.RunOrderedBatch(ctx, client, cfg, topic, func(_ context.Context, batch []string) error { return count(len(batch)) }))
					}
					b.ReportMetric(float64(cpuTime(b)-cpuBefore)/float64(b.N), "cpu-ns/op")
				})
			}
		}
	}
}

// BenchmarkTrickle sends one record at a time, and measures the latency from the call of Send to
// the start of the handler. "send-p50-µs" is the duration of Send itself, which includes an fsync.
func BenchmarkTrickle(b *testing.B) {
	for _, partitions := range []int{1, 6, 100} {
		b.Run(strconv.Itoa(partitions)+"-partitions", func(b *testing.B) {
			client, producer := openOnDisk(b, partitions)
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			started, ended := make(chan time.Time, 1), make(chan error, 1)
			go func() {
				ended <- handle.Run(ctx, client, mailGroupConfig("orders"), func(context.Context, samsa.Record) error {
					started <- time.Now()
					return nil
				})
			}()
			var sends, latencies []time.Duration
			send := func(n int) {
				began := time.Now()
				_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(n), 10), Value: make([]byte, 100)})
				sends = append(sends, time.Since(began))
				require.NoError(b, err)
				latencies = append(latencies, (<-started).Sub(began))
			}
			for n := range 5 * partitions { // the first record of a partition waits for a commit
				send(n)
			}
			sends, latencies = nil, nil
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				send(n)
			}
			cancel()
			require.NoError(b, <-ended)
			slices.Sort(sends)
			slices.Sort(latencies)
			b.ReportMetric(float64(sends[len(sends)/2].Microseconds()), "send-p50-µs")
			b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds()), "p99-µs")
		})
	}
}

// openOnDisk opens a broker with the default settings and the topic "orders".
func openOnDisk(b *testing.B, partitions int) (*samsa.Client, *samsa.Producer) {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: b.TempDir()})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, broker.Close()) })
	require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "orders", Partitions: partitions}))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	return broker.Client(), producer
}

// cpuTime returns the CPU time that the process has used, including the broker's.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
