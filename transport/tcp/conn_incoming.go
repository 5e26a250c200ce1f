package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/transport"
	"golang.org/x/sync/semaphore"
)

const (
	// maxCalls is the maximum number of calls in flight on one connection. A canceled call counts
	// until its handler returns.
	maxCalls = 1024
	// maxUrgentRequest is the size in bytes of the largest request accepted on a classUrgent
	// connection.
	maxUrgentRequest = 16 << 20
	// maxErrorText is the length in bytes to which the text of a handler's error is truncated.
	maxErrorText = 64 << 10
)

// An incomingConn is a connection that this node accepted. It receives requests, runs the node's
// handler and sends the responses.
type incomingConn struct {
	*connection
	ctx            context.Context // parent of the handlers' contexts; carries the authenticated Peer, if any
	from           transport.Addr
	class          trafficClass
	peerMaxMessage int // size of the largest response that the peer accepts
	handler        transport.Handler
	budget         *memoryBudget
	wg             *sync.WaitGroup // the node's WaitGroup
	nodeCtx        context.Context // canceled when the node closes
	onClosed       func(error)     // called once, after the connection has been torn down
	expiresAt      time.Time       // when the peer must authenticate again; zero without TLS
	retired        atomic.Bool     // true once expiresAt has passed

	mu      sync.Mutex // guards the fields below
	calls   map[uint32]context.CancelCauseFunc
	lastID  uint32 // ID of the most recently accepted call
	closing bool
}

func newIncomingConn(n *node, raw, conn net.Conn, hello preface, peer *transport.Peer) *incomingConn {
	s := &incomingConn{
		connection: newConnection(raw, conn, &n.tcp.cfg, true), ctx: context.Background(), from: hello.from, class: hello.class, peerMaxMessage: hello.maxMessage,
		handler: n.handler, budget: n.budgets[hello.class], wg: &n.wg, nodeCtx: n.ctx, calls: make(map[uint32]context.CancelCauseFunc),
	}
	if peer != nil {
		s.ctx = transport.WithPeer(s.ctx, *peer)
	}
	s.r.admitter = s
	s.startReader = func() { n.wg.Go(s.readLoop) }
	n.registerWithPoller(s.connection, conn)
	return s
}

// readLoop serves requests until the connection breaks or another goroutine takes over the reader
// role. It runs a handler inline if it can release the role in the meantime, and on a new goroutine
// otherwise.
func (s *incomingConn) readLoop() {
	for {
		var handle func()
		m, err := s.r.next()
		if err == nil {
			handle, err = s.receive(m)
		}
		switch {
		case err != nil:
			s.onClosed(s.teardown(err))
			return
		case handle == nil:
		case s.releaseReader():
			if handle(); !s.acquireReader() {
				return
			}
		default:
			s.wg.Go(handle)
		}
	}
}

