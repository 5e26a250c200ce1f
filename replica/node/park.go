package node

import (
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// remoteWatermarkDelay is how long a leader may delay a response that only carries a new high
// watermark to a follower in another process. If the next record arrives sooner, one response
// carries both, which saves a fetch. Within one process a fetch is only a function call, so the
// shorter replica.Lull applies.
const remoteWatermarkDelay = 10 * replica.Lull

// requestWaker wakes a delayed request. It implements the waker interface of package local, and can
// be armed again after disarm.
type requestWaker struct {
	wake      chan struct{} // capacity 1
	timer     *time.Timer   // ends the wait
	soonDelay atomic.Int64  // the time.Duration from Soon to the end of the wait; 0 once Soon was called

	directFetch *activeFetch // non-nil if a producer may serve the request directly instead of waking it
}

// arm prepares the waker for a wait of up to timeout. Calling Soon resets the wait to soonDelay.
func (b *requestWaker) arm(timeout, soonDelay time.Duration) {
	b.soonDelay.Store(int64(soonDelay))
	if b.timer == nil {
		b.wake, b.timer = make(chan struct{}, 1), time.NewTimer(timeout)
		return
	}
	b.timer.Reset(timeout)
}

// disarm ends a wait. The request must no longer be in any wait list.
func (b *requestWaker) disarm() {
	b.timer.Stop()
	select {
	case <-b.wake:
	default:
	}
}

func (b *requestWaker) Ring(*local.Parked) {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// Soon makes the wait end after the short delay that was passed to arm.
func (b *requestWaker) Soon() {
	if soonDelay := b.soonDelay.Swap(0); soonDelay > 0 {
		b.timer.Reset(time.Duration(soonDelay))
	}
}

func (b *requestWaker) Left(*local.Parked) {}
