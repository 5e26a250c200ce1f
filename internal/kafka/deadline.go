package kafka

import (
	"context"
	"time"
)

// A limit is the context of one request after another, each with a time of its own. Calls to brokers cost less if they
// bear the same context as those before.
type limit struct {
	ctx   context.Context
	timer *time.Timer // nil: there is no context yet, or it has ended
}

// begin returns a context that ends after d, unless [limit.end] comes first. It ends with the connection's context too,
// which is always the same.
func (l *limit) begin(conn context.Context, d time.Duration) context.Context {
	if l.timer != nil {
		l.timer.Reset(d)
		return l.ctx
	}
	ctx, cancel := context.WithCancelCause(conn)
	l.ctx, l.timer = ctx, time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx
}

// end says that the request is done, with all that it has started.
func (l *limit) end() {
	if !l.timer.Stop() {
		l.timer = nil // the time was over
	}
}