// teardown closes the connection after an error, frees the memory of partially received requests,
// and cancels the running handlers. It returns the connection's first error.
func (s *incomingConn) teardown(err error) error {
	err = s.w.fail(err)
	s.unregister()
	defer s.w.waitIdle()
	for _, m := range s.r.partial {
		if m.refusal == 0 {
			s.release(m.cost)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for _, cancel := range s.calls {
		cancel(transport.ErrBroken)
	}
	return err
}

// receive processes one message or control fragment from the peer. For an accepted request, it
// returns a function that runs the handler.
func (s *incomingConn) receive(m *inMessage) (handle func(), err error) {
	switch m.typ {
	case typePing:
		s.w.sendKeepalive(typePong)
	case typePong:
	case typeCancel:
		s.mu.Lock()
		if cancel := s.calls[m.callID]; cancel != nil {
			cancel(context.Canceled)
		}
		s.mu.Unlock()
		s.w.abandonResponse(m.callID)
	case typeRequest:
		if m.refusal != 0 {
			return nil, s.refuse(m.callID, m.refusal)
		}
		return s.acceptRequest(m)
	default:
		return nil, fmt.Errorf("%w: unexpected fragment of type %d", errProtocol, m.typ)
	}
	return nil, nil
}

// refuse notifies the caller that a request was not handled. It sends nothing if the node is
// closing, because the goaway has already done so.
func (s *incomingConn) refuse(callID uint32, reason refusal) error {
	if reason == refusedClosing && !s.retired.Load() {
		return nil
	}
	if s.w.queueLen() > 2*maxCalls {
		return fmt.Errorf("%w: it sends requests and reads no answers", errProtocol)
	}
	s.w.sendAsync(newOutMessage(typeRefused, callID, transport.Frame{Head: []byte{byte(reason)}}))
	return nil
}

// admit implements [admitter]. It enforces the limits on calls in flight, request size and memory.
func (s *incomingConn) admit(h header, cost int) refusal {
	s.mu.Lock()
	calls, closing := len(s.calls), s.closing
	s.mu.Unlock()
	switch {
	case closing:
		return refusedClosing
	case calls+len(s.r.partial)+s.w.queueLen() >= maxCalls:
		return refusedBusy
	case s.class == classUrgent && h.totalLen > maxUrgentRequest:
		return refusedTooLarge
	case s.budget.tryAcquire(cost):
		s.keepalive.inFlight.Add(1)
		return 0
	case s.class == classUrgent || len(s.r.partial) > 0: // blocking would stall heartbeats, or partial requests that hold memory
		return refusedBusy
	}
	return s.awaitMemory(cost)
}

// awaitMemory blocks until cost bytes of the budget are available. Nothing is read in the meantime,
// so TCP flow control applies backpressure to the caller, and pings keep the caller from timing
// out.
func (s *incomingConn) awaitMemory(cost int) refusal {
	admitted := make(chan struct{})
	defer close(admitted)
	go s.pingUntil(admitted)
	if s.budget.acquire(s.nodeCtx, cost) != nil {
		return refusedClosing
	}
	s.keepalive.inFlight.Add(1)
	return 0
}

// pingUntil sends a ping on every keepalive tick until stop is closed.
func (s *incomingConn) pingUntil(stop <-chan struct{}) {
	tick := time.NewTicker(s.keepalive.tick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.w.sendKeepalive(typePing)
		case <-stop:
			return
		}
	}
}

// release implements [admitter].
func (s *incomingConn) release(cost int) {
	s.keepalive.inFlight.Add(-1)
	s.budget.release(cost)
}

// acceptRequest registers a request so that it can be canceled, and returns a function that runs
// its handler.
func (s *incomingConn) acceptRequest(m *inMessage) (handle func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		s.release(m.cost)
		return nil, s.refuse(m.callID, refusedClosing)
	}
	if s.calls[m.callID] != nil {
		s.release(m.cost)
		return nil, fmt.Errorf("%w: call %d is under way already", errProtocol, m.callID)
	}
	ctx, cancel := context.WithCancelCause(s.ctx)
	s.calls[m.callID] = cancel
	if int32(m.callID-s.lastID) > 0 {
		s.lastID = m.callID
	}
	return func() { s.runHandler(ctx, cancel, m) }, nil
}

// runHandler calls the handler for m, releases the request's memory and sends the response.
func (s *incomingConn) runHandler(ctx context.Context, cancel context.CancelCauseFunc, m *inMessage) {
	resp, err := s.handler(ctx, s.from, m.frame())
	s.mu.Lock()
	delete(s.calls, m.callID)
	canceled := ctx.Err() != nil
	s.mu.Unlock()
	cancel(nil)
	s.release(m.cost)
	if canceled {
		return // the call was canceled, so nobody is waiting for the response
	}
	out := newOutMessage(typeResponse, m.callID, resp)
	if err == nil && (out.totalLen > s.peerMaxMessage || len(out.table) > maxFragmentSize) {
		err = errors.New("the answer is too large for the caller")
	}
	if err == transport.ErrUnknownKind {
		out = newOutMessage(typeRefused, m.callID, transport.Frame{Head: []byte{byte(refusedUnknownKind)}})
	} else if err != nil {
		text := err.Error()
		out = newOutMessage(typeError, m.callID, transport.Frame{Head: []byte(text[:min(len(text), maxErrorText)])})
	}
	if s.w.enqueue(out) {
		s.w.drain()
	}
}

// shutdown cancels the calls in flight, and sends a final goaway with the ID of the last accepted
// call.
func (s *incomingConn) shutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for _, cancel := range s.calls {
		cancel(transport.ErrClosed)
	}
	s.w.sendLast(newControl(typeGoaway, s.lastID))
}

// A memoryBudget limits the bytes held by incoming requests. Waiting requests are admitted in FIFO
// order. A request larger than the whole budget is admitted once no other request holds memory.
type memoryBudget struct {
	limit int
	sem   *semaphore.Weighted
}

func newMemoryBudget(limit int) *memoryBudget {
	return &memoryBudget{limit, semaphore.NewWeighted(int64(limit))}
}

// tryAcquire reserves n bytes if they are available and no other request is waiting.
func (b *memoryBudget) tryAcquire(n int) bool { return b.sem.TryAcquire(b.cost(n)) }

// acquire blocks until it can reserve n bytes. It returns an error if ctx is done first.
func (b *memoryBudget) acquire(ctx context.Context, n int) error {
	return b.sem.Acquire(ctx, b.cost(n))
}

func (b *memoryBudget) release(n int) { b.sem.Release(b.cost(n)) }

// cost caps a reservation at the limit, so that an oversized request can still be admitted.
func (b *memoryBudget) cost(n int) int64 { return int64(min(n, b.limit)) }
