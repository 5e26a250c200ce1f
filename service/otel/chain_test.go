package otel_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	global "go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/otel"
)

// withTenant sets the global propagator for one test, and returns a context with baggage.
func withTenant(t *testing.T, propagators ...propagation.TextMapPropagator) context.Context {
	global.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagators...))
	t.Cleanup(func() { global.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator()) })
	bag, err := baggage.Parse("tenant=north")
	require.NoError(t, err)
	return baggage.ContextWithBaggage(t.Context(), bag)
}

func TestInjectWritesEachHeaderOfTheGlobalPropagatorOnce(t *testing.T) {
	ctx := withTenant(t, propagation.TraceContext{}, propagation.Baggage{})
	rec := samsa.Record{Headers: []samsa.Header{{Key: "baggage", Value: []byte("tenant=south")}}}
	require.Equal(t, rec, otel.Inject(t.Context(), rec))
	require.Equal(t, []samsa.Header{{Key: "baggage", Value: []byte("tenant=north")}}, otel.Inject(ctx, rec).Headers)

	ctx, span := global.Tracer("test").Start(ctx, "request")
	defer span.End()
	require.Len(t, otel.Inject(ctx, rec).Headers, 2)
	require.Equal(t, "tenant=south", string(rec.Headers[0].Value))
}

func TestRecurringTimersAndJobsStartLinkedTracesAndKeepTheirBaggage(t *testing.T) {
	spanRecorder.Reset()
	synctest.Test(t, func(t *testing.T) {
		ctx := withTenant(t, propagation.Baggage{})
		c := samsatest.Setup(t)
		app := openInstrumented(t, c)
		p := service.NewProcess(app, "polls", service.JSONState[int]("rides"))
		service.On(p, requested, nil, func(ctx context.Context, _ string, _ *int) error {
			return service.SetTimer(ctx, "poll", time.Minute)
		})
		p.OnTimer("poll", func(ctx context.Context, ride string, _ *int) error {
			assert.Equal(t, "tenant=north", baggage.FromContext(ctx).String())
			return requested.Send(ctx, app, ride) // the cycle leads through a topic
		})
		remind := func(ctx context.Context, ride string) error {
			assert.Equal(t, "tenant=north", baggage.FromContext(ctx).String())
			return reminders.Send(ctx, app, ride, service.After(time.Minute))
		}
		service.Handle(app, "remind", reminders, remind)
		c.Go(t, app.Run)
		require.NoError(t, requested.Send(ctx, app, "ride-1"))
		require.NoError(t, remind(ctx, "ride-1"))
		c.Advance(t, 25*time.Minute)

		for _, name := range []string{"process polls/poll", "process reminders"} {
			spans := spansNamed(name)
			var roots []int
			for i, span := range spans {
				if !span.Parent().IsValid() {
					roots = append(roots, i)
					require.Equal(t, spans[i-1].SpanContext().TraceID(), span.Links()[0].SpanContext.TraceID())
				}
			}
			require.Equal(t, []int{10, 21}, roots, name)
		}
	})
}
