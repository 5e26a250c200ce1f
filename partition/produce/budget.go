package produce

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/stack"
)

const (
	initialPendingBytesLimit = 1 << 20  // bytes that may be pending before the throughput is known
	minPendingBytesLimit     = 64 << 10 // the limit never shrinks below this

	// idleHeadroomDivisor gives the fraction of the limit by which idle partitions may exceed it.
	idleHeadroomDivisor = 8
)

// A memoryBudget accounts for the bytes in the producer's buffer. Callers that find too little free
// space wait in FIFO order.
//
// Queued records must also arrive within their delivery timeout, so the pending bytes are capped
// by an adaptive limit. The limit grows with each batch that is delivered promptly, up to the
// capacity, and halves when records time out in the queue.
//
// The limit protects a slow link, so it must not let one partition block the others. The bytes of
// unavailable partitions count only against the capacity or, on a link that is known to be slow,
// against a second limit of the same size. A partition whose leader is silent cannot be told from a slow
// link, so a partition with nothing pending may overtake other waiters, and exceed the limit slightly.
//
// The overhead of waiting records counts only against the capacity, because no link carries it.
//
// While callbacks run, the exceptions of budget_callbacks.go apply.
type memoryBudget struct {
	capacity     int
	callbackMark stack.Mark

	mu                        sync.Mutex // guards the fields below
	pendingBytesLimit         int        // current limit on pending bytes; at most capacity
	freeBytes                 int        // unused part of the limit; negative if the limit is exceeded
	unavailableBytes          int        // pending for unavailable partitions, and not deducted from freeBytes
	overheadBytes             int        // not part of the pending bytes
	isLinkSlow                bool       // according to the latest written batch
	limitLastHalvedAt         time.Time  // when the limit was last halved
	extraBytesForCallbacks    int        // bytes by which the limit may be exceeded while callbacks run
	finishedCallbackBatches   int        // number of batches whose callbacks have returned
	callbacksHaveFilledBuffer bool       // the send of a callback has once found no capacity
	waiters                   []*budgetWaiter
	exhausted                 chan struct{}               // see whenExhausted; nil if nobody has asked for it
	runningCallbacks          map[*budgetAccount]struct{} // the partitions whose senders are running callbacks
}

func newMemoryBudget(capacity int) *memoryBudget {
	window := min(capacity, initialPendingBytesLimit)
	return &memoryBudget{
		capacity:          capacity,
		callbackMark:      stack.NewMark(),
		pendingBytesLimit: window,
		freeBytes:         window,
		runningCallbacks:  make(map[*budgetAccount]struct{}),
	}
}

// A budgetAccount is one partition's part of a [memoryBudget], whose mutex guards it.
type budgetAccount struct {
	pendingBytes  int
	overheadBytes int
	isUnavailable bool // until a batch is written, or nothing is pending
}

// A budgetWaiter is a caller that is waiting for buffer space.
type budgetWaiter struct {
	account     *budgetAccount
	wantedBytes int
	isCallback  bool
	granted     chan struct{}
}

// reserve charges n bytes, which must not exceed the capacity, and blocks until they are available.
// It fails with the error of ctx, or with ErrClosed once closed is closed.
func (b *memoryBudget) reserve(ctx context.Context, closed <-chan struct{}, a *budgetAccount, n int) error {
	b.mu.Lock()
	isAdmitted := (len(b.waiters) == 0 && b.fitsLimit(a, n)) ||
		(len(b.runningCallbacks) > 0 && b.freeBytesFor(a)+b.extraBytesForCallbacks >= n)
	if isAdmitted && b.fitsCapacity(n) {
		b.charge(a, n)
		b.mu.Unlock()
		return nil
	}
	return b.waitForSpace(ctx, closed, a, n)
}

// waitForSpace queues the caller until n bytes are available. The caller holds mu, and waitForSpace
// releases it.
func (b *memoryBudget) waitForSpace(ctx context.Context, closed <-chan struct{}, a *budgetAccount, n int) error {
	c := &budgetWaiter{account: a, wantedBytes: n, isCallback: b.isCalledFromCallback(), granted: make(chan struct{})}
	b.addWaiter(c)
	b.grantWaiters() // c may overtake the others
	if len(b.waiters) > 0 && b.exhausted != nil {
		close(b.exhausted)
		b.exhausted = nil
	}
	rounds := b.finishedCallbackBatches
	var stallTimer *time.Timer
	var stalled <-chan time.Time // nil unless a callback may be waiting for the caller
	if len(b.runningCallbacks) > 0 && !c.isCallback {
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
		b.charge(a, -n) // granted in the meantime, but no longer needed
	}
	b.grantWaiters() // the next waiter may need fewer bytes
	return err
}

// whenExhausted returns a channel that is closed when a caller has to wait for space. It reports true
// instead if one is waiting already.
func (b *memoryBudget) whenExhausted() (later <-chan struct{}, now bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiters) > 0 {
		return nil, true
	}
	if b.exhausted == nil {
		b.exhausted = make(chan struct{})
	}
	return b.exhausted, false
}

// pendingBytes returns the size of all reservations. The caller holds mu.
func (b *memoryBudget) pendingBytes() int {
	return b.pendingBytesLimit - b.freeBytes + b.unavailableBytes
}

