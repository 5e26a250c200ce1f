package transporttest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/transport"
)

// A blockingHandler signals on started when it is called, blocks until its context is done, and
// then sends the context's cause on cancelCauses. It drops a signal if the previous one is unread,
// because the requests of abandoned calls may arrive late.
type blockingHandler struct {
	started      chan struct{}
	cancelCauses chan error
}

func newBlockingHandler() *blockingHandler {
	return &blockingHandler{started: make(chan struct{}, 1), cancelCauses: make(chan error, 1)}
}

func (p *blockingHandler) handle(ctx context.Context, _ transport.Addr, _ transport.Frame) (transport.Frame, error) {
	chans.Notify(p.started)
	<-ctx.Done()
	select {
	case p.cancelCauses <- context.Cause(ctx):
	default:
	}
	return transport.Frame{Head: []byte("too late")}, nil
}

// startCall makes a call on a new goroutine, and returns a channel that receives its error.
func startCall(ctx context.Context, n transport.Node, to transport.Addr) <-chan error {
	out := make(chan error, 1)
	go func() {
		_, err := n.Call(ctx, to, transport.Frame{Kind: 1})
		out <- err
	}()
	return out
}

// wantUnknownOutcome fails the test unless err matches want and leaves it unknown whether the
// request was handled.
func (s *suite) wantUnknownOutcome(err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Errorf("error = %v, want one that matches %q", err, want)
	}
	if _, remote := errors.AsType[*transport.RemoteError](err); remote || errors.Is(err, transport.ErrRefused) {
		s.Errorf("error %v says that the outcome is known", err)
	}
}

func (s *suite) testCallCanceledBeforeSendIsNotHandled() {
	b := s.freeAddr()
	s.joinNode(b, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		s.Error("the handler ran for a call that was already canceled")
		return transport.Frame{}, nil
	})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := s.joinNode("", nil).Call(ctx, b, transport.Frame{Kind: 1})
	if !errors.Is(err, context.Canceled) {
		s.Errorf("error = %v, want context.Canceled", err)
	}
}

func (s *suite) testCancelingCallCancelsHandler() {
	b, p := s.freeAddr(), newBlockingHandler()
	s.joinNode(b, p.handle)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	result := startCall(ctx, s.joinNode("", nil), b)
	receiveWithTimeout(s, "the handler to run", p.started)
	cancel()
	s.wantUnknownOutcome(receiveWithTimeout(s, "the call to end", result), context.Canceled)
	receiveWithTimeout(s, "the handler's ctx to end", p.cancelCauses)
}

func (s *suite) testDeadlineExpiresWhileHandlerRuns() {
	b, p := s.freeAddr(), newBlockingHandler()
	s.joinNode(b, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 2 {
			return req, nil
		}
		return p.handle(ctx, from, req)
	})
	caller := s.joinNode("", nil)
	s.mustCall(caller, b, transport.Frame{Kind: 2}) // connect first, so that the deadline expires in the handler rather than while dialing
	for limit, began := 20*time.Millisecond, false; !began; limit *= 2 {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		s.wantUnknownOutcome(receiveWithTimeout(s, "the call to end", startCall(ctx, caller, b)), context.DeadlineExceeded)
		cancel()
		select {
		case <-p.started:
			began = true
		default: // the deadline expired before the handler started; retry with a longer one
		}
	}
	receiveWithTimeout(s, "the handler's ctx to end", p.cancelCauses)
}

func (s *suite) testHandlerContextEndsAfterResponse() {
	b := s.freeAddr()
	ended := make(chan (<-chan struct{}), 1)
	s.joinNode(b, func(ctx context.Context, _ transport.Addr, _ transport.Frame) (transport.Frame, error) {
		ended <- ctx.Done()
		return transport.Frame{}, nil
	})
	s.mustCall(s.joinNode("", nil), b, transport.Frame{Kind: 1})
	receiveWithTimeout(s, "the handler's ctx to end", receiveWithTimeout(s, "the handler", ended))
}

