package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// The limits of a listener and of single requests. docs/kafka.md lists them for users.
const (
	maxConns                    = 10_000
	maxProduceBytes             = 100 << 20 // size of a Produce request
	maxRequestBytes             = 2 << 20   // size of any other request
	maxPreAuthBytes             = 64 << 10  // size of a request before authentication
	maxProduceElements          = 100_000   // topics, partitions and tagged fields in one Produce request
	memoryBudgetBytes           = 256 << 20 // all requests and responses together
	maxResponseReservationBytes = 64 << 20  // the most that a response is charged; a larger one is still sent
	maxFetchBytes               = 16 << 20  // records in one Fetch response, unless the first batch is larger

	initialReadBufferBytes = 64 << 10         // a larger request is read in growing steps
	stalledRequestTimeout  = 30 * time.Second // for a stalled request or response, and for memory to become free
)

// A memoryBudget limits the memory of all requests and responses of a listener.
//
// A request reserves memory in steps: for its bytes as they arrive, for its decoded form, and for
// its response. Three rules keep requests from deadlocking:
//
//   - A request gets memory for more bytes only if all its remaining bytes would fit. So the
//     request that got memory last can always be read to its end.
//   - Requests that are not decoded yet hold at most half of the budget. Decoding any one request
//     takes at most the other half.
//   - A response already exists, so it is charged without waiting. Requests then wait until usage
//     is within the budget again.
//
// A request that fits does not queue behind one that does not.
type memoryBudget struct {
	limitBytes int

	mu                    sync.Mutex      // guards the fields below
	usedBytes             int             // responses can push this above limitBytes
	undecodedRequestBytes int             // the part of usedBytes that is held by requests that are not decoded yet
	waiters               []*memoryWaiter // oldest first
}

// A memoryReservation is the memory that one request holds.
type memoryReservation struct {
	bytes               int
	forUndecodedRequest bool // the request is not decoded yet
}

// A memoryClaim is a request to grow a reservation.
type memoryClaim struct {
	bytes               int
	headroomBytes       int  // must also be free, but is not reserved
	forUndecodedRequest bool // true for a request's wire bytes, false for its decoded form
}

// A memoryWaiter is a claim that is waiting for memory to become free.
type memoryWaiter struct {
	reservation *memoryReservation
	claim       memoryClaim
	granted     chan struct{}
}

var errMemoryExhausted = errors.New("the requests of all clients take too much memory")

func newMemoryBudget(size int) *memoryBudget { return &memoryBudget{limitBytes: size} }

// reserve waits until the claim fits and adds it to res. It fails if the claim can never fit, after
// stalledRequestTimeout, or when ctx is canceled.
func (b *memoryBudget) reserve(ctx context.Context, res *memoryReservation, c memoryClaim) error {
	if n := res.bytes + c.bytes; n > b.limitBytes {
		return fmt.Errorf("it takes %d bytes of memory; the limit of all clients together is %d", n, b.limitBytes)
	}
	b.mu.Lock()
	if b.tryGrantClaim(res, c) {
		if !c.forUndecodedRequest { // b.undecodedRequestBytes has shrunk
			b.grantWaiters()
		}
		b.mu.Unlock()
		return nil
	}
	w := &memoryWaiter{res, c, make(chan struct{})}
	b.waiters = append(b.waiters, w)
	b.mu.Unlock()

	ctx, cancel := context.WithTimeoutCause(ctx, stalledRequestTimeout, errMemoryExhausted)
	defer cancel()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiters = slices.DeleteFunc(b.waiters, func(other *memoryWaiter) bool { return other == w })
	return context.Cause(ctx)
}

// tryGrantClaim adds the claim to res if it fits. The caller must hold b.mu.
func (b *memoryBudget) tryGrantClaim(res *memoryReservation, c memoryClaim) bool {
	need := c.bytes + c.headroomBytes
	if b.usedBytes+need > b.limitBytes || c.forUndecodedRequest && b.undecodedRequestBytes+need > b.limitBytes/2 {
		return false
	}
	b.replaceReservation(res, memoryReservation{res.bytes + c.bytes, c.forUndecodedRequest})
	return true
}

// replaceReservation replaces res with to, and adjusts the totals. The caller must hold b.mu.
func (b *memoryBudget) replaceReservation(res *memoryReservation, to memoryReservation) {
	b.usedBytes += to.bytes - res.bytes
	if res.forUndecodedRequest {
		b.undecodedRequestBytes -= res.bytes
	}
	if to.forUndecodedRequest {
		b.undecodedRequestBytes += to.bytes
	}
	*res = to
}

// grantWaiters grants every waiting claim that fits. The caller must hold b.mu.
func (b *memoryBudget) grantWaiters() {
	for before := 0; before != len(b.waiters); { // one grant may make an earlier claim fit
		before = len(b.waiters)
		b.waiters = slices.DeleteFunc(b.waiters, func(w *memoryWaiter) bool {
			ok := b.tryGrantClaim(w.reservation, w.claim)
			if ok {
				close(w.granted)
			}
			return ok
		})
	}
}

// resizeReservation sets the reservation of a request that is decoded or finished. It never waits,
// even if that exceeds the budget.
func (b *memoryBudget) resizeReservation(res *memoryReservation, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replaceReservation(res, memoryReservation{bytes: bytes})
	b.grantWaiters()
}

// readRequest reads a request of n bytes and charges it to res, which must be empty. It reserves
// memory as the bytes arrive, because a client may announce more than it sends. The caller must
// release res, even after an error.
func (b *memoryBudget) readRequest(ctx context.Context, res *memoryReservation, from io.Reader, n int) (buf []byte, err error) {
	headroom := 0
	if n > maxRequestBytes { // large requests must leave memory for ordinary ones
		headroom = b.limitBytes / 16
	}
	for size := min(n, initialReadBufferBytes); ; size = min(n, 4*size) {
		if err := b.reserve(ctx, res, memoryClaim{bytes: size - len(buf), headroomBytes: n - size + headroom, forUndecodedRequest: true}); err != nil {
			return nil, err
		}
		grown := make([]byte, size)
		have := copy(grown, buf)
		if _, err := io.ReadFull(from, grown[have:]); err != nil {
			return nil, fmt.Errorf("request of %d bytes ended early: %w", n, err)
		}
		if buf = grown; size == n {
			return buf, nil
		}
	}
}
