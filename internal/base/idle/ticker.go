package idle

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
)

// A Ticker is like a [time.Ticker], but delivers only the ticks that were requested. A tick consumes
// all requests, so its receiver must repeat those that are for later. It is safe for concurrent use.
type Ticker struct {
	C <-chan struct{}

	ticks    chan struct{}
	start    time.Time
	interval time.Duration

	nextRequested atomic.Bool // changed only with mu held

	mu       sync.Mutex
	deadline time.Time // the earliest argument of RequestAt since the last tick, or zero
	latest   time.Time // deadline on the monotonic clock, so that setting the wall clock back does not delay it
	timer    *time.Timer
	stopped  bool
}

// NewTicker returns a ticker that can tick at each multiple of interval after start.
func NewTicker(start time.Time, interval time.Duration) *Ticker {
	ticks := make(chan struct{}, 1)
	return &Ticker{C: ticks, ticks: ticks, start: start, interval: interval}
}

// Request requests the next tick. Its receiver sees all that the caller has done before the call.
// Repeated calls cost one atomic load.
func (t *Ticker) Request() {
	if t.nextRequested.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.nextRequested.Swap(true) {
		t.arm(time.Now())
	}
}

// RequestAt requests the first tick from deadline on. It does nothing if deadline is zero.
func (t *Ticker) RequestAt(deadline time.Time) {
	if deadline.IsZero() || t.nextRequested.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.nextRequested.Load() && (t.deadline.IsZero() || deadline.Before(t.deadline)) {
		now := time.Now()
		t.deadline, t.latest = deadline, now.Add(deadline.Sub(now))
		t.arm(now)
	}
}

// TickNow delivers an extra tick, unless one is waiting to be received. The requests stay.
func (t *Ticker) TickNow() { chans.Notify(t.ticks) }

// Stop ends the ticks for good.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	if t.timer != nil {
		t.timer.Stop()
	}
}

// longestSleep keeps the arithmetic on distant deadlines from overflowing.
const longestSleep = 10 * 365 * 24 * time.Hour

// arm sets the timer for the current requests. The caller must hold t.mu.
func (t *Ticker) arm(now time.Time) {
	if t.stopped {
		return
	}
	wait := time.Duration(1)
	if !t.nextRequested.Load() && !mayJumpPast(now, t.deadline) {
		wait = max(min(t.deadline.Sub(now), longestSleep), 1)
	}
	elapsed := now.Sub(t.start)
	ticks := (max(elapsed+wait, 1) + t.interval - 1) / t.interval
	if wait = ticks*t.interval - elapsed; t.timer == nil {
		t.timer = time.AfterFunc(wait, t.fire)
	} else {
		t.timer.Reset(wait)
	}
}

// mayJumpPast reports whether deadline can pass without a timer noticing, so that it must be checked
// once per interval. Timers follow the monotonic clock, and miss a step of the wall clock or a
// suspension of the machine. The clock of a synctest bubble has no steps.
func mayJumpPast(now, deadline time.Time) bool {
	return HasMonotonicReading(now) && !HasMonotonicReading(deadline)
}

// HasMonotonicReading is true for the results of [time.Now], except in a synctest bubble.
func HasMonotonicReading(t time.Time) bool { return t != t.Round(0) }

func (t *Ticker) fire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch now := time.Now(); {
	case t.nextRequested.Swap(false), !t.deadline.IsZero() && (!now.Before(t.deadline) || !now.Before(t.latest)):
		t.deadline = time.Time{}
		chans.Notify(t.ticks)
	case !t.deadline.IsZero():
		t.arm(now)
	}
}
