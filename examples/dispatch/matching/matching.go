// Package matching gives each ride to the first driver who accepts it in time.
package matching

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/examples/dispatch/events"
	"github.com/samsalog/samsa/service"
)

type ride struct {
	events.Decision
	Decided bool
}

// Register cancels the rides that no driver accepts within timeout. An acceptance may be handled before its request.
func Register(app *service.App, timeout time.Duration) {
	app.Sends(events.Decided)
	decide := func(ctx context.Context, r *ride) error {
		r.Decided = true
		return errors.Join(service.ClearTimer(ctx, "no driver"), events.Decided.Send(ctx, app, r.Decision))
	}
	rides := service.NewProcess(app, "matching", service.StructState[ride]("matching.rides"))
	service.On(rides, events.Requested, events.Request.RideID, func(ctx context.Context, request events.Request, r *ride) error {
		if r.Ride != "" {
			return nil // a repeated request
		}
		r.Request = request
		if r.Driver != "" {
			return decide(ctx, r)
		}
		return service.SetTimer(ctx, "no driver", timeout)
	})
	service.On(rides, events.Accepted, events.Acceptance.RideID, func(ctx context.Context, a events.Acceptance, r *ride) error {
		if r.Decided || r.Driver != "" {
			return nil
		}
		if r.Driver = a.Driver; r.Ride == "" {
			return nil
		}
		return decide(ctx, r)
	})
	rides.OnTimer("no driver", func(ctx context.Context, _ string, r *ride) error { return decide(ctx, r) })
	rides.ExpireAfter(24 * time.Hour)
}
