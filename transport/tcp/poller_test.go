package tcp

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// overLoopback returns the address of a node with handler, and a node that has called it often enough
// for both to leave the link unread at times.
func overLoopback(t *testing.T, cfg Config, handler transport.Handler) (transport.Node, transport.Addr) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	cfg.Listener = ln
	tr, err := New(cfg)
	require.NoError(t, err)
	at := transport.Addr(ln.Addr().String())
	joinAt(t, tr, at, handler)
	n := joinAt(t, tr, "", nil)
	for range 2 * sharedFor {
		_, err := n.Call(t.Context(), at, transport.Frame{Kind: 1})
		require.NoError(t, err)
	}
	return n, at
}

// patient is a configuration with which only the arrival of bytes has an unread link read.
var patient = Config{Silence: time.Hour}

// slowKind makes a handler wait for ctx.
const slowKind = 2

func slowly(begun chan<- struct{}, ended chan<- error) transport.Handler {
	return func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == slowKind {
			begun <- struct{}{}
			<-ctx.Done()
			ended <- context.Cause(ctx)
		}
		return req, nil
	}
}

func TestSlowHandlerDelaysNoRequest(t *testing.T) {
	begun, ended := make(chan struct{}, 1), make(chan error, 1)
	n, at := overLoopback(t, patient, slowly(begun, ended))
	for range 20 {
		ctx, cancel := context.WithCancel(t.Context())
		slow := make(chan error, 1)
		go func() {
			_, err := n.Call(ctx, at, transport.Frame{Kind: slowKind})
			slow <- err
		}()
		<-begun
		for range 2 * sharedFor {
			soon, end := context.WithTimeout(t.Context(), 20*time.Second)
			_, err := n.Call(soon, at, transport.Frame{Kind: 1})
			end()
			require.NoError(t, err)
		}
		cancel()
		require.ErrorIs(t, <-slow, context.Canceled)
		require.ErrorIs(t, <-ended, context.Canceled, "the handler learns that its caller has given up")
	}
}

// A call that reads its own answer can give up, and others go on with the connection.
func TestCallerThatReadsGivesUp(t *testing.T) {
	begun, ended := make(chan struct{}, 1), make(chan error, 1)
	n, at := overLoopback(t, patient, slowly(begun, ended))
	for range 50 {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-begun
			cancel()
		}()
		_, err := n.Call(ctx, at, transport.Frame{Kind: slowKind})
		require.ErrorIs(t, err, context.Canceled)
		require.ErrorIs(t, <-ended, context.Canceled)
		_, err = n.Call(t.Context(), at, transport.Frame{Kind: 1})
		require.NoError(t, err)
	}
}

// If a node is gone while no goroutine reads from the connection, the next call finds out before it
// sends anything.
func TestEndOfAnUnreadLinkIsNoticed(t *testing.T) {
	var calls atomic.Int32
	count := func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		calls.Add(1)
		return req, nil
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	tr, err := New(Config{Listener: ln, Silence: patient.Silence})
	require.NoError(t, err)
	at := transport.Addr(ln.Addr().String())
	b, err := tr.Join(at, count)
	require.NoError(t, err)
	n := joinAt(t, tr, "", nil)
	for range 10 {
		for range 3 {
			_, err := n.Call(t.Context(), at, transport.Frame{Kind: 1})
			require.NoError(t, err)
		}
		o := n.(*node).lines[place{addr: at}].link
		require.NoError(t, b.Close())
		require.Eventually(t, func() bool { return !o.usable(time.Now()) }, 20*time.Second, time.Millisecond)
		b, err = tr.Join(at, count)
		require.NoError(t, err)
	}
	require.NoError(t, b.Close())
	require.EqualValues(t, 30, calls.Load())
}

// A caller that falls silent is found out, although the goroutine that reads from it runs the handler.
func TestSilentCallerOfASlowHandlerIsFoundOut(t *testing.T) {
	const silence = 300 * time.Millisecond
	ended := make(chan error, 1)
	_, at := overLoopback(t, Config{Silence: silence}, slowly(make(chan struct{}, 1), ended))
	c, err := net.Dial("tcp", string(at))
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Write(greeting())
	require.NoError(t, err)
	_, err = readPreface(c)
	require.NoError(t, err)
	begun := time.Now()
	_, err = c.Write(written(t, newOutbound(typeRequest, 1, transport.Frame{Kind: slowKind})))
	require.NoError(t, err)
	require.ErrorIs(t, <-ended, transport.ErrBroken)
	require.Greater(t, time.Since(begun), silence*9/10)
	require.Less(t, time.Since(begun), 10*silence)
}
