package blackbox

import (
	"flag"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var benchJobs = flag.Int("jobs", 10_000, "number of pending jobs in BenchmarkLargeTable")

func openOnDisk(b *testing.B) (*samsa.Client, *samsa.Producer) {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: b.TempDir()})
	require.NoError(b, err)
	b.Cleanup(func() { broker.Close() })
	require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: topic}))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	return broker.Client(), producer
}

// BenchmarkSend compares sends with and without a job ID, from one sender and from 256, on one embedded broker.
//
//	go test ./service/internal/scheduler -run - -bench Send
func BenchmarkSend(b *testing.B) {
	client, producer := openOnDisk(b)
	s, _ := startService(b, client, slog.Default())
	rec := samsa.Record{Topic: topic, Value: make([]byte, 100)}
	var ids atomic.Int64
	for _, senders := range []int{1, 256} {
		measure := func(name string, send func() error) {
			require.NoError(b, send())
			b.Run(fmt.Sprint(name, "/senders=", senders), func(b *testing.B) {
				var all sync.WaitGroup
				for first := range senders {
					all.Go(func() {
						for i := first; i < b.N; i += senders {
							assert.NoError(b, send())
						}
					})
				}
				all.Wait()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "sends/s")
			})
		}
		measure("plain", func() error { _, err := producer.Send(b.Context(), rec); return err })
		measure("id", func() error { return s.Send(b.Context(), scheduler.Request{Record: rec, ID: fmt.Sprint(ids.Add(1))}) })
	}
}

// BenchmarkLargeTable measures a new owner's start, a listing and a search by ID with many pending jobs.
//
//	go test ./service/internal/scheduler -run - -bench LargeTable -jobs 1000000
func BenchmarkLargeTable(b *testing.B) {
	ctx := b.Context()
	client, producer := openOnDisk(b)
	s, stop := startService(b, client, slog.Default())
	for i := range *benchJobs {
		req := request(fmt.Sprint(i), day+time.Duration(i)*7919%time.Duration(*benchJobs)*time.Second)
		req.Record.Value = make([]byte, 100)
		command, err := s.Command(ctx, req)
		require.NoError(b, err)
		producer.SendAsync(ctx, command, nil)
	}
	require.NoError(b, producer.Flush(ctx))
	require.NoError(b, s.Send(ctx, request("0", day)))
	stop()
	b.Run("takeover", func(b *testing.B) {
		for range b.N {
			before := liveBytes(b)
			s, stop := startService(b, client, slog.Default())
			require.NoError(b, s.Send(ctx, request("0", day)))
			b.ReportMetric((liveBytes(b)-before)/float64(*benchJobs), "B/job")
			stop()
		}
	})
	measure := func(name string, read func() error) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				require.NoError(b, read())
			}
		})
	}
	measure("count", func() error { _, err := scheduler.Count(ctx, client, topic); return err })
	measure("list100", func() error { _, err := listJobs(ctx, client, topic, 100); return err })
	measure("list1000", func() error { _, err := listJobs(ctx, client, topic, 1000); return err })
	measure("getOldest", func() error { _, _, err := scheduler.Get(ctx, client, topic, "0"); return err })
}

func liveBytes(b *testing.B) float64 {
	b.StopTimer()
	defer b.StartTimer()
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}
