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
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-event:
		return true
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
