package transporttest

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/transport"
)

// A Plan specifies the faults that a [Faulty] transport injects. The zero Plan injects none.
// Probabilities range from 0 (never) to 1 (always).
type Plan struct {
	// Seed makes the faults reproducible: with the same Seed, the nth call from one address to
	// another suffers the same faults in every run. Zero is a valid seed.
	Seed uint64

	// LoseRequest is the probability that a request is dropped. The request is not handled, and the
	// caller blocks until its context is done.
	LoseRequest float64

	// LoseAnswer is the probability that a response is dropped. The request is handled, but the
	// caller blocks until its context is done.
	LoseAnswer float64

	// Repeat is the probability that a request is duplicated, as if the caller had retried it. The
	// duplicate arrives within twice Delay, so it may be handled before, after or concurrently with
	// the original. Its response is discarded.
	Repeat float64

	// Delay is the maximum latency of a request or response. Each is delayed by a random duration
	// of up to Delay. Zero means no delay.
	Delay time.Duration
}

// Faulty is a Transport that wraps another Transport and injects the faults specified by a [Plan].
// Create one with [NewFaulty].
type Faulty struct {
	inner          transport.Transport
	faultPlan      Plan
	faultsDisabled atomic.Bool

	mu         sync.Mutex
	callCounts map[link]uint64 // number of calls made on each link
}

type link struct{ from, to transport.Addr }

// callFaults holds the faults chosen for one call.
type callFaults struct {
	loseRequest, loseResponse, duplicate        bool
	requestDelay, responseDelay, duplicateDelay time.Duration
}

// NewFaulty returns a Transport that forwards calls to inner and injects faults according to plan.
func NewFaulty(inner transport.Transport, plan Plan) *Faulty {
	return &Faulty{inner: inner, faultPlan: plan, callCounts: make(map[link]uint64)}
}

// Heal disables fault injection for all subsequent calls.
func (f *Faulty) Heal() { f.faultsDisabled.Store(true) }

// Join implements [transport.Transport].
func (f *Faulty) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	inner, err := f.inner.Join(addr, handler)
	if err != nil {
		return nil, err
	}
	n := &faultyNode{faultyTransport: f, addr: addr, inner: inner}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n, nil
}

// nextFaults chooses the faults for the next call on a link. The choice depends only on the seed,
// the link and the number of calls made on that link.
func (f *Faulty) nextFaults(from, to transport.Addr) callFaults {
	f.mu.Lock()
	key := link{from, to}
	f.callCounts[key]++
	n := f.callCounts[key]
	f.mu.Unlock()

	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q %d", from, to, n)
	rng := rand.New(rand.NewPCG(f.faultPlan.Seed, h.Sum64()))
	upTo := func(d time.Duration) time.Duration {
		return time.Duration(rng.Float64() * float64(max(d, 0)))
	}
	return callFaults{
		loseRequest:    rng.Float64() < f.faultPlan.LoseRequest,
		loseResponse:   rng.Float64() < f.faultPlan.LoseAnswer,
		duplicate:      rng.Float64() < f.faultPlan.Repeat,
		requestDelay:   upTo(f.faultPlan.Delay),
		responseDelay:  upTo(f.faultPlan.Delay),
		duplicateDelay: upTo(2 * f.faultPlan.Delay),
	}
}

// A faultyNode injects faults into the outgoing calls of a node.
type faultyNode struct {
	faultyTransport *Faulty
	addr            transport.Addr
	inner           transport.Node
	ctx             context.Context // canceled by Close
	cancel          context.CancelFunc

	mu             sync.Mutex // guards closed, so that no duplicate is started after Close
	closed         bool
	duplicateCalls sync.WaitGroup
}

// Close implements [transport.Node].
func (n *faultyNode) Close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.cancel()
	err := n.inner.Close()
	n.duplicateCalls.Wait()
	return err
}

var _ transport.GoneReporter = (*faultyNode)(nil)

// ReportsGone implements [transport.GoneReporter].
func (n *faultyNode) ReportsGone() bool { return transport.ReportsGone(n.inner) }

// Call implements [transport.Node].
func (n *faultyNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if n.faultyTransport.faultsDisabled.Load() {
		return n.inner.Call(ctx, to, req)
	}
	faults := n.faultyTransport.nextFaults(n.addr, to)
	if faults.duplicate {
		n.sendDuplicate(faults.duplicateDelay, to, req)
	}
	if err := n.awaitDelivery(ctx, to, faults.requestDelay, faults.loseRequest); err != nil {
		return transport.Frame{}, err
	}
	resp, err := n.inner.Call(ctx, to, req)
	if _, handled := errors.AsType[*transport.RemoteError](err); err != nil && !handled {
		return resp, err
	}
	if err := n.awaitDelivery(ctx, to, faults.responseDelay, faults.loseResponse); err != nil {
		return transport.Frame{}, err
	}
	return resp, err
}

// sendDuplicate sends req again after the delay d, on a new goroutine.
func (n *faultyNode) sendDuplicate(d time.Duration, to transport.Addr, req transport.Frame) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.duplicateCalls.Go(func() {
		if n.awaitDelivery(n.ctx, to, d, false) == nil {
			_, _ = n.inner.Call(n.ctx, to, req) // the duplicate's result is discarded
		}
	})
}

// awaitDelivery simulates the transit of a frame by sleeping for d. If the frame is lost, it blocks
// until ctx is done or the node closes, and returns an error.
func (n *faultyNode) awaitDelivery(ctx context.Context, to transport.Addr, d time.Duration, lost bool) error {
	var arrived <-chan time.Time
	if !lost {
		if d <= 0 {
			return nil
		}
		arrived = time.After(d)
	}
	select {
	case <-arrived:
		return nil
	case <-n.ctx.Done():
		return fmt.Errorf("%w: call of %q by %q", transport.ErrClosed, to, n.addr)
	case <-ctx.Done():
		return fmt.Errorf("transport: call of %q: %w", to, ctx.Err())
	}
}
