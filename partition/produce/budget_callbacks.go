package produce

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/stack"
)

// A callback holds up its partition until it returns, so that partition frees no space meanwhile.
// Two rules keep the budget from waiting for a callback that is waiting for the budget.
//
//   - For a send from a callback, only the capacity applies, and the partitions whose callbacks are
//     running do not count against it. Such a send has no argument by which to recognize it, so the
//     budget marks the callback's stack.
//   - Any other caller may hold a mutex that a callback needs. While callbacks run, it may exceed the
//     limit by the size of their batches, and by more after callbackStallTimeout. Its bytes must still
//     fit the capacity.

// callbackStallTimeout is the time after which a callback that has not returned is assumed to wait
// for a caller that is blocked on the budget.
const callbackStallTimeout = 50 * time.Millisecond

// runCallbacks runs the callbacks of a batch of n bytes, which was charged to a.
func (b *memoryBudget) runCallbacks(a *budgetAccount, n int, callbacks func()) {
	b.mu.Lock()
	b.runningCallbacks[a] = struct{}{}
	b.extraBytesForCallbacks += n
	b.grantWaiters() // a callback may be waiting for the bytes of a
	b.mu.Unlock()
	defer b.endCallbacks(a, n)
	b.callbackMark.Run(callbacks)
}

func (b *memoryBudget) endCallbacks(a *budgetAccount, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.runningCallbacks, a)
	b.finishedCallbackBatches++
	b.extraBytesForCallbacks = max(0, b.extraBytesForCallbacks-n)
	if len(b.runningCallbacks) == 0 {
		b.extraBytesForCallbacks = 0
	}
}

// isCalledFromCallback reports whether the calling goroutine is running callbacks of this budget. The
// caller holds mu.
func (b *memoryBudget) isCalledFromCallback() bool {
	return len(b.runningCallbacks) > 0 && stack.CurrentMark() == b.callbackMark
}

// addWaiter queues w. Callbacks go before all other waiters. The caller holds mu.
func (b *memoryBudget) addWaiter(w *budgetWaiter) {
	if !w.isCallback {
		b.waiters = append(b.waiters, w)
		return
	}
	b.callbacksHaveFilledBuffer = b.callbacksHaveFilledBuffer || !b.fitsCapacity(w.wantedBytes)
	i := 0
	for i < len(b.waiters) && b.waiters[i].isCallback {
		i++
	}
	b.waiters = slices.Insert(b.waiters, i, w)
}

// keepForResends charges the n bytes of a failed batch as overhead, so that only callbacks can use them,
// and returns that charge. Otherwise other callers would take the space before the records are sent
// again, and each failure would add to the buffer. It charges nothing until a callback has met a full
// buffer, because it slows down a caller whose mutex the callbacks need.
func (b *memoryBudget) keepForResends(a *budgetAccount, n int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.callbacksHaveFilledBuffer {
		return 0
	}
	a.overheadBytes += n
	b.overheadBytes += n
	return n
}

// grantCallbacks serves the waiting callbacks that fit, in order, and reports whether that was all of
// them. The caller holds mu.
func (b *memoryBudget) grantCallbacks() bool {
	for len(b.waiters) > 0 && b.waiters[0].isCallback {
		if b.waiters[0].wantedBytes > b.unusedCapacity()+b.bytesBehindCallbacks() {
			return false
		}
		b.grant(0)
	}
	return true
}

// bytesBehindCallbacks returns the space that only the return of a callback can free. The caller
// holds mu.
func (b *memoryBudget) bytesBehindCallbacks() int {
	n := 0
	for a := range b.runningCallbacks {
		n += a.pendingBytes + a.overheadBytes
	}
	return n
}

// grantIfCallbacksStalled lets w exceed the limit if callbacks are running and none has finished
// since *rounds was read, because w may be the reason that they are blocked. It returns false if w
// must keep waiting.
func (b *memoryBudget) grantIfCallbacksStalled(w *budgetWaiter, rounds *int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiters, w)
	if i < 0 {
		return true // granted in the meantime
	}
	fitsWithoutOverhead := b.pendingBytes()+w.wantedBytes <= b.capacity // a callback could never free that
	isStalled := len(b.runningCallbacks) > 0 && b.finishedCallbackBatches == *rounds
	if !isStalled || !fitsWithoutOverhead || b.waiters[0].isCallback { // that one waits for space, not for w
		*rounds = b.finishedCallbackBatches
		return false
	}
	b.grant(i)
	b.extraBytesForCallbacks += b.pendingBytesLimit // the caller may send more
	return true
}
