package transporttest

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/samsalog/samsa/transport"
)

// echo responds with the request's Head and Data, and with its Kind incremented by one.
func echo(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
	return transport.Frame{Kind: req.Kind + 1, Head: req.Head, Data: req.Data}, nil
}

// mustCall makes a call with no deadline, and fails the test if it returns an error.
func (s *suite) mustCall(n transport.Node, to transport.Addr, req transport.Frame) transport.Frame {
	s.Helper()
	resp, err := n.Call(context.Background(), to, req)
	if err != nil {
		s.Fatalf("Call: %v", err)
	}
	return resp
}

// wantFrame fails the test unless the frames have the same kind and bytes. Nil and empty slices are
// considered equal.
func (s *suite) wantFrame(got, want transport.Frame) {
	s.Helper()
	if got.Kind != want.Kind || !bytes.Equal(got.Head, want.Head) || !slices.EqualFunc(got.Data, want.Data, bytes.Equal) {
		s.Errorf("kind %d, head of %d bytes, %d pieces of data; want kind %d, head of %d, %d pieces, or their bytes differ",
			got.Kind, len(got.Head), len(got.Data), want.Kind, len(want.Head), len(want.Data))
	}
}

func (s *suite) testFramesArriveUnchanged() {
	a, b := s.freeAddr(), s.freeAddr()
	type request struct {
		from  transport.Addr
		frame transport.Frame
	}
	got := make(chan request, 1)
	want := transport.Frame{Kind: 9, Head: []byte("answer"), Data: [][]byte{[]byte("x"), {}, []byte("yz")}}
	s.joinNode(b, func(_ context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		got <- request{from, req}
		return want, nil
	})
	caller := s.joinNode(a, echo)

	for _, sent := range []transport.Frame{
		{Kind: 1},
		{Kind: 2, Head: []byte("only a head")},
		{Kind: 255, Head: []byte{0}, Data: [][]byte{{1, 2}, {}, {3}}},
	} {
		s.wantFrame(s.mustCall(caller, b, sent), want)
		r := receiveWithTimeout(s, "the request", got)
		s.wantFrame(r.frame, sent)
		if r.from != a {
			s.Errorf("from = %q, want %q", r.from, a)
		}
	}
}

func (s *suite) testLargeDataArrivesIntact() {
	b := s.freeAddr()
	s.joinNode(b, echo)
	caller := s.joinNode("", nil)

	big := make([]byte, 8<<20)
	for i := range big {
		big[i] = byte(i * i >> 7)
	}
	many := make([][]byte, 1000)
	for i := range many {
		many[i] = big[i*100 : i*100+i]
	}
	for _, data := range [][][]byte{{big}, many, {big[:1<<20], nil, big[5 : 4<<20]}} {
		resp := s.mustCall(caller, b, transport.Frame{Kind: 1, Head: big[:70_000], Data: data})
		s.wantFrame(resp, transport.Frame{Kind: 2, Head: big[:70_000], Data: data})
	}
}

func (s *suite) testClientOnlyNodeHasEmptyAddress() {
	b := s.freeAddr()
	s.joinNode(b, func(_ context.Context, from transport.Addr, _ transport.Frame) (transport.Frame, error) {
		return transport.Frame{Head: []byte(from)}, nil
	})
	for range 3 { // any number of nodes can have the empty address
		if from := s.mustCall(s.joinNode("", nil), b, transport.Frame{Kind: 1}).Head; len(from) != 0 {
			s.Errorf("from = %q, want none", from)
		}
	}
}

func (s *suite) testHandlerCanMakeNestedCalls() {
	a, b := s.freeAddr(), s.freeAddr()
	var nodeA, nodeB transport.Node
	joined := make(chan struct{}) // orders the assignments to left and right before their use in the handlers
	nodeA = s.joinNode(a, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		<-joined
		if req.Kind == 1 {
			return nodeA.Call(ctx, a, transport.Frame{Kind: 2, Head: req.Head})
		}
		return echo(ctx, from, req)
	})
	nodeB = s.joinNode(b, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		<-joined
		return nodeB.Call(ctx, from, req)
	})
	close(joined)
	resp := s.mustCall(nodeA, b, transport.Frame{Kind: 1, Head: []byte("round")})
	s.wantFrame(resp, transport.Frame{Kind: 3, Head: []byte("round")})
}