func (s *suite) testClosingCalleeAbortsCall() {
	b := s.freeAddr()
	started, canceled, release := make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{})
	callee := s.joinNode(b, func(ctx context.Context, _ transport.Addr, _ transport.Frame) (transport.Frame, error) {
		started <- struct{}{}
		<-ctx.Done()
		canceled <- struct{}{}
		<-release // simulate a handler that is slow to return
		return transport.Frame{}, nil
	})
	result := startCall(context.Background(), s.joinNode("", nil), b)
	receiveWithTimeout(s, "the handler to run", started)
	closed := make(chan error, 1)
	go func() { closed <- callee.Close() }()
	receiveWithTimeout(s, "the handler's ctx to end", canceled)
	select {
	case <-closed:
		s.Error("Close has returned while a handler runs")
		closed <- nil
	case <-time.After(20 * time.Millisecond):
	}
	close(release)
	if err := receiveWithTimeout(s, "Close to return", closed); err != nil {
		s.Errorf("Close: %v", err)
	}
	s.wantUnknownOutcome(receiveWithTimeout(s, "the call to end", result), transport.ErrBroken)
}

func (s *suite) testClosingCallerAbortsCall() {
	b, p := s.freeAddr(), newBlockingHandler()
	s.joinNode(b, p.handle)
	caller := s.joinNode(s.freeAddr(), echo)
	result := startCall(context.Background(), caller, b)
	receiveWithTimeout(s, "the handler to run", p.started)
	if err := caller.Close(); err != nil {
		s.Errorf("Close: %v", err)
	}
	// The handler's own calls may fail with the cause, and a broker stops if one returns ErrClosed.
	cause := receiveWithTimeout(s, "the handler's ctx to end", p.cancelCauses)
	if errors.Is(cause, transport.ErrClosed) && !errors.Is(cause, transport.ErrBroken) {
		s.Errorf("cause = %v, but the handler's own node is open; use another, such as ErrBroken", cause)
	}
	s.wantUnknownOutcome(receiveWithTimeout(s, "the call to end", result), transport.ErrClosed)
	s.mustCall(s.joinNode("", nil), s.startEchoNode(), transport.Frame{Kind: 1}) // other nodes are not affected
}

// startEchoNode creates an echo node and returns its address.
func (s *suite) startEchoNode() transport.Addr {
	s.Helper()
	addr := s.freeAddr()
	s.joinNode(addr, echo)
	return addr
}

func (s *suite) testCallAfterCloseReturnsErrClosed() {
	b := s.startEchoNode()
	for _, n := range []transport.Node{s.joinNode(s.freeAddr(), echo), s.joinNode("", nil)} {
		s.mustCall(n, b, transport.Frame{Kind: 1})
		if err := n.Close(); err != nil {
			s.Errorf("Close: %v", err)
		}
		if _, err := n.Call(context.Background(), b, transport.Frame{Kind: 1}); !errors.Is(err, transport.ErrClosed) {
			s.Errorf("error = %v, want ErrClosed", err)
		}
	}
}

func (s *suite) testConcurrentCloseIsSafe() {
	n := s.joinNode(s.freeAddr(), echo)
	errs := make(chan error, 4)
	for range cap(errs) {
		go func() { errs <- n.Close() }()
	}
	for range cap(errs) {
		if err := receiveWithTimeout(s, "Close to return", errs); err != nil {
			s.Errorf("Close: %v", err)
		}
	}
}

// testCloseDuringCallsIsSafe closes the callee while calls are in flight. Each call must succeed or
// fail with a permitted error, and no handler may run after Close has returned.
func (s *suite) testCloseDuringCallsIsSafe() {
	for range 20 {
		b := s.freeAddr()
		var mu sync.Mutex
		closed := false
		begun := make(chan struct{}, 1)
		callee := s.joinNode(b, func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			chans.Notify(begun)
			mu.Lock()
			defer mu.Unlock()
			if closed {
				s.Error("a handler runs after Close has returned")
			}
			return req, nil
		})
		caller := s.joinNode("", nil)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 200 {
					_, err := caller.Call(context.Background(), b, transport.Frame{Kind: 1})
					if err != nil && !errors.Is(err, transport.ErrBroken) && !errors.Is(err, transport.ErrRefused) {
						s.Errorf("error = %v, want none, ErrBroken or ErrRefused", err)
					}
				}
			})
		}
		receiveWithTimeout(s, "the calls to begin", begun)
		if err := callee.Close(); err != nil {
			s.Errorf("Close: %v", err)
		}
		mu.Lock()
		closed = true
		mu.Unlock()
		wg.Wait()
	}
}
