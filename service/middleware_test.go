package service

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

type tenantKey struct{}

// A tenantTracer carries a tenant from the context of each send to that of its handler, and lists the calls.
type tenantTracer struct {
	mu    sync.Mutex
	calls []string
}

func traceTenants(a *App) *tenantTracer {
	tracer := new(tenantTracer)
	a.UseForSends(func(ctx context.Context, rec samsa.Record, next func(context.Context, samsa.Record) error) error {
		if tenant, ok := ctx.Value(tenantKey{}).([]byte); ok {
			rec.Headers = append(slices.Clip(rec.Headers), samsa.Header{Key: "tenant", Value: tenant})
		}
		return next(ctx, rec)
	})
	a.UseForHandlers(func(ctx context.Context, call Call, next func(context.Context) error) error {
		var tenant []byte
		for _, h := range call.Record.Headers {
			if h.Key == "tenant" {
				tenant = append(tenant, h.Value...)
			}
		}
		source := call.Record.Topic + call.Timer
		if call.Cron {
			source = "cron"
		}
		tracer.mu.Lock()
		tracer.calls = append(tracer.calls, fmt.Sprintf("%s: %s of %s, attempt %d", call.Group, source, tenant, call.Attempt))
		tracer.mu.Unlock()
		return next(context.WithValue(ctx, tenantKey{}, tenant))
	})
	return tracer
}

func TestMiddlewareFollowsARecordThroughJobsRetriesStatesAndTimers(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		Handle(s.App, "first", inbox, func(ctx context.Context, _ string) error {
			if _, attempt := handle.Current(ctx); attempt == 1 {
				return errPlanned
			}
			return scriptCommands.Send(ctx, s.App, "k set a 20m, count", After(time.Minute))
		})
		HandleState(s.App, "second", scriptCommands, JSONState[int]("seen"), func(context.Context, string, *int) error { return nil })
		Handle(s.App, "last", decisions, ignoreValue)
		s.Cron("report", "30 0 * * *", func(context.Context, time.Time) error { return nil })
		tracer := traceTenants(s.App)
		stop := c.Go(t, s.Run)
		require.NoError(t, inbox.Send(context.WithValue(t.Context(), tenantKey{}, []byte("x")), s.App, "v", ID("id")))
		c.Advance(t, 5*time.Minute)
		s.run("k set a 40m") // the timer keeps the headers of its job
		c.Advance(t, time.Hour)
		stop()
		require.ElementsMatch(t, []string{
			"first: inbox of x, attempt 1", "first: inbox of x, attempt 2", "second: commands of x, attempt 1", "script: commands of x, attempt 1",
			"second: commands of , attempt 1", "script: commands of , attempt 1",
			"report: cron of , attempt 1", "script: a of x, attempt 1", "last: decisions of x, attempt 1",
		}, tracer.calls)
	})
}

func TestMiddlewareRunsInOrderAndMayRefuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		for _, name := range []string{"outer", "inner"} {
			f.UseForSends(func(ctx context.Context, rec samsa.Record, next func(context.Context, samsa.Record) error) error {
				switch string(rec.Key) {
				case "refused":
					return errPlanned
				case "moved":
					rec.Topic = "outbox"
				}
				rec.Headers = append(slices.Clip(rec.Headers), samsa.Header{Key: name})
				return next(ctx, rec)
			})
		}
		require.ErrorIs(t, inbox.Send(t.Context(), f.App, "refused"), errPlanned)
		require.ErrorContains(t, inbox.Send(t.Context(), f.App, "moved"), `changed the topic of a record from "inbox" to "outbox"`)

		var keys []string
		store := func(_ context.Context, rec samsa.Record) error {
			for _, h := range rec.Headers {
				keys = append(keys, h.Key)
			}
			return nil
		}
		require.NoError(t, inbox.SendVia(t.Context(), f.App, "v", store, Header("own", ""), nil))
		require.Equal(t, []string{"content-type", "own", "outer", "inner"}, keys)
		require.ErrorIs(t, inbox.SendVia(t.Context(), f.App, "v", store, After(time.Hour)), samsa.ErrUnsupported)
		require.ErrorContains(t, inbox.With(samsa.TopicConfig{Partitions: 1}).SendVia(t.Context(), f.App, "v", store), "two declarations")
		require.Empty(t, unexported.KnownTopics(f.Client()))
	})
}

func TestTimerThatMiddlewareSkipsIsNoLongerSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		s.UseForHandlers(func(ctx context.Context, call Call, next func(context.Context) error) error {
			if call.Timer != "" {
				return nil
			}
			return next(ctx)
		})
		c.Go(t, s.Run)
		s.run("k set a 1m")
		c.Advance(t, time.Minute)
		s.requireDecisions()
		require.False(t, s.hasKey("k"))
	})
}

func TestNilOrLateMiddlewareFailsTheApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		f.UseForSends(nil)
		require.ErrorIs(t, f.Run(t.Context()), errNilFunction)

		f = openFixture(t, Config{})
		stop := f.goRun()
		synctest.Wait()
		traceTenants(f.App)
		require.ErrorIs(t, stop(), errLate)
	})
}

func TestDefaultOptionsPrecedeThoseOfAHandler(t *testing.T) {
	workers := func(n int) HandlerOption { return func(c *handle.Config) { c.Workers = n } }
	a := &App{deployment: new(deployment), handlerOptions: []HandlerOption{workers(2), MaxOutage(time.Hour)}}
	require.Equal(t, 2, a.handlerConfig("mail", "inbox", workers(1), nil).Workers)
	cfg := a.handlerConfig("mail", "inbox", nil, []HandlerOption{workers(3)})
	require.Equal(t, []any{3, time.Hour}, []any{cfg.Workers, cfg.MaxOutage})
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{HandlerOptions: []HandlerOption{nil}})
		Handle(f.App, "mail", inbox, ignoreValue)
		require.ErrorContains(t, f.Run(t.Context()), "entry of Config.HandlerOptions 1 is nil")
	})
}

func TestMiddlewareCannotDetachAHandlerFromItsTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		f.UseForHandlers(func(_ context.Context, _ Call, next func(context.Context) error) error {
			return handle.Permanent(next(t.Context()))
		})
		f.Sends(decisions)
		Handle(f.App, "matching", requests, func(ctx context.Context, r rideRequest) error { return decisions.Send(ctx, f.App, r.Ride) })
		c.Go(t, f.Run)
		f.request("a")
		c.WaitIdle(t)
		f.requireDecisions()
		require.Contains(t, fmt.Sprint(f.deadLetterErrors("matching")), "an unrelated context")
	})
}
