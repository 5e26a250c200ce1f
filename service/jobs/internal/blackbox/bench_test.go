package blackbox

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// BenchmarkJobs puts b.N records of 100 bytes into the wait topic of 6 partitions on disk. It reports the
// time of Cancel, and then without handlers, that of Count and of a page of List. list-heap-MiB is the largest
// growth of the live heap during List, broker included. Use -benchtime=1000000x.
func BenchmarkJobs(b *testing.B) {
	for _, state := range []jobs.State{jobs.Scheduled, jobs.Retrying} {
		b.Run(string(state), func(b *testing.B) {
			client, stop := fillWaitTopic(b, state)
			report := func(unit string, do func() error) {
				began := time.Now()
				require.NoError(b, do())
				b.ReportMetric(time.Since(began).Seconds()*1000, unit)
			}
			var page jobs.Page
			list := func() (err error) { page, err = jobs.List(b.Context(), client, "mail", jobs.Query{}); return err }
			require.NoError(b, list())
			require.Len(b, page.Jobs, min(b.N, 100))
			report("cancel-ms", func() error { _, err := jobs.Cancel(b.Context(), client, "mail", page.Jobs[0].Ref); return err })
			stop()
			report("count-ms", func() error { _, err := jobs.Count(b.Context(), client, "mail"); return err })
			report("list-ms", list)

			before, done := liveHeap(), make(chan error, 1)
			go func() { done <- list() }()
			peak := before
			for len(done) == 0 {
				peak = max(peak, liveHeap())
			}
			require.NoError(b, <-done)
			b.ReportMetric(float64(peak-before)/(1<<20), "list-heap-MiB")
		})
	}
}

func liveHeap() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func fillWaitTopic(b *testing.B, state jobs.State) (client *samsa.Client, stop func()) {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, broker.Close()) })
	client = broker.Client()
	require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "orders", Partitions: 6}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	for n := range int64(b.N) {
		rec := samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, n, 10), Value: make([]byte, 100)}
		if state == jobs.Scheduled {
			rec.Headers = []samsa.Header{samsa.NotBefore(time.Now().Add(time.Hour + time.Duration(n*7919%86400)*time.Second))}
		}
		producer.SendAsync(b.Context(), rec, nil)
	}
	require.NoError(b, producer.Close())
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error {
			return handle.Later(time.Hour, errors.New("the mail server is down"))
		})
	}()
	for n := (jobs.Counts{}); n.Scheduled+n.Retrying < b.N; n, _ = jobs.Count(ctx, client, "mail") {
		require.Empty(b, ended)
		time.Sleep(100 * time.Millisecond)
	}
	return client, func() { cancel(); require.NoError(b, <-ended) }
}
