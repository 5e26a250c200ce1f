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
)

const (
	// maxCalls is how many calls of one connection may be under way. A cancelled call counts until its
	// handler returns.
	maxCalls = 1024
	// largeRequest is the largest request on a connection for urgent ones, in bytes.
	largeRequest = 16 << 20
	maxErrorText = 64 << 10
)

// An incoming link has its requests handled by a node.
type incoming struct {
	*link
	ctx     context.Context // of all handlers; it has the verified peer
	from    transport.Addr
	lane    lane
	peerMax int // largest answer that the caller accepts
	handler transport.Handler
	budget  *budget
	work    *sync.WaitGroup // the node's
	life    context.Context // of the node
	ended   func(error)     // called when the connection has broken
	until   time.Time       // when the peer must be verified again; zero without TLS
	retired atomic.Bool     // until has passed

	mu      sync.Mutex // guards all below
	calls   map[uint32]context.CancelCauseFunc
	last    uint32 // newest call that was accepted
	closing bool
}

func newIncoming(n *node, raw, conn net.Conn, hello preface, peer *transport.Peer) *incoming {
	s := &incoming{
		link: newLink(raw, conn, &n.t.cfg, true), ctx: context.Background(), from: hello.from, lane: hello.lane, peerMax: hello.max,
		handler: n.handler, budget: n.budget[hello.lane], work: &n.work, life: n.ctx, calls: make(map[uint32]context.CancelCauseFunc),
	}
	if peer != nil {
		s.ctx = transport.WithPeer(s.ctx, *peer)
	}
	s.r.gate = s
	s.resume = func() { n.work.Go(s.read) }
	n.mayLeave(s.link, conn)
	return s
}

// read handles requests until the connection breaks, or until another goroutine reads. It runs a handler
// itself if it can leave the link meanwhile.
func (s *incoming) read() {
	for {
		var handle func()
		m, err := s.r.next()
		if err == nil {
			handle, err = s.receive(m)
		}
		switch {
		case err != nil:
			s.ended(s.end(err))
			return
		case handle == nil:
		case s.leave():
			if handle(); !s.claim() {
				return
			}
		default:
			s.work.Go(handle)
		}
	}
}

// end ends the handlers, because the connection broke. It returns the error that came first.
func (s *incoming) end(err error) error {
	err = s.w.fail(err)
	s.remove()
	defer s.w.await()
	for _, m := range s.r.partial {
		if m.refusal == 0 {
			s.release(m.cost)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for _, end := range s.calls {
		end(transport.ErrBroken)
	}
	return err
}

// receive takes a message. If it is a request, the result handles it.
func (s *incoming) receive(m *inbound) (handle func(), err error) {
	switch m.typ {
	case typePing:
		s.w.beat(typePong)
	case typePong:
	case typeCancel:
		s.mu.Lock()
		if end := s.calls[m.call]; end != nil {
			end(context.Canceled)
		}
		s.mu.Unlock()
		s.w.dropAnswer(m.call)
	case typeRequest:
		if m.refusal != 0 {
			return nil, s.refuse(m.call, m.refusal)
		}
		return s.accept(m)
	default:
		return nil, fmt.Errorf("%w: unexpected fragment of type %d", errProtocol, m.typ)
	}
	return nil, nil
}

// refuse tells the caller that a request was not handled. If this node closes, the goaway has told it.
func (s *incoming) refuse(call uint32, reason refusal) error {
	if reason == refusedClosing && !s.retired.Load() {
		return nil
	}
	if s.w.waiting() > 2*maxCalls {
		return fmt.Errorf("%w: it sends requests and reads no answers", errProtocol)
	}
	s.w.post(newOutbound(typeRefused, call, transport.Frame{Head: []byte{byte(reason)}}))
	return nil
}

// admit implements [gate].
func (s *incoming) admit(h header, cost int) refusal {
	s.mu.Lock()
	calls, closing := len(s.calls), s.closing
	s.mu.Unlock()
	switch {
	case closing:
		return refusedClosing
	case calls+len(s.r.partial)+s.w.waiting() >= maxCalls:
		return refusedBusy
	case s.lane == urgent && h.whole > largeRequest:
		return refusedLarge
	case s.budget.take(cost):
		s.p.open.Add(1)
		return 0
	case s.lane == urgent || len(s.r.partial) > 0: // what has begun to arrive must not wait for itself
		return refusedBusy
	}
	return s.await(cost)
}

// await waits for memory. Meanwhile nothing is read, so that TCP slows the caller down. Pings tell the
// caller that this node is there.
func (s *incoming) await(cost int) refusal {
	admitted := make(chan struct{})
	defer close(admitted)
	go s.beat(admitted)
	if s.budget.wait(s.life, cost) != nil {
		return refusedClosing
	}
	s.p.open.Add(1)
	return 0
}

// beat sends pings until stop is closed.
func (s *incoming) beat(stop <-chan struct{}) {
	tick := time.NewTicker(s.p.tick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.w.beat(typePing)
		case <-stop:
			return
		}
	}
}

// release implements [gate].
func (s *incoming) release(cost int) {
	s.p.open.Add(-1)
	s.budget.give(cost)
}

// accept makes a request known, so that it can be cancelled, and returns what handles it.
func (s *incoming) accept(m *inbound) (handle func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		s.release(m.cost)
		return nil, s.refuse(m.call, refusedClosing)
	}
	if s.calls[m.call] != nil {
		s.release(m.cost)
		return nil, fmt.Errorf("%w: call %d is under way already", errProtocol, m.call)
	}
	ctx, end := context.WithCancelCause(s.ctx)
	s.calls[m.call] = end
	if int32(m.call-s.last) > 0 {
		s.last = m.call
	}
	return func() { s.run(ctx, end, m) }, nil
}

func (s *incoming) run(ctx context.Context, end context.CancelCauseFunc, m *inbound) {
	answer, err := s.handler(ctx, s.from, m.frame())
	s.mu.Lock()
	delete(s.calls, m.call)
	over := ctx.Err() != nil
	s.mu.Unlock()
	end(nil)
	s.release(m.cost)
	if over {
		return // nothing waits for the answer
	}
	out := newOutbound(typeAnswer, m.call, answer)
	if err == nil && (out.whole > s.peerMax || len(out.table) > maxFragment) {
		err = errors.New("the answer is too large for the caller")
	}
	if err == transport.ErrUnknownKind {
		out = newOutbound(typeRefused, m.call, transport.Frame{Head: []byte{byte(refusedKind)}})
	} else if err != nil {
		text := err.Error()
		out = newOutbound(typeError, m.call, transport.Frame{Head: []byte(text[:min(len(text), maxErrorText)])})
	}
	if s.w.push(out) {
		s.w.drain()
	}
}

// close ends the calls under way, and tells the caller which one was the last.
func (s *incoming) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = true
	for _, end := range s.calls {
		end(transport.ErrClosed)
	}
	s.w.finish(newSignal(typeGoaway, s.last))
}
