package produce

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	initialPendingBytesLimit = 1 << 20  // bytes that may be pending before the throughput is known
	minPendingBytesLimit     = 64 << 10 // the limit never shrinks below this

	// callbackStallTimeout is the time after which a callback that has not returned is assumed to
	// be blocked on the budget.
	callbackStallTimeout = 50 * time.Millisecond
)

// A memoryBudget accounts for the bytes in the producer's buffer. Callers that find too little free
// space wait in FIFO order.
//
// Queued records must also arrive within their delivery timeout, so the pending bytes are capped
// by an adaptive limit. The limit grows with each batch that is delivered promptly, up to the
// capacity, and halves when records time out in the queue.
//
// A callback may send records, and holds up its partition until it returns. It must not wait for
// space, because the records that would free it may be queued behind the callback. The budget cannot
// distinguish a callback from other goroutines, so while callbacks run, any caller may exceed the
// limit by the size of the batches being reported. A callback that needs more than that gets it
// after callbackStallTimeout.
type memoryBudget struct {
	capacity int

	mu                      sync.Mutex // guards the fields below
	pendingBytesLimit       int        // current limit on pending bytes; at most capacity
	freeBytes               int        // unused part of the limit; negative if the limit is exceeded
	limitLastHalvedAt       time.Time  // when the limit was last halved
	activeCallbacks         int        // number of senders that are running callbacks
	extraBytesForCallbacks  int        // bytes by which the limit may be exceeded while callbacks run
	finishedCallbackBatches int        // number of batches whose callbacks have returned
	waiters                 []*budgetWaiter
}

func newMemoryBudget(capacity int) *memoryBudget {
	window := min(capacity, initialPendingBytesLimit)
	return &memoryBudget{capacity: capacity, pendingBytesLimit: window, freeBytes: window}
}

// A budgetWaiter is a caller that is waiting for buffer space.
type budgetWaiter struct {
	wantedBytes int
	granted     chan struct{}
}

// reserve charges n bytes, which must not exceed the capacity, and blocks until they are available.
// It fails with the error of ctx, or with ErrClosed once closed is closed.
func (b *memoryBudget) reserve(ctx context.Context, closed <-chan struct{}, n int) error {
	b.mu.Lock()
	if len(b.waiters) == 0 && b.hasSpaceFor(n) || b.activeCallbacks > 0 && b.freeBytes+b.extraBytesForCallbacks >= n && b.pendingBytesLimit-b.freeBytes+n <= b.capacity {
		b.freeBytes -= n
		b.mu.Unlock()
		return nil
	}
	return b.waitForSpace(ctx, closed, n)
}

// waitForSpace queues the caller until n bytes are available. The caller holds mu, and waitForSpace
// releases it.
func (b *memoryBudget) waitForSpace(ctx context.Context, closed <-chan struct{}, n int) error {
	c := &budgetWaiter{wantedBytes: n, granted: make(chan struct{})}
	b.waiters = append(b.waiters, c)
	rounds := b.finishedCallbackBatches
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
			if b.grantIfCallbacksStalled(c, &rounds) {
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
		b.freeBytes += n // granted in the meantime, but no longer needed
	}
	b.grantWaiters() // the next waiter may need fewer bytes
	return err
}

// grantIfCallbacksStalled lets c exceed the limit if callbacks are running and none has finished
// since *rounds was read, because c may be the reason that they are blocked. It returns false if c
// must keep waiting.
func (b *memoryBudget) grantIfCallbacksStalled(c *budgetWaiter, rounds *int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiters, c)
	if i < 0 {
		return true // granted in the meantime
	}
	if b.activeCallbacks == 0 || b.finishedCallbackBatches != *rounds || b.pendingBytesLimit-b.freeBytes+c.wantedBytes > b.capacity {
		*rounds = b.finishedCallbackBatches
		return false
	}
	b.freeBytes -= c.wantedBytes
	b.extraBytesForCallbacks += b.pendingBytesLimit // the callback may send more
	b.waiters = slices.Delete(b.waiters, i, i+1)
	return true
}

// runCallbacks runs the callbacks of a batch of n bytes, and allows the limit to be exceeded by n
// meanwhile.
func (b *memoryBudget) runCallbacks(n int, callbacks func()) {
	b.mu.Lock()
	b.activeCallbacks++
	b.extraBytesForCallbacks += n
	b.mu.Unlock()
	callbacks()
	b.mu.Lock()
	b.finishedCallbackBatches++
	if b.activeCallbacks--; b.activeCallbacks == 0 {
		b.extraBytesForCallbacks = 0
	} else {
		b.extraBytesForCallbacks = max(0, b.extraBytesForCallbacks-n)
	}
	b.mu.Unlock()
}

// hasSpaceFor reports whether n bytes can be reserved. A record larger than the limit fits only
// when nothing else is pending. The caller holds mu.
func (b *memoryBudget) hasSpaceFor(n int) bool {
	return b.freeBytes >= n || b.freeBytes == b.pendingBytesLimit
}

// release returns n bytes to the budget. If they were delivered promptly, the limit also grows by
// n.
func (b *memoryBudget) release(n int, prompt bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.freeBytes += n
	if prompt {
		more := min(n, b.capacity-b.pendingBytesLimit)
		b.pendingBytesLimit += more
		b.freeBytes += more
	}
	b.grantWaiters()
}

// hasNoReservations reports whether no bytes are reserved.
func (b *memoryBudget) hasNoReservations() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.freeBytes == b.pendingBytesLimit
}

// halvePendingBytesLimit halves the limit after a record that was queued at time since has timed
// out behind others. It does nothing and returns false if the limit has already been halved since
// then.
func (b *memoryBudget) halvePendingBytesLimit(since time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if since.Before(b.limitLastHalvedAt) {
		return false
	}
	less := max(0, b.pendingBytesLimit-max(b.pendingBytesLimit/2, minPendingBytesLimit))
	b.pendingBytesLimit -= less
	b.freeBytes -= less
	b.limitLastHalvedAt = time.Now()
	return true
}

// grantWaiters serves waiters in order for as long as the first one fits. The caller holds mu.
func (b *memoryBudget) grantWaiters() {
	for len(b.waiters) > 0 && b.hasSpaceFor(b.waiters[0].wantedBytes) {
		b.freeBytes -= b.waiters[0].wantedBytes
		close(b.waiters[0].granted)
		b.waiters = slices.Delete(b.waiters, 0, 1)
	}
}
