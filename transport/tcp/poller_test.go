package tcp

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
)

// warmedUpClient starts a node with handler on the loopback interface, and returns a client and the
// node's address. The client has made enough sequential calls that both ends release the reader
// role between messages.
func warmedUpClient(t *testing.T, cfg Config, handler transport.Handler) (transport.Node, transport.Addr) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	cfg.Listener = ln
	tr, err := New(cfg)
	require.NoError(t, err)
	at := transport.Addr(ln.Addr().String())
	joinNode(t, tr, at, handler)
	n := joinNode(t, tr, "", nil)
	for range 2 * dedicatedReaderMessageCount {
		_, err := n.Call(t.Context(), at, transport.Frame{Kind: 1})
		require.NoError(t, err)
	}
	return n, at
}

// noTimeoutsConfig makes the poller's tick so long that only arriving data can start a reader.
var noTimeoutsConfig = Config{Silence: time.Hour}

// kindBlockUntilCanceled is the request kind for which blockingHandler blocks until its context is
// done.
const kindBlockUntilCanceled = 2

func blockingHandler(begun chan<- struct{}, ended chan<- error) transport.Handler {
	return func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == kindBlockUntilCanceled {
			begun <- struct{}{}
			<-ctx.Done()
			ended <- context.Cause(ctx)
		}
		return req, nil
	}
}

func TestHandlerBlockingReaderGoroutineDoesNotDelayOtherRequests(t *testing.T) {
	sample.Heavy(t)
	begun, ended := make(chan struct{}, 1), make(chan error, 1)
	n, at := warmedUpClient(t, noTimeoutsConfig, blockingHandler(begun, ended))
	for range 20 {
		ctx, cancel := context.WithCancel(t.Context())
		slow := make(chan error, 1)
		go func() {
			_, err := n.Call(ctx, at, transport.Frame{Kind: kindBlockUntilCanceled})
			slow <- err
		}()
		<-begun
		for range 2 * dedicatedReaderMessageCount {
			soon, end := context.WithTimeout(t.Context(), 20*time.Second)
			_, err := n.Call(soon, at, transport.Frame{Kind: 1})
			end()
			require.NoError(t, err)
		}
		cancel()
		require.ErrorIs(t, <-slow, context.Canceled)
		require.ErrorIs(t, <-ended, context.Canceled, "the cancellation must reach the handler")
	}
}

// A call that is reading its own response can be canceled, and the connection remains usable.
func TestCallCanBeCanceledWhileReadingItsResponse(t *testing.T) {
	begun, ended := make(chan struct{}, 1), make(chan error, 1)
	n, at := warmedUpClient(t, noTimeoutsConfig, blockingHandler(begun, ended))
	for range 50 {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-begun
			cancel()
		}()
		_, err := n.Call(ctx, at, transport.Frame{Kind: kindBlockUntilCanceled})
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, <-ended, context.Canceled)
		_, err = n.Call(t.Context(), at, transport.Frame{Kind: 1})
		require.NoError(t, err)
	}
}

// If the peer closes while the connection has no reader, the poller must notice, so that the next
// call redials instead of sending on the dead connection.
func TestPollerDetectsClosedConnection(t *testing.T) {
	var calls atomic.Int32
	count := func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		calls.Add(1)
		return req, nil
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	tr, err := New(Config{Listener: ln, Silence: noTimeoutsConfig.Silence})
	require.NoError(t, err)
	at := transport.Addr(ln.Addr().String())
	b, err := tr.Join(at, count)
	require.NoError(t, err)
	n := joinNode(t, tr, "", nil)
	for range 10 {
		for range 3 {
			_, err := n.Call(t.Context(), at, transport.Frame{Kind: 1})
			require.NoError(t, err)
		}
		o := n.(*node).dialStates[connKey{addr: at}].conn
		require.NoError(t, b.Close())
		require.Eventually(t, func() bool { return !o.acceptsNewCalls(time.Now()) }, 20*time.Second, time.Millisecond)
		b, err = tr.Join(at, count)
		require.NoError(t, err)
	}
	require.NoError(t, b.Close())
	require.EqualValues(t, 30, calls.Load())
}

// A silent caller must be detected even while the connection's reader is running the handler
// inline.
func TestUnresponsiveCallerIsDetectedWhileHandlerRuns(t *testing.T) {
	sample.Heavy(t)
	const silence = 300 * time.Millisecond
	ended := make(chan error, 1)
	_, at := warmedUpClient(t, Config{Silence: silence}, blockingHandler(make(chan struct{}, 1), ended))
	c, err := net.Dial("tcp", string(at))
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Write(validClientHandshake())
	require.NoError(t, err)
	_, err = readPreface(c)
	require.NoError(t, err)
	begun := time.Now()
	_, err = c.Write(encodeMessages(t, newOutgoingMessage(fragmentRequest, 1, transport.Frame{Kind: kindBlockUntilCanceled})))
	require.NoError(t, err)
	require.ErrorIs(t, <-ended, transport.ErrBroken)
	require.Greater(t, time.Since(begun), silence*9/10)
	require.Less(t, time.Since(begun), 10*silence)
}
