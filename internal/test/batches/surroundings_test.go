package batches

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

func TestMiddlewareSeesOnlyTheHeadersThatAllRecordsShare(t *testing.T) {
	for want, tenants := range map[string][]string{"ann": {"ann", "ann"}, "": {"ann", "bob", "ann"}} {
		synctest.Test(t, func(t *testing.T) {
			c := setup(t, 1)
			app := open(t, c)
			for n, tenant := range tenants {
				require.NoError(t, lines.Send(t.Context(), app, Line{N: n}, service.Header("tenant", tenant), service.Header("region", "north")))
			}
			var calls []service.Call
			var current samsa.Record
			app.UseForHandlers(func(ctx context.Context, call service.Call, next func(context.Context) error) error {
				calls = append(calls, call)
				current, _ = handle.Current(ctx)
				return next(ctx)
			})
			service.HandleBatch(app, "logs", lines, new(sink).insert)
			c.Go(t, app.Run)
			c.WaitIdle(t)

			require.Len(t, calls, 1)
			for _, rec := range []samsa.Record{calls[0].Record, current} {
				tenant, _ := rec.Header("tenant")
				region, _ := rec.Header("region")
				require.Equal(t, []string{want, "north"}, []string{string(tenant), string(region)})
			}
			for n, rec := range calls[0].Batch {
				tenant, _ := rec.Header("tenant")
				require.Equal(t, tenants[n], string(tenant))
			}
		})
	}
}

func TestGroupSwitchesToSingleRecordsAndIsRenamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1, backlog(3000, 4)...), &sink{refuse: downFor(time.Hour, handle.Later(time.Hour, nil))}
		down := s.refuse
		s.refuse = func(batch []Line) error {
			if len(s.stored) == 0 {
				return nil
			}
			return down(batch)
		}
		stop := s.start(t, c, usual)
		s.expect(t, 1000, time.Minute)
		time.Sleep(time.Minute)
		stop()

		s.refuse = nil
		stop = start(t, c, func(app *service.App) {
			service.Handle(app, "logs", lines, func(ctx context.Context, l Line) error { return s.insert(ctx, []Line{l}) })
		})
		time.Sleep(5 * time.Second)
		stop()
		require.Greater(t, len(s.snapshot().stored), 1000)

		start(t, c, func(app *service.App) {
			service.HandleBatch(app, "archive", lines, s.insert, func(c *handle.Config) { c.FormerGroup = "logs" })
		})
		s.expect(t, 3000, time.Minute)
	})
}

// deploy runs fn in a service that is restarted after each crash.
func deploy(t *testing.T, c *samsatest.Cluster, fn func(context.Context, *service.App, []Line) error, options ...service.HandlerOption) *samsatest.Deployment {
	return c.Deploy(t, func(client *samsa.Client) (samsatest.Service, error) {
		app, err := service.Open(t.Context(), service.Config{Client: client, Logger: slog.New(slog.DiscardHandler)})
		if err == nil {
			service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []Line) error { return fn(ctx, app, batch) }, options...)
		}
		return app, err
	})
}

func TestRecordThatCrashesTheProcessIsTheOnlyDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1, backlog(600, 1)...), new(sink)
		var deployment atomic.Pointer[samsatest.Deployment]
		var crashes atomic.Int32
		deployment.Store(deploy(t, c, func(ctx context.Context, _ *service.App, batch []Line) error {
			if !slices.Contains(batch, Line{"job-0", 590}) {
				return s.insert(ctx, batch)
			}
			crashes.Add(1)
			go deployment.Load().Crash()
			<-ctx.Done()
			return ctx.Err()
		}, usual, func(c *handle.Config) { c.Attempts = 1 }))
		s.expect(t, 599, time.Hour)
		require.Equal(t, []string{record(590, 1).Value}, deadLetters(t, c))
		require.EqualValues(t, 3+1, crashes.Load())
	})
}

func TestOutputOfABatchSurvivesEachExploredFault(t *testing.T) {
	copies := service.JSON("copies", lines.Key)
	samsatest.Exploration{Runs: 30}.Run(t, func(t *testing.T, c *samsatest.Cluster) {
		deploy(t, c, func(ctx context.Context, app *service.App, batch []Line) error {
			for _, l := range batch {
				if err := copies.Send(ctx, app, l); err != nil {
					return err
				}
			}
			return nil
		})
		samsatest.SeedKeyed(t, c, lines, Line{"a", 0}, Line{"a", 1}, Line{"b", 2})
		c.WaitIdle(t)
		requireOrder(t, samsatest.CollectValues(t, c, copies.Codec, 3))
	})
}

func TestCanceledJobLeavesItsRunningBatch(t *testing.T) {
	for canceled := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c, s := setup(t, 1, backlog(3, 1)...), new(sink)
			start(t, c, func(app *service.App) {
				service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []Line) error {
					if len(batch) == 3 {
						<-ctx.Done()
						return ctx.Err()
					}
					return s.insert(ctx, batch)
				})
			})
			time.Sleep(10 * time.Second)
			page, err := jobs.List(t.Context(), c.Client(), "logs", jobs.Query{})
			require.NoError(t, err)
			i := slices.IndexFunc(page.Jobs, func(j jobs.Job) bool { return int(j.Record.Offset) == canceled })
			_, err = jobs.Cancel(t.Context(), c.Client(), "logs", page.Jobs[i].Ref)
			require.NoError(t, err)
			got := s.expect(t, 2, time.Second)
			require.NotContains(t, got.stored, Line{"job-0", canceled})
			c.WaitIdle(t)
		})
	}
}

func TestEachUniqueJobOfABatchIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := samsatest.Setup(t), lines
		topic = topic.UniqueUntilHandled("logs")
		app, s := open(t, c), new(sink)
		service.HandleBatch(app, "logs", topic, s.insert)
		c.Go(t, app.Run)
		for round := range 2 {
			for n := range 5 {
				require.NoError(t, topic.Send(t.Context(), app, Line{"job", 5*round + n}, service.ID(fmt.Sprint(n)), service.RejectRepeat()))
			}
			c.WaitIdle(t)
		}
		s.expect(t, 10, time.Second)
	})
}
