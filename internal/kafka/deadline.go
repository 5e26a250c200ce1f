package kafka

import (
	"context"
	"time"
)

// A reusableDeadline gives each of a connection's requests a timeout, reusing one context until a
// timeout expires. Calls to brokers are cheaper if they use the same context as earlier calls.
type reusableDeadline struct {
	ctx   context.Context
	timer *time.Timer // nil if ctx has not been created or has expired
}

// start returns a context that is canceled after d, unless stop is called first, or when parent is
// canceled. parent must be the same in every call.
func (l *reusableDeadline) start(parent context.Context, d time.Duration) context.Context {
	if l.timer != nil {
		l.timer.Reset(d)
		return l.ctx
	}
	ctx, cancel := context.WithCancelCause(parent)
	l.ctx, l.timer = ctx, time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return ctx
}

// stop disarms the timeout. The request must have finished all its work with the context.
func (l *reusableDeadline) stop() {
	if !l.timer.Stop() {
		l.timer = nil // ctx has expired, so start must create a new one
	}
}
