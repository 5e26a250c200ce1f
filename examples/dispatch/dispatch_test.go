package dispatch

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/samsalog/samsa/examples/dispatch/analytics"
	"github.com/samsalog/samsa/examples/dispatch/city"
	"github.com/samsalog/samsa/examples/dispatch/events"
	"github.com/samsalog/samsa/examples/dispatch/matching"
	"github.com/samsalog/samsa/examples/dispatch/notification"
	"github.com/samsalog/samsa/examples/dispatch/payment"
	"github.com/samsalog/samsa/examples/rides/trips"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	samsaotel "github.com/samsalog/samsa/service/otel"
)

const timeout = 2 * time.Minute

// deploy runs a service, and checks in the end that it has declared all that it uses.
func deploy(t *testing.T, c *samsatest.Cluster, register func(*service.App)) (app *service.App, stop func()) {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	samsaotel.Instrument(app)
	register(app)
	declared := app.Grants("service")
	t.Cleanup(func() { require.Equal(t, declared, app.Grants("service")) })
	return app, c.Go(t, app.Run)
}

func registerMatching(app *service.App) { matching.Register(app, timeout) }

func readEarnings(t *testing.T, db *sql.DB) map[string]int {
	rows, err := db.QueryContext(t.Context(), "SELECT driver, cents FROM earnings")
	require.NoError(t, err)
	defer rows.Close()
	earnings := make(map[string]int)
	for rows.Next() {
		var driver string
		var cents int
		require.NoError(t, rows.Scan(&driver, &cents))
		earnings[driver] = cents
	}
	require.NoError(t, rows.Err())
	return earnings
}

func TestRideThatWasAcceptedDuringAnOutageIsNotCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		_, stop := deploy(t, c, registerMatching)
		accepted, lonely := events.Request{Ride: "accepted"}, events.Request{Ride: "lonely"}
		samsatest.SeedKeyed(t, c, events.Requested, accepted, lonely)
		c.WaitIdle(t)
		stop()
		samsatest.SeedKeyed(t, c, events.Accepted, events.Acceptance{Ride: "accepted", Driver: "first"})
		c.Advance(t, time.Hour)

		deploy(t, c, registerMatching)
		c.WaitIdle(t)
		samsatest.SeedKeyed(t, c, events.Accepted, events.Acceptance{Ride: "accepted", Driver: "second"}, events.Acceptance{Ride: "lonely", Driver: "late"})
		c.WaitIdle(t)
		require.ElementsMatch(t, []events.Decision{{Request: accepted, Driver: "first"}, {Request: lonely}}, samsatest.CollectKeyed(t, c, events.Decided, 2))
	})
}

func TestRepeatedRequestDecidesARideOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		deploy(t, c, registerMatching)
		accepted, lonely := events.Request{Ride: "accepted"}, events.Request{Ride: "lonely"}
		samsatest.SeedKeyed(t, c, events.Accepted, events.Acceptance{Ride: "accepted", Driver: "first"})
		for range 2 {
			samsatest.SeedKeyed(t, c, events.Requested, accepted, lonely)
			c.Advance(t, 2*timeout)
		}
		want := []events.Decision{{Request: accepted, Driver: "first"}, {Request: lonely}}
		require.ElementsMatch(t, want, samsatest.CollectKeyed(t, c, events.Decided, 0))
	})
}

func TestWindowIsWholeAfterAnOutageAndALateRideAddsACount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		start := time.Now().UTC().Truncate(time.Hour)
		for _, ride := range city.Plan("ride", make([]trips.Trip, 300)) {
			ride.At = start.Add(time.Minute)
			samsatest.SeedKeyed(t, c, events.Requested, ride.Request)
		}
		c.Advance(t, time.Hour)
		deploy(t, c, analytics.Register)
		c.WaitIdle(t)
		samsatest.SeedKeyed(t, c, events.Requested, events.Request{Zone: "unknown", At: start})
		c.WaitIdle(t)
		require.Equal(t, []events.ZoneCount{{Zone: "unknown", Start: start, Rides: 300}, {Zone: "unknown", Start: start, Rides: 1}},
			samsatest.CollectKeyed(t, c, events.Counted, 2))
	})
}

func TestOneTraceFollowsARideThroughAllServices(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans)))
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		db, err := payment.OpenDatabase(t.Context(), filepath.Join(t.TempDir(), "payment.db"))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		var messages sync.Map
		deploy(t, c, registerMatching)
		deploy(t, c, analytics.Register)
		deploy(t, c, func(app *service.App) { payment.Register(app, db) })
		deploy(t, c, func(app *service.App) {
			notification.Register(app, func(_ context.Context, _, id, text string) error { messages.Store(id, text); return nil })
		})
		app, _ := deploy(t, c, city.Register)

		ctx, request := otel.Tracer("test").Start(t.Context(), "PUT /rides")
		require.NoError(t, city.Play(ctx, app, city.Plan("ride", []trips.Trip{{Pickup: time.Now(), Cents: 1250}})[0]))
		request.End()
		c.Advance(t, time.Hour+time.Minute)

		require.Equal(t, map[string]int{"driver-0": 1250}, readEarnings(t, db))
		for id, want := range map[string]string{"decision": "driver-0 is on the way.", "receipt": "You have paid $12.50.", "rating": "How was your ride?"} {
			text, _ := messages.Load("ride-0/" + id)
			require.Equal(t, want, text)
		}
		var names []string
		for _, span := range spans.Ended() {
			require.Equal(t, request.SpanContext().TraceID(), span.SpanContext().TraceID(), span.Name())
			names = append(names, span.Name())
		}
		require.Subset(t, names, []string{
			"process ride_accepted", "process ride_decided", "send ride_paid", "process ride_paid", "process notification.ratings",
			"process analytics/close", "process zone_counts",
		})
	})
}
