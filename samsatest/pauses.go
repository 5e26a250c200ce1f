package samsatest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
)

// In real time, a service is also silent or late while its process is not running: the machine is busy, or the
// runtime has stopped all goroutines. This file measures those pauses, so that no wait counts them.

const (
	pauseCheckInterval = 10 * time.Millisecond

	// maxCheckGap is the longest time between two checks in a running process. The scheduler prefers a goroutine
	// whose timer has expired, so a service that keeps all threads busy causes no longer gap.
	maxCheckGap = 50 * time.Millisecond
)

// A pauseLog holds the periods in which the process did not run. A nil log has none.
type pauseLog struct {
	mu        sync.Mutex
	lastCheck time.Time
	pauses    []pause // oldest first
}

type pause struct{ from, until time.Time }

func (p pause) lengthAfter(t time.Time) time.Duration {
	return max(0, min(p.until.Sub(p.from), p.until.Sub(t)))
}

// watchPauses records pauses until stop is called.
func watchPauses() (_ *pauseLog, stop func()) {
	l := &pauseLog{lastCheck: time.Now()}
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, pauseCheckInterval) {
			l.check()
		}
	})
	return l, func() {
		cancel()
		watcher.Wait()
	}
}

// check records a pause if the previous check is too long ago.
func (l *pauseLog) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if due := l.lastCheck.Add(maxCheckGap); now.After(due) {
		l.pauses = append(l.pauses, pause{from: due, until: now})
	}
	l.lastCheck = now
}

// pausedSince returns the total length of the pauses after t, and that of the longest.
func (l *pauseLog) pausedSince(t time.Time) (total, longest time.Duration) {
	if l == nil {
		return 0, 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// After a pause, the caller may run before the watcher has recorded it.
	total = pause{from: l.lastCheck.Add(maxCheckGap), until: time.Now()}.lengthAfter(t)
	longest = total
	for _, p := range slices.Backward(l.pauses) {
		length := p.lengthAfter(t)
		if length == 0 {
			break
		}
		total += length
		longest = max(longest, length)
	}
	return total, longest
}

// since is like [time.Since], without the pauses.
func (l *pauseLog) since(t time.Time) time.Duration {
	elapsed := time.Since(t) // first, so that a pause between these two lines is not counted
	paused, _ := l.pausedSince(t)
	return elapsed - paused
}

// withTimeout is like [context.WithTimeout], without the pauses.
func (l *pauseLog) withTimeout(parent context.Context, d time.Duration) (_ context.Context, cancel func()) {
	if l == nil {
		return context.WithTimeout(parent, d)
	}
	return l.withGrowingTimeout(parent, func() time.Duration { return d })
}

// withGrowingTimeout returns a context that ends once the process has run for the timeout, which may grow meanwhile.
func (l *pauseLog) withGrowingTimeout(parent context.Context, timeout func() time.Duration) (_ context.Context, cancel func()) {
	begun := time.Now()
	ctx, cancelCause := context.WithCancelCause(parent)
	go func() {
		defer cancelCause(context.DeadlineExceeded)
		for {
			left := timeout() - l.since(begun)
			if left <= 0 || !sleep.For(ctx, left) {
				return
			}
		}
	}()
	return ctx, func() { cancelCause(nil) }
}