func (s *suite) testHandlerErrorBecomesRemoteError() {
	b := s.freeAddr()
	s.joinNode(b, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{Head: []byte("not to be seen")}, errors.New("no such thing")
	})
	resp, err := s.joinNode("", nil).Call(context.Background(), b, transport.Frame{Kind: 1})
	remote, ok := errors.AsType[*transport.RemoteError](err)
	if !ok || remote.Text != "no such thing" {
		s.Errorf("error = %v, want a RemoteError with the handler's text", err)
	}
	if errors.Is(err, transport.ErrRefused) || errors.Is(err, transport.ErrBroken) || errors.Is(err, transport.ErrClosed) {
		s.Errorf("error %v says that the transport is at fault", err)
	}
	s.wantFrame(resp, transport.Frame{})
}

func (s *suite) testUnknownMessageKindIsRefused() {
	b := s.freeAddr()
	s.joinNode(b, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 2 {
			return transport.Frame{Head: []byte("not to be seen")}, transport.ErrUnknownKind
		}
		return echo(ctx, from, req)
	})
	caller := s.joinNode("", nil)
	resp, err := caller.Call(context.Background(), b, transport.Frame{Kind: 2})
	if err == nil {
		s.Error("error = nil, want the handler's")
	}
	if transport.ReportsGone(caller) && (!errors.Is(err, transport.ErrUnknownKind) || errors.Is(err, transport.ErrGone)) {
		s.Errorf("error = %v, want ErrUnknownKind", err)
	}
	s.wantFrame(resp, transport.Frame{})
	s.mustCall(caller, b, transport.Frame{Kind: 1})
}

func (s *suite) testCallToUnusedAddressIsRefused() {
	a, b := s.freeAddr(), s.freeAddr()
	caller := s.joinNode(a, echo)
	call := func() error {
		_, err := caller.Call(context.Background(), b, transport.Frame{Kind: 1})
		return err
	}
	if err := call(); !errors.Is(err, transport.ErrRefused) {
		s.Errorf("before a node has joined: %v, want ErrRefused", err)
	}
	n := s.joinNode(b, echo)
	if err := call(); err != nil {
		s.Errorf("while joined: %v", err)
	}
	if err := n.Close(); err != nil {
		s.Errorf("Close: %v", err)
	}
	if err := call(); !errors.Is(err, transport.ErrRefused) && !errors.Is(err, transport.ErrBroken) {
		s.Errorf("right after it has closed: %v, want ErrRefused, or ErrBroken of an old link", err)
	}
	if err := call(); !errors.Is(err, transport.ErrRefused) {
		s.Errorf("after it has closed: %v, want ErrRefused", err)
	}
	s.joinNode(b, echo)
	if err := call(); err != nil {
		s.Errorf("after another has joined: %v", err)
	}
}

// testCallWithoutListenerReturnsErrGone applies only to transports that distinguish a closed node
// from a busy one.
func (s *suite) testCallWithoutListenerReturnsErrGone() {
	b := s.freeAddr()
	caller := s.joinNode("", nil)
	if !transport.ReportsGone(caller) {
		s.Skip("the transport does not distinguish a closed node from a busy one")
	}
	want := func(when string) {
		s.Helper()
		_, err := caller.Call(context.Background(), b, transport.Frame{Kind: 1})
		if !errors.Is(err, transport.ErrGone) || !errors.Is(err, transport.ErrRefused) {
			s.Errorf("%s: %v, want ErrGone, which matches ErrRefused too", when, err)
		}
	}
	want("before a node has joined")
	n := s.joinNode(b, echo)
	s.mustCall(caller, b, transport.Frame{Kind: 1})
	if err := n.Close(); err != nil {
		s.Errorf("Close: %v", err)
	}
	_, _ = caller.Call(context.Background(), b, transport.Frame{Kind: 1}) // may fail with ErrBroken on the old connection
	want("after the node has closed")
}

