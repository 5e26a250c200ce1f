package service

import (
	"context"
	"flag"
	"log/slog"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

var benchRecords = flag.Int("process.records", 10_000, "number of records or timers in the benchmarks of a process")

var (
	benchFirst  = JSON("first", func(r rideRequest) string { return r.Ride })
	benchSecond = JSON("second", func(r rideRequest) string { return r.Ride })
)

// A backlogRun is an App on the real disk whose handlers work off a backlog.
type backlogRun struct {
	*App
	b     *testing.B
	calls atomic.Int64
	done  chan struct{}
}

func newBacklogRun(b *testing.B, keys int, inputs ...Topic[rideRequest]) *backlogRun {
	app, err := Open(b.Context(), Config{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler), MaxJobIDs: -1, MaxStateKeys: -1})
	require.NoError(b, err)
	for _, topic := range inputs {
		require.NoError(b, topic.Create(b.Context(), app))
	}
	for i := range *benchRecords {
		rec, err := inputs[i%len(inputs)].Record(rideRequest{Ride: "ride-" + strconv.Itoa(i/len(inputs)%keys), Rider: "a rider"})
		require.NoError(b, err)
		app.Producer().SendAsync(b.Context(), rec, nil) // Flush reports any failure
	}
	require.NoError(b, app.Producer().Flush(b.Context()))
	return &backlogRun{App: app, b: b, done: make(chan struct{})}
}

func (r *backlogRun) count(_ context.Context, _ rideRequest, n *int) error {
	if *n++; r.calls.Add(1) == int64(*benchRecords) {
		close(r.done)
	}
	return nil
}

// finish runs the App until the backlog is gone, and returns the records per second.
func (r *backlogRun) finish() float64 {
	began := time.Now()
	go func() { _ = r.Run(r.b.Context()) }()
	<-r.done
	return float64(*benchRecords) / time.Since(began).Seconds()
}

// BenchmarkProcess compares a process with two inputs to a handler with state, on a backlog with ten records per key.
//
//	go test ./service -run - -bench 'Process$' -benchtime 3x -process.records 500000
func BenchmarkProcess(b *testing.B) {
	var state, process float64
	for b.Loop() {
		r := newBacklogRun(b, *benchRecords/10, benchFirst)
		HandleState(r.App, "count", benchFirst, scriptCounts, r.count)
		state += r.finish()
		require.NoError(b, r.Close())

		r = newBacklogRun(b, *benchRecords/10, benchFirst, benchSecond)
		p := NewProcess(r.App, "count", scriptCounts)
		On(p, benchFirst, benchFirst.Key, r.count)
		On(p, benchSecond, benchSecond.Key, r.count)
		process += r.finish()
		require.NoError(b, r.Close())
	}
	b.ReportMetric(state/float64(b.N), "state-records/s")
	b.ReportMetric(process/float64(b.N), "process-records/s")
	b.ReportMetric(process/state, "ratio")
}

// BenchmarkTimerMemory compares the heap of a process in which each key has nothing, a timer or a job.
// A timer and a job take about 120 B each. Without the index by key, each key of the state takes 115 B more.
//
//	go test ./service -run - -bench TimerMemory -benchtime 1x -process.records 1000000
func BenchmarkTimerMemory(b *testing.B) {
	heapWith := func(group string, extra func(context.Context, *App, rideRequest) error) float64 {
		r := newBacklogRun(b, *benchRecords, benchFirst)
		defer r.Close()
		p := NewProcess(r.App, "count", scriptCounts)
		p.OnTimer("t", func(context.Context, string, *int) error { return nil })
		On(p, benchFirst, benchFirst.Key, func(ctx context.Context, req rideRequest, n *int) error {
			if err := extra(ctx, r.App, req); err != nil {
				return err
			}
			return r.count(ctx, req, n)
		})
		Handle(r.App, "reader", benchSecond, func(context.Context, rideRequest) error { return nil })
		r.finish()
		for group != "" {
			if counts, err := jobs.Count(b.Context(), r.Client(), group); err == nil && counts.Scheduled == *benchRecords {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		runtime.GC()
		runtime.GC() // empties the pools
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / float64(*benchRecords)
	}
	for b.Loop() {
		keys := heapWith("", func(context.Context, *App, rideRequest) error { return nil })
		timers := heapWith(topics.TimerGroup("count"), func(ctx context.Context, _ *App, _ rideRequest) error { return SetTimer(ctx, "t", time.Hour) })
		delayed := heapWith("reader", func(ctx context.Context, a *App, req rideRequest) error {
			return benchSecond.Send(ctx, a, req, ID(req.Ride), After(time.Hour))
		})
		b.ReportMetric(keys, "B/key")
		b.ReportMetric(timers-keys, "B/timer")
		b.ReportMetric(delayed-keys, "B/job")
	}
}
