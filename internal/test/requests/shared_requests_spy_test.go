package requests

import (
	"bytes"
	"context"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

const dropMarker = "<drop>"

var (
	produce      = protocol.Produce.Kind
	produceMany  = protocol.ProduceMany.Kind
	awaitProduce = protocol.AwaitProduce.Kind

	recordPattern = regexp.MustCompile(`<record \d+>`)
)

// A spy is the transport of the producer. It retains its requests, and lets a test intercept them.
type spy struct {
	network     *transport.Network
	interceptor atomic.Pointer[interceptor]

	mu     sync.Mutex
	calls  []*spiedCall
	forgot int // the number of calls that requests omits
}

// An interceptor handles a request in place of the network, to which forward passes it.
type interceptor func(ctx context.Context, f transport.Frame, forward func() (transport.Frame, error)) (transport.Frame, error)

type spiedCall struct {
	transport.Frame
	sent []byte // a copy of Head and Data

	mayChange atomic.Bool // it had not changed when its response arrived
}

func (c *spiedCall) isUnchanged() bool { return bytes.Equal(c.sent, contentsOf(c.Frame)) }

func contentsOf(f transport.Frame) []byte { return slices.Concat(f.Head, slices.Concat(f.Data...)) }

func (s *spy) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	node, err := s.network.Join(addr, h)
	return spiedNode{node, s}, err
}

type spiedNode struct {
	transport.Node
	*spy
}

func (n spiedNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (_ transport.Frame, err error) {
	if !isWrite(f) && f.Kind != protocol.Ping.Kind {
		return n.Node.Call(ctx, to, f)
	}
	sent := contentsOf(f)
	if bytes.Contains(sent, []byte(dropMarker)) {
		return hang(ctx)
	}
	c := &spiedCall{Frame: f, sent: sent}
	n.mu.Lock()
	n.calls = append(n.calls, c)
	n.mu.Unlock()
	defer func() { c.mayChange.Store(err == nil && c.isUnchanged()) }()
	forward := func() (transport.Frame, error) { return n.Node.Call(ctx, to, f) }
	if intercept := n.interceptor.Load(); intercept != nil && isWrite(f) {
		return (*intercept)(ctx, f, forward)
	}
	return forward()
}

func isWrite(f transport.Frame) bool {
	return f.Kind == produce || f.Kind == produceMany || f.Kind == awaitProduce
}

// hang is the result of a call whose request or response is lost.
func hang(ctx context.Context) (transport.Frame, error) {
	<-ctx.Done()
	return transport.Frame{}, ctx.Err()
}

func (s *spy) intercept(i interceptor) { s.interceptor.Store(&i) }

// fail makes the requests of some kinds fail without reaching a broker. All others pass.
func (s *spy) fail(errs map[transport.Kind]error) {
	s.intercept(func(_ context.Context, f transport.Frame, forward func() (transport.Frame, error)) (transport.Frame, error) {
		if err := errs[f.Kind]; err != nil {
			return transport.Frame{}, err
		}
		return forward()
	})
}

func (s *spy) forgetCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgot = len(s.calls)
}

// requests returns the calls of some kinds since forgetCalls.
func (s *spy) requests(kinds ...transport.Kind) []*spiedCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.calls[s.forgot:]), func(c *spiedCall) bool { return !slices.Contains(kinds, c.Kind) })
}

func (s *spy) count(kinds ...transport.Kind) int { return len(s.requests(kinds...)) }

// resent returns the records that have been in more than one request.
func (s *spy) resent() (records []string) {
	seen := make(map[string]bool)
	for _, c := range s.requests(produce, produceMany, awaitProduce) {
		for _, record := range recordPattern.FindAllString(string(c.sent), -1) {
			if seen[record] {
				records = append(records, record)
			}
			seen[record] = true
		}
	}
	return records
}

// requireFramesUnchanged checks the requests that a transport may still be sending, because they are in
// flight or have failed. After a response, the producer may reuse a batch's memory.
func (s *spy) requireFramesUnchanged(t *testing.T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.calls {
		require.True(t, c.mayChange.Load() || c.isUnchanged(), "a request of kind %d has changed since it was sent", c.Kind)
	}
}