// testHandlerSeesRealCallerAddress checks the address in the handler's Peer, if the transport
// provides one.
func (s *suite) testHandlerSeesRealCallerAddress() {
	a, b := s.freeAddr(), s.freeAddr()
	type caller struct {
		peer transport.Peer
		ok   bool
	}
	got := make(chan caller, 1)
	s.joinNode(b, func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		p, ok := transport.PeerOf(ctx)
		got <- caller{p, ok}
		return req, nil
	})
	for _, from := range []transport.Addr{a, ""} {
		handler := echo
		if from == "" {
			handler = nil
		}
		n := s.joinNode(from, handler)
		s.mustCall(n, b, transport.Frame{Kind: 1})
		if c := receiveWithTimeout(s, "the request", got); c.ok && c.peer.Addr != from {
			s.Errorf("the handler sees a caller at %q, want %q", c.peer.Addr, from)
		}
	}
}

func (s *suite) testJoinRejectsAddressInUse() {
	a := s.freeAddr()
	first := s.joinNode(a, echo)
	if _, err := s.transport.Join(a, echo); !errors.Is(err, transport.ErrInUse) {
		s.Errorf("second Join: %v, want ErrInUse", err)
	}
	s.mustCall(s.joinNode("", nil), a, transport.Frame{Kind: 1}) // the failed Join must not affect the first node
	if err := first.Close(); err != nil {
		s.Errorf("Close: %v", err)
	}
	s.joinNode(a, echo)
}

func (s *suite) testJoinRejectsInvalidArguments() {
	if n, err := s.transport.Join("", echo); err == nil {
		s.nodes = append(s.nodes, n)
		s.Error("Join accepted a handler without an address")
	}
	if n, err := s.transport.Join(s.freeAddr(), nil); err == nil {
		s.nodes = append(s.nodes, n)
		s.Error("Join accepted an address without a handler")
	}
}

func (s *suite) testBlockedCallsDoNotBlockOthers() {
	b := s.freeAddr()
	const blocked = 50
	var gates [blocked]chan struct{}
	for i := range gates {
		gates[i] = make(chan struct{})
	}
	running := make(chan byte, blocked)
	s.joinNode(b, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 1 {
			i := req.Head[0]
			running <- i
			select {
			case <-gates[i]:
			case <-ctx.Done():
			}
		}
		return echo(ctx, from, req)
	})
	caller := s.joinNode("", nil)

	var results [blocked]chan error
	for i := range results {
		results[i] = make(chan error, 1)
		go func() {
			_, err := caller.Call(context.Background(), b, transport.Frame{Kind: 1, Head: []byte{byte(i)}})
			results[i] <- err
		}()
	}
	for range blocked {
		receiveWithTimeout(s, "the handlers to run", running)
	}
	s.mustCall(caller, b, transport.Frame{Kind: 2})
	for i := blocked - 1; i >= 0; i-- { // release the handlers in reverse order
		close(gates[i])
		if err := receiveWithTimeout(s, "a response", results[i]); err != nil {
			s.Errorf("call %d: %v", i, err)
		}
	}
}

func (s *suite) testConcurrentCallersGetOwnResponses() {
	b := s.freeAddr()
	s.joinNode(b, echo)
	const callers, calls = 8, 100
	var wg sync.WaitGroup
	for c := range callers {
		n := s.joinNode("", nil)
		wg.Go(func() {
			for i := range calls {
				head := binary.BigEndian.AppendUint64(nil, uint64(c*calls+i))
				resp, err := n.Call(context.Background(), b, transport.Frame{Kind: 1, Head: head})
				if err != nil || !bytes.Equal(resp.Head, head) {
					s.Errorf("caller %d, call %d: response %x, error %v", c, i, resp.Head, err)
				}
			}
		})
	}
	wg.Wait()
}
