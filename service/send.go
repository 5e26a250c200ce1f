package service

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// sendToTopic implements [Topic.Send].
func (a *App) sendToTopic(ctx context.Context, d declaration, rec samsa.Record, options []SendOption) error {
	req := d.request(rec, options)
	if middleware := a.middleware.Load().sends; len(middleware) > 0 {
		return a.sendThrough(ctx, d, middleware, req)
	}
	return a.sendRequest(ctx, d, req)
}

// sendThrough is apart from sendToTopic, so that an App without middleware allocates no closure.
func (a *App) sendThrough(ctx context.Context, d declaration, middleware []SendMiddleware, req scheduler.Request) error {
	return sendThrough(ctx, middleware, req.Record, func(ctx context.Context, rec samsa.Record) error {
		changed := req
		changed.Record = rec
		return a.sendRequest(ctx, d, changed)
	})
}

func (a *App) sendRequest(ctx context.Context, d declaration, req scheduler.Request) error {
	use := usedToSend
	if isJob(req) {
		use = usedToSchedule
	}
	switch err := a.ensureForUse(ctx, d, use); {
	case err != nil:
		return denial.Explain(err, use.activity(), d.name)
	case use == usedToSchedule:
		return wrapJobError("send", d.name, req.ID, a.submitJob(ctx, req))
	}
	return a.sendPlain(ctx, req.Record)
}

// sendVia implements [Topic.SendVia].
func (a *App) sendVia(ctx context.Context, d declaration, rec samsa.Record, store func(context.Context, samsa.Record) error, options []SendOption) error {
	req := d.request(rec, options)
	if isJob(req) {
		return wrapSendError(d.name, fmt.Errorf("%w: only Topic.Send takes an ID or a due time; schedule the job in a handler of this record", samsa.ErrUnsupported))
	}
	declared, err := a.declare(d)
	if err != nil {
		return fmt.Errorf("service: %w", err)
	}
	declared.recordUse(usedToSend)
	return sendThrough(ctx, a.middleware.Load().sends, req.Record, store)
}

// request returns a record with the effects of the options.
func (d declaration) request(rec samsa.Record, options []SendOption) scheduler.Request {
	req := scheduler.Request{Record: rec, Window: d.idWindow, UniqueFor: d.unique.group}
	if len(options) == 0 {
		return req
	}
	o := jobOptions{req}
	for _, apply := range options {
		if apply != nil {
			apply(&o)
		}
	}
	return o.request
}

// inHandler reports whether ctx belongs to a handler whose transaction can include the App's records.
func (a *App) inHandler(ctx context.Context) bool {
	return ctx.Value(cluster.HandlerClientKey{}) == any(a.client)
}

// send sends a record to a topic that exists, as [Topic.Send] describes.
func (a *App) send(ctx context.Context, rec samsa.Record) error {
	if a.inHandler(ctx) {
		return handle.Send(ctx, rec)
	}
	_, err := a.producer.Send(ctx, rec)
	return denial.Explain(err, samsa.MaySend, rec.Topic)
}
