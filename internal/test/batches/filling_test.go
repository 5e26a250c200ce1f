package batches

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestCallStartsAsSoonAsItsBatchIsFull(t *testing.T) {
	size := len(record(0, 0).Value)
	for name, c := range map[string]struct {
		records, bytes int
		want           []int
	}{
		"too few records": {10, 0, nil},
		"enough records":  {9, 0, []int{9}},
		"too few bytes":   {100, 9*size + 1, nil},
		"enough bytes":    {100, 9 * size, []int{9}},
		"too many bytes":  {100, 9*size - 1, []int{8}},
		"large records":   {100, 1, slices.Repeat([]int{1}, 9)},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, s := setup(t, 1, backlog(9, 0)...), new(sink)
			s.start(t, cluster, service.Batch(c.records, time.Hour), func(cfg *handle.Config) { cfg.BatchBytes = c.bytes })
			time.Sleep(time.Minute)
			require.Equal(t, c.want, s.snapshot().sizes, name)
		})
	}
}

func TestBatchWithoutAWaitGrowsOnlyDuringThePreviousCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1), new(sink)
		s.start(t, c, service.Batch(1000, 0))
		c.WaitIdle(t)
		sender, began := open(t, c), time.Now()
		defer sender.Close()
		for n := range 5 {
			require.NoError(t, lines.Send(t.Context(), sender, Line{"job", n}))
			time.Sleep(insertTime / 10)
		}
		got := s.expect(t, 5, time.Second)
		require.Equal(t, []int{1, 4}, got.sizes)
		require.Less(t, got.starts[0].Sub(began), insertTime/10)
	})
}

func TestBatchBeyondOnePartitionsLimitDoesNotWait(t *testing.T) {
	for partitions, wantSize := range map[int]int{1: 1200, 4: 4000} {
		synctest.Test(t, func(t *testing.T) {
			c, s := setup(t, partitions, backlog(6*wantSize, 6*wantSize)...), new(sink)
			s.start(t, c, service.Batch(10_000, time.Second))
			got := s.expect(t, 6*wantSize, 10*time.Second)
			for i := range 3 {
				require.GreaterOrEqual(t, got.sizes[i], wantSize)
				require.LessOrEqual(t, got.sizes[i], partitions*1350)
				require.Less(t, got.starts[i+1].Sub(got.starts[i]), 2*insertTime)
			}
		})
	}
}

func TestSlowSinkGetsFullBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := setup(t, 1, backlog(5000, 4)...)
		s := new(sink)
		start(t, c, func(app *service.App) {
			service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []Line) error {
				time.Sleep(5 * time.Second)
				return s.insert(ctx, batch)
			}, usual)
		})
		require.Equal(t, slices.Repeat([]int{1000}, 5), s.expect(t, 5000, time.Minute).sizes)
	})
}

func TestBacklogInTheWaitTopicReturnsInLargeBatches(t *testing.T) {
	for _, keys := range []int{2, 3000} {
		synctest.Test(t, func(t *testing.T) {
			c, s := setup(t, 1, backlog(3000, keys)...), new(sink)
			end := time.Now().Add(time.Minute)
			start(t, c, func(app *service.App) {
				service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []Line) error {
					if wait := time.Until(end); wait > 0 {
						return slices.Repeat(handle.Results{handle.Later(wait, nil)}, len(batch))
					}
					return s.insert(ctx, batch)
				}, usual)
			})
			time.Sleep(50 * time.Second)
			topics, err := c.Client().Topics(t.Context())
			require.NoError(t, err)
			require.Contains(t, fmt.Sprint(topics), "logs.wait-")
			require.LessOrEqual(t, s.expect(t, 3000, 20*time.Second).calls, 8, "%d keys", keys)
		})
	}
}

func TestBatchOptionIsOnlyForBatchHandlers(t *testing.T) {
	single := func(context.Context, Line) error { return nil }
	synctest.Test(t, func(t *testing.T) {
		c := setup(t, 1, backlog(6, 1)...)
		for _, wait := range []time.Duration{0, time.Second} {
			app := open(t, c)
			service.Handle(app, "mail", lines, single, service.Batch(10, wait))
			require.ErrorContains(t, app.Run(t.Context()), "use HandleBatch")
		}

		app, err := service.Open(t.Context(), service.Config{Client: c.Client(), HandlerOptions: []service.HandlerOption{service.Batch(3, time.Hour)}})
		require.NoError(t, err)
		s := new(sink)
		service.Handle(app, "mail", lines, single)
		service.HandleBatch(app, "logs", lines, s.insert)
		c.Go(t, app.Run)
		c.WaitIdle(t)
		require.Equal(t, []int{3, 3}, s.snapshot().sizes)
		batches := app.HandlerStats().Topics()
		logs := batches[slices.IndexFunc(batches, func(s handle.TopicStats) bool { return s.Group == "logs" && s.Topic == "lines" })]
		require.Equal(t, handle.BatchSizes{Buckets: [9]int64{1: 2}, Sum: 6}, logs.Batches)
		require.EqualValues(t, 6, logs.Handled)

		metrics := httptest.NewRecorder()
		app.Probes().ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		require.Contains(t, metrics.Body.String(), `samsa_handler_batch_records_bucket{group="logs",topic="lines",le="4"} 2`)
		require.NotContains(t, metrics.Body.String(), `samsa_handler_batch_records_count{group="mail"`)
	})
}

func TestBadBatchSettingsFailTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := setup(t, 1)
		for field, option := range map[string]service.HandlerOption{
			"BatchSize":  service.Batch(-1, time.Second),
			"BatchWait":  service.Batch(10, -time.Second),
			"BatchBytes": func(c *handle.Config) { c.BatchBytes = -1 },
		} {
			app := open(t, c)
			service.HandleBatch(app, "logs", lines, new(sink).insert, option)
			require.ErrorContains(t, app.Run(t.Context()), field)
		}
	})
}
