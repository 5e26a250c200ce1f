// Package sleep provides a sleep that a context can interrupt.
package sleep

import (
	"context"
	"time"
)

// For waits for d. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool { return UntilEvent(ctx, nil, d) }

// UntilEvent waits for a receive from event, but at most for d. It returns false if ctx ends first.
func UntilEvent(ctx context.Context, event <-chan struct{}, d time.Duration) bool {
	if d <= 0 { // with a timer that has already expired, the result for a canceled ctx would be random
		return ctx.Err() == nil
	}
	select {
	case <-event:
	case <-time.After(d):
	case <-ctx.Done():
		return false
	}
	return true
}