// fitsCapacity reports whether the buffer can hold n more bytes. The caller holds mu.
func (b *memoryBudget) fitsCapacity(n int) bool { return n <= b.unusedCapacity() }

// unusedCapacity is negative if overhead or callbacks have exceeded the capacity. The caller holds mu.
func (b *memoryBudget) unusedCapacity() int { return b.capacity - b.pendingBytes() - b.overheadBytes }

// chargeOverhead adds n bytes to an account's overhead, even if that exceeds the capacity.
func (b *memoryBudget) chargeOverhead(a *budgetAccount, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a.overheadBytes += n
	b.overheadBytes += n
}

// releaseOverhead returns the overhead of a batch. The release of its bytes must follow, and serves
// the waiters.
func (b *memoryBudget) releaseOverhead(a *budgetAccount, n int) { b.chargeOverhead(a, -n) }

// freeBytesFor returns the unused part of the limit that applies to an account. The caller holds mu.
func (b *memoryBudget) freeBytesFor(a *budgetAccount) int {
	switch {
	case !a.isUnavailable:
		return b.freeBytes
	case b.isLinkSlow:
		return b.pendingBytesLimit - b.unavailableBytes
	}
	return b.capacity - b.unavailableBytes
}

// fitsLimit reports whether an account's limit allows n more bytes. A record larger than the limit
// fits only when nothing else counts against it. The caller holds mu.
func (b *memoryBudget) fitsLimit(a *budgetAccount, n int) bool {
	free := b.freeBytesFor(a)
	return free >= n || !a.isUnavailable && free == b.pendingBytesLimit
}

// fitsIdleHeadroom reports whether an account is idle, and may exceed the limit with n bytes. The
// caller holds mu.
func (b *memoryBudget) fitsIdleHeadroom(a *budgetAccount, n int) bool {
	return a.pendingBytes == 0 && b.freeBytes+b.pendingBytesLimit/idleHeadroomDivisor >= n
}

// charge adds n bytes, which may be negative, to an account. The caller holds mu.
func (b *memoryBudget) charge(a *budgetAccount, n int) {
	a.pendingBytes += n
	if a.isUnavailable {
		b.unavailableBytes += n
	} else {
		b.freeBytes -= n
	}
	if a.pendingBytes == 0 {
		a.isUnavailable = false // no attempt would notice the end of the outage
	}
}

// setUnavailable moves an account's bytes to the matching total. The caller holds mu.
func (b *memoryBudget) setUnavailable(a *budgetAccount, isUnavailable bool) {
	n := a.pendingBytes
	b.charge(a, -n)
	a.isUnavailable = isUnavailable
	b.charge(a, n)
}

// markUnavailable stops counting an account's bytes against the limit of the available partitions.
func (b *memoryBudget) markUnavailable(a *budgetAccount) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setUnavailable(a, true)
	b.grantWaiters()
}

// markAvailable undoes markUnavailable after a write that has reserved no bytes.
func (b *memoryBudget) markAvailable(a *budgetAccount) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setUnavailable(a, false)
	b.grantWaiters()
}

// release returns n bytes that were not written.
func (b *memoryBudget) release(a *budgetAccount, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.charge(a, -n)
	b.grantWaiters()
}

// releaseWritten returns the n bytes of a written batch, whose partition is therefore available. Unless
// the batch was late, the limit grows by n.
func (b *memoryBudget) releaseWritten(a *budgetAccount, n int, speed deliverySpeed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setUnavailable(a, false)
	b.charge(a, -n)
	b.isLinkSlow = speed != deliveryFast
	if speed != deliveryLate {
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
	return b.pendingBytes() == 0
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

// grantWaiters serves the waiters that fit, in order. No waiter overtakes one that waits for capacity,
// and the limit of the available partitions delays no unavailable one, nor the reverse. The caller
// holds mu.
func (b *memoryBudget) grantWaiters() {
	if !b.grantCallbacks() {
		return
	}
	var blocked *budgetWaiter // the first that waits for the limit of the available partitions
	for i := 0; i < len(b.waiters) && b.fitsCapacity(b.waiters[i].wantedBytes); {
		w := b.waiters[i]
		if b.mayGrant(w, blocked) {
			b.grant(i)
			continue
		}
		if blocked == nil && !w.account.isUnavailable {
			blocked = w
		}
		i++
	}
}

// grant serves the waiter at index i. The caller holds mu.
func (b *memoryBudget) grant(i int) {
	w := b.waiters[i]
	b.charge(w.account, w.wantedBytes)
	close(w.granted)
	b.waiters = slices.Delete(b.waiters, i, i+1)
}

// mayGrant reports whether the limits admit w, which is behind blocked unless that is nil. Overtaking
// ends once the partition of blocked is idle, so that a large record does not starve. The caller holds mu.
func (b *memoryBudget) mayGrant(w, blocked *budgetWaiter) bool {
	switch {
	case w.account.isUnavailable:
		return b.fitsLimit(w.account, w.wantedBytes)
	case blocked == nil:
		return b.fitsLimit(w.account, w.wantedBytes) || b.fitsIdleHeadroom(w.account, w.wantedBytes)
	}
	return blocked.account.pendingBytes > 0 && b.fitsIdleHeadroom(w.account, w.wantedBytes)
}
