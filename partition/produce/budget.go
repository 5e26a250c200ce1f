package produce

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	initialWindow = 1 << 20  // bytes that may be pending before the throughput is known
	minWindow     = 64 << 10 // the window never shrinks below this

	// callbackStallTimeout is the time after which a callback that has not returned is assumed to
	// be blocked on the budget.
	callbackStallTimeout = 50 * time.Millisecond
)

// A memoryBudget accounts for the bytes in the producer's buffer. Callers that find too little free
// space wait in FIFO order.
//
// Queued records must also arrive within their delivery timeout, so the pending bytes are limited
// by an adaptive window. The window grows with each batch that is delivered promptly, up to the
// capacity, and halves when records time out in the queue.
//
// A callback may send records, and holds up its partition until it returns. It must not wait for
// the window, because the records that would free space may be queued behind it. The budget cannot
// distinguish a callback from other goroutines, so while callbacks run, any caller may exceed the
// window by the size of the batches being reported. A callback that needs more than that gets it
// after callbackStallTimeout.
type memoryBudget struct {
	capacity int

	mu                sync.Mutex // guards the fields below
	window            int        // current limit on pending bytes; at most capacity
	free              int        // unused part of the window; negative if the window is exceeded
	lastShrink        time.Time  // when the window was last halved
	activeCallbacks   int        // number of senders that are running callbacks
	callbackAllowance int        // bytes by which the window may be exceeded while callbacks run
	callbackRounds    int        // number of batches whose callbacks have returned
	waiters           []*budgetWaiter
}

func newMemoryBudget(capacity int) *memoryBudget {
	window := min(capacity, initialWindow)
	return &memoryBudget{capacity: capacity, window: window, free: window}
}

// A budgetWaiter is a caller that is waiting for n bytes.
type budgetWaiter struct {
	n       int
	granted chan struct{}
}

// reserve charges n bytes, which must not exceed the capacity, and blocks until they are available.
// It fails with the error of ctx, or with ErrClosed once closed is closed.
func (b *memoryBudget) reserve(ctx context.Context, closed <-chan struct{}, n int) error {
	b.mu.Lock()
	if len(b.waiters) == 0 && b.fits(n) || b.activeCallbacks > 0 && b.free+b.callbackAllowance >= n && b.window-b.free+n <= b.capacity {
		b.free -= n
		b.mu.Unlock()
		return nil
	}
	return b.wait(ctx, closed, n)
}

// wait queues the caller until n bytes are available. The caller holds mu, and wait releases it.
func (b *memoryBudget) wait(ctx context.Context, closed <-chan struct{}, n int) error {
	c := &budgetWaiter{n: n, granted: make(chan struct{})}
	b.waiters = append(b.waiters, c)
	rounds := b.callbackRounds
	var stallTimer *time.Timer
	var stalled <-chan time.Time // nil if the caller cannot be a callback
	if b.activeCallbacks > 0 {
		stallTimer = time.NewTimer(callbackStallTimeout)
		defer stallTimer.Stop()
		stalled = stallTimer.C
	}
	b.mu.Unlock()

	var err error
	for err == nil {
		select {
		case <-c.granted:
			return nil
		case <-stalled:
			if b.forceGrant(c, &rounds) {
				return nil
			}
			stallTimer.Reset(callbackStallTimeout)
		case <-ctx.Done():
			err = ctx.Err()
		case <-closed:
			err = ErrClosed
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.waiters, c); i >= 0 {
		b.waiters = slices.Delete(b.waiters, i, i+1)
	} else {
		b.free += n // granted in the meantime, but no longer needed
	}
	b.grantWaiters() // the next waiter may need fewer bytes
	return err
}

// forceGrant lets c exceed the window if callbacks are running and none has finished since *rounds
// was read, because c may be the reason that they are blocked. It returns false if c must keep
// waiting.
func (b *memoryBudget) forceGrant(c *budgetWaiter, rounds *int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiters, c)
	if i < 0 {
		return true // granted in the meantime
	}
	if b.activeCallbacks == 0 || b.callbackRounds != *rounds || b.window-b.free+c.n > b.capacity {
		*rounds = b.callbackRounds
		return false
	}
	b.free -= c.n
	b.callbackAllowance += b.window // the callback may send more
	b.waiters = slices.Delete(b.waiters, i, i+1)
	return true
}

// runCallbacks runs the callbacks of a batch of n bytes, and allows the window to be exceeded by n
// meanwhile.
func (b *memoryBudget) runCallbacks(n int, callbacks func()) {
	b.mu.Lock()
	b.activeCallbacks++
	b.callbackAllowance += n
	b.mu.Unlock()
	callbacks()
	b.mu.Lock()
	b.callbackRounds++
	if b.activeCallbacks--; b.activeCallbacks == 0 {
		b.callbackAllowance = 0
	} else {
		b.callbackAllowance = max(0, b.callbackAllowance-n)
	}
	b.mu.Unlock()
}

// fits reports whether n bytes can be reserved. A record larger than the window fits only when
// nothing else is pending. The caller holds mu.
func (b *memoryBudget) fits(n int) bool { return b.free >= n || b.free == b.window }

// release returns n bytes to the budget. If they were delivered promptly, the window also grows by
// n.
func (b *memoryBudget) release(n int, prompt bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += n
	if prompt {
		more := min(n, b.capacity-b.window)
		b.window += more
		b.free += more
	}
	b.grantWaiters()
}

// idle reports whether no bytes are reserved.
func (b *memoryBudget) idle() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.free == b.window
}

// shrinkWindow halves the window after a record that was queued at time since has timed out behind
// others. It does nothing and returns false if the window has already been halved since then.
func (b *memoryBudget) shrinkWindow(since time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if since.Before(b.lastShrink) {
		return false
	}
	less := max(0, b.window-max(b.window/2, minWindow))
	b.window -= less
	b.free -= less
	b.lastShrink = time.Now()
	return true
}

// grantWaiters serves waiters in order for as long as the first one fits. The caller holds mu.
func (b *memoryBudget) grantWaiters() {
	for len(b.waiters) > 0 && b.fits(b.waiters[0].n) {
		b.free -= b.waiters[0].n
		close(b.waiters[0].granted)
		b.waiters = slices.Delete(b.waiters, 0, 1)
	}
}
