package otel_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/otel"
)

var (
	requested = service.JSON("requested", func(ride string) string { return ride })
	canceled  = service.JSON[string]("canceled", nil)
	reminders = service.JSON[string]("reminders", nil)
)

func openInstrumented(t *testing.T, c *samsatest.Cluster) *service.App {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = app.Close() })
	otel.Instrument(app)
	return app
}

// lineage returns the names of a span's ancestors and its own, oldest first.
func lineage(span trace.ReadOnlySpan) []string {
	for _, parent := range spanRecorder.Ended() {
		if parent.SpanContext().SpanID() == span.Parent().SpanID() {
			return append(lineage(parent), span.Name())
		}
	}
	return []string{span.Name()}
}

func spansNamed(name string) (found []trace.ReadOnlySpan) {
	for _, span := range spanRecorder.Ended() {
		if span.Name() == name {
			found = append(found, span)
		}
	}
	return found
}

func TestOneTraceFollowsARideThroughAllServices(t *testing.T) {
	spanRecorder.Reset()
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		api, matching, notification := openInstrumented(t, c), openInstrumented(t, c), openInstrumented(t, c)
		p := service.NewProcess(matching, "matching", service.JSONState[int]("rides"))
		service.On(p, requested, nil, func(ctx context.Context, _ string, _ *int) error {
			return service.SetTimer(ctx, "no driver", time.Minute)
		})
		p.OnTimer("no driver", func(ctx context.Context, ride string, _ *int) error { return canceled.Send(ctx, matching, ride) })
		service.Handle(notification, "notify", canceled, func(ctx context.Context, ride string) error {
			if _, attempt := handle.Current(ctx); attempt == 1 {
				return errors.New("planned failure")
			}
			return reminders.Send(ctx, notification, ride, service.ID(ride), service.After(time.Minute))
		})
		service.Handle(notification, "remind", reminders, func(context.Context, string) error { return nil })
		c.Go(t, matching.Run)
		stop := c.Go(t, notification.Run)

		ctx, request := global.Tracer("test").Start(t.Context(), "PUT /rides")
		require.NoError(t, requested.Create(ctx, api))
		var stored samsa.Record
		require.NoError(t, requested.SendVia(ctx, api, "ride-1", func(_ context.Context, rec samsa.Record) error { stored = rec; return nil }))
		request.End()
		_, err := api.Producer().Send(t.Context(), stored)
		require.NoError(t, err)
		c.Advance(t, 3*time.Minute)

		last := spansNamed("process reminders")
		require.Len(t, last, 1)
		names := lineage(last[0])
		require.Regexp(t, `^send matching\.timers-`, names[3])
		require.Equal(t, []string{
			"PUT /rides", "send requested", "process requested", names[3], "process matching/no driver", "send canceled", "process canceled",
			"send reminders", "process reminders",
		}, names)
		require.Len(t, spanRecorder.Ended(), len(names)+1)
		require.Equal(t, codes.Error, spansNamed("process canceled")[0].Status().Code)
		require.Subset(t, spanAttributes(last[0]), map[string]any{
			"messaging.consumer.group.name": "remind", "messaging.message.id": "ride-1", "messaging.samsa.delivery_attempt": int64(1),
			"messaging.operation.type": "process", "messaging.samsa.offset": int64(0),
		})

		const retries = "samsa.handler.results messaging.consumer.group.name=notify,messaging.destination.name=canceled,result=retry"
		require.Equal(t, int64(1), collectMetrics(t)[retries])
		stop()
		require.NotContains(t, collectMetrics(t), retries)
	})
}

func TestTracesStartAtRecordsAndCronRunsNotAtRun(t *testing.T) {
	spanRecorder.Reset()
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app := openInstrumented(t, c)
		service.Handle(app, "notify", canceled, func(context.Context, string) error { return nil })
		app.Cron("report", "@hourly", func(context.Context, time.Time) error { return nil })
		c.Go(t, func(ctx context.Context) error {
			ctx, span := global.Tracer("test").Start(ctx, "main")
			defer span.End()
			return app.Run(ctx)
		})
		samsatest.SeedKeyed(t, c, canceled, "untraced")
		c.Advance(t, time.Hour)
		for _, name := range []string{"process canceled", "process report"} {
			require.False(t, spansNamed(name)[0].Parent().IsValid(), name)
		}

		const traceID = "0af7651916cd43dd8448eb211c80319c"
		require.NoError(t, canceled.Send(t.Context(), app, "passed on", service.Header("traceparent", "00-"+traceID+"-b7ad6b7169203331-01")))
		c.WaitIdle(t)
		require.Equal(t, traceID, spansNamed("process canceled")[1].SpanContext().TraceID().String())
	})
}

func TestBatchStartsATraceWithLinksToItsRecords(t *testing.T) {
	spanRecorder.Reset()
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app := openInstrumented(t, c)
		service.HandleBatch(app, "archive", requested, func(context.Context, []string) error { return nil })
		for _, ride := range []string{"a", "b"} {
			require.NoError(t, requested.Send(t.Context(), app, ride))
		}
		c.Go(t, app.Run)
		c.WaitIdle(t)
	})
	calls := spansNamed("process requested")
	require.Len(t, calls, 1)
	require.False(t, calls[0].Parent().IsValid())
	var want, linked []string
	for _, span := range spansNamed("send requested") {
		want = append(want, span.SpanContext().SpanID().String())
	}
	for _, link := range calls[0].Links() {
		linked = append(linked, link.SpanContext.SpanID().String())
	}
	require.Len(t, linked, 2)
	require.ElementsMatch(t, want, linked)
}
