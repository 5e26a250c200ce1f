package transport_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// A nodePair is a test fixture with two nodes, "a" and "b", on a network inside a synctest bubble.
// Both nodes respond by echoing the request's Head: immediately for kindEcho, and once the
// handler's context is done for kindBlockUntilCanceled.
type nodePair struct {
	*testing.T
	network         *transport.Network
	a, b            transport.Node
	handledRequests atomic.Int32 // number of requests that have reached either handler

	mu           sync.Mutex // guards cancelCauses
	cancelCauses []error    // context causes seen by the handlers of kindBlockUntilCanceled requests
}

const (
	kindEcho               transport.Kind = 1
	kindBlockUntilCanceled transport.Kind = 2
)

// withNodePair runs a test against a new nodePair, and closes both nodes afterwards.
func withNodePair(t *testing.T, run func(p *nodePair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &nodePair{T: t, network: transport.NewNetwork()}
		p.a = p.joinNetwork("a")
		p.b = p.joinNetwork("b")
		run(p)
		require.NoError(t, p.a.Close())
		require.NoError(t, p.b.Close())
	})
}

func (p *nodePair) joinNetwork(addr transport.Addr) transport.Node {
	n, err := p.network.Join(addr, p.handleRequest)
	require.NoError(p, err)
	return n
}

func (p *nodePair) handleRequest(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
	p.handledRequests.Add(1)
	if req.Kind == kindBlockUntilCanceled {
		<-ctx.Done()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.cancelCauses = append(p.cancelCauses, context.Cause(ctx))
	}
	return transport.Frame{Head: req.Head}, nil
}

// A callResult is the result of a background call. Its other fields are valid once done is closed.
type callResult struct {
	resp    transport.Frame
	err     error
	elapsed time.Duration
	done    chan struct{}
}

func (r *callResult) isDone() bool {
	synctest.Wait()
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// startCall starts a call with a one-minute timeout on a new goroutine, and returns when all
// goroutines in the bubble are blocked.
func (p *nodePair) startCall(n transport.Node, to transport.Addr, kind transport.Kind) *callResult {
	r, start := &callResult{done: make(chan struct{})}, time.Now()
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		r.resp, r.err = n.Call(ctx, to, transport.Frame{Kind: kind, Head: []byte("hello")})
		r.elapsed = time.Since(start)
		close(r.done)
	}()
	synctest.Wait()
	return r
}

func (p *nodePair) wantResponse(r *callResult, elapsed time.Duration) {
	p.Helper()
	p.waitForResult(r)
	require.NoError(p, r.err)
	require.Equal(p, "hello", string(r.resp.Head))
	require.Equal(p, elapsed, r.elapsed)
}

func (p *nodePair) wantError(r *callResult, want error, elapsed time.Duration) {
	p.Helper()
	p.waitForResult(r)
	require.ErrorIs(p, r.err, want)
	require.Equal(p, transport.Frame{}, r.resp)
	require.Equal(p, elapsed, r.elapsed)
}

func (p *nodePair) waitForResult(r *callResult) {
	p.Helper()
	select {
	case <-r.done:
	case <-time.After(2 * time.Minute):
		p.Fatal("the call did not return")
	}
}

func TestCutLinkDropsTrafficInOneDirection(t *testing.T) {
	t.Run("dropped request is not delivered after Heal", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("a", "b")
			r := p.startCall(p.a, "b", kindEcho)
			p.network.Heal()
			p.wantError(r, context.DeadlineExceeded, time.Minute)
			require.Zero(t, p.handledRequests.Load())
			p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
		})
	})
	t.Run("cutting the reverse direction drops the response", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("b", "a")
			p.wantError(p.startCall(p.a, "b", kindEcho), context.DeadlineExceeded, time.Minute)
			require.EqualValues(t, 1, p.handledRequests.Load())
		})
	})
	t.Run("cut during the handler drops the response", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			entered, release := make(chan struct{}), make(chan struct{})
			c, err := p.network.Join("c", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
				close(entered)
				<-release
				return transport.Frame{}, nil
			})
			require.NoError(t, err)
			r := p.startCall(p.a, "c", kindEcho)
			<-entered
			p.network.Cut("c", "a")
			close(release)
			synctest.Wait()
			p.network.Heal()
			p.wantError(r, context.DeadlineExceeded, time.Minute)
			require.NoError(t, c.Close())
		})
	})
	t.Run("refusal is dropped", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("nobody", "a")
			p.wantError(p.startCall(p.a, "nobody", kindEcho), context.DeadlineExceeded, time.Minute)
		})
	})
	t.Run("closing the caller fails blocked calls", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("a", "b")
			lost := p.startCall(p.a, "b", kindEcho)
			p.network.Heal()
			p.network.Cut("b", "a")
			unanswered := p.startCall(p.a, "b", kindEcho)
			require.NoError(t, p.a.Close())
			p.wantError(lost, transport.ErrClosed, 0)
			p.wantError(unanswered, transport.ErrClosed, 0)
		})
	})
	t.Run("caller notices a closed callee unless the reverse direction is cut", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("a", "b")
			lost := p.startCall(p.a, "b", kindEcho)
			p.network.Detach("b")
			p.wantError(lost, transport.ErrBroken, 0)

			b := p.joinNetwork("b")
			p.network.Cut("b", "a")
			isolated := p.startCall(p.a, "b", kindEcho)
			require.NoError(t, b.Close())
			p.wantError(isolated, context.DeadlineExceeded, time.Minute)
		})
	})
	t.Run("closing the callee cancels the handler without notifying the caller", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			r := p.startCall(p.a, "b", kindBlockUntilCanceled)
			p.network.Cut("b", "a")
			require.NoError(t, p.b.Close())
			require.Len(t, p.cancelCauses, 1)
			require.ErrorIs(t, p.cancelCauses[0], transport.ErrClosed)
			p.wantError(r, context.DeadlineExceeded, time.Minute)
		})
	})
	t.Run("other links are unaffected", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("a", "b")
			p.wantResponse(p.startCall(p.a, "a", kindEcho), 0)
			p.wantResponse(p.startCall(p.b, "b", kindEcho), 0)
		})
	})
}

func TestLinkDelayAddsLatency(t *testing.T) {
	t.Run("each direction has its own delay", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("a", "b", 2*time.Second)
			p.network.Delay("b", "a", 3*time.Second)
			r := p.startCall(p.a, "b", kindEcho)
			synctest.Sleep(2*time.Second - 1)
			require.Zero(t, p.handledRequests.Load())
			synctest.Sleep(1)
			require.EqualValues(t, 1, p.handledRequests.Load())
			p.wantResponse(r, 5*time.Second)
			p.wantResponse(p.startCall(p.b, "a", kindEcho), 5*time.Second)
			p.wantError(p.startCall(p.b, "nobody", kindEcho), transport.ErrRefused, 0)
			p.network.Delay("a", "b", 0)
			p.wantResponse(p.startCall(p.a, "b", kindEcho), 3*time.Second)
			p.network.Heal()
			p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
		})
	})
	t.Run("deadline expires while the request or response is in transit", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("a", "b", time.Hour)
			p.wantError(p.startCall(p.a, "b", kindEcho), context.DeadlineExceeded, time.Minute)
			require.Zero(t, p.handledRequests.Load())
			p.network.Heal()
			p.network.Delay("b", "a", time.Hour)
			p.wantError(p.startCall(p.a, "b", kindEcho), context.DeadlineExceeded, time.Minute)
			require.EqualValues(t, 1, p.handledRequests.Load())
		})
	})
	t.Run("cut drops a frame in transit", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("a", "b", time.Second)
			r := p.startCall(p.a, "b", kindEcho)
			p.network.Cut("a", "b")
			p.wantError(r, context.DeadlineExceeded, time.Minute)
			require.Zero(t, p.handledRequests.Load())
		})
	})
	t.Run("frame dropped at send time stays lost if the link heals during the delay", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Cut("a", "b")
			p.network.Delay("a", "b", time.Second)
			r := p.startCall(p.a, "b", kindEcho)
			p.network.Heal()
			p.wantError(r, context.DeadlineExceeded, time.Minute)
			require.Zero(t, p.handledRequests.Load())
		})
	})
	t.Run("request is not handled if the link breaks in transit", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("a", "b", time.Second)
			r := p.startCall(p.a, "b", kindEcho)
			p.network.Break("a", "b")
			p.wantError(r, transport.ErrBroken, time.Second)
			require.Zero(t, p.handledRequests.Load())
		})
	})
	t.Run("request in transit to a closed node is refused, or handled by its successor", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("a", "b", time.Second)
			refused := p.startCall(p.a, "b", kindEcho)
			require.NoError(t, p.b.Close())
			p.wantError(refused, transport.ErrRefused, time.Second)
			r := p.startCall(p.a, "b", kindEcho)
			p.b = p.joinNetwork("b")
			p.wantResponse(r, time.Second)
		})
	})
	t.Run("notice of a broken link is delayed like a response", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Delay("b", "a", time.Second)
			p.network.Delay("a", "b", time.Nanosecond)
			r := p.startCall(p.a, "b", kindBlockUntilCanceled)
			time.Sleep(1)
			p.network.Break("a", "b")
			p.wantError(r, transport.ErrBroken, time.Second+1)
		})
	})
}

func TestTrafficOfPausedNodeIsHeldUntilResume(t *testing.T) {
	t.Run("requests wait at either end, and none is lost", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Pause("b")
			in, out := p.startCall(p.a, "b", kindEcho), p.startCall(p.b, "a", kindEcho)
			p.network.Heal() // Heal does not end a pause
			synctest.Sleep(10 * time.Second)
			require.Zero(t, p.handledRequests.Load())
			p.network.Resume("b")
			p.wantResponse(in, 10*time.Second)
			p.wantResponse(out, 10*time.Second)
		})
	})
	t.Run("response is held while either end is paused", func(t *testing.T) {
		for _, paused := range []transport.Addr{"a", "b"} {
			withNodePair(t, func(p *nodePair) {
				p.network.Delay("a", "b", time.Second)
				r := p.startCall(p.a, "b", kindEcho)
				time.Sleep(time.Second - 1)
				p.network.Delay("b", "a", time.Second)
				synctest.Sleep(1)
				require.EqualValues(t, 1, p.handledRequests.Load())
				p.network.Pause(paused)
				time.Sleep(10 * time.Second)
				require.False(t, r.isDone())
				p.network.Resume(paused)
				p.wantResponse(r, 11*time.Second)
			})
		}
	})
	t.Run("held frame is subject to the faults in effect at Resume", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Pause("a")
			p.network.Cut("a", "b")
			r := p.startCall(p.a, "b", kindEcho)
			time.Sleep(10 * time.Second)
			p.network.Heal()
			p.network.Delay("a", "b", time.Second)
			p.network.Resume("a")
			p.wantResponse(r, 11*time.Second)
		})
	})
	t.Run("deadline and Close fail a held call", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Pause("b")
			p.wantError(p.startCall(p.a, "b", kindEcho), context.DeadlineExceeded, time.Minute)
			closed := p.startCall(p.a, "b", kindEcho)
			require.NoError(t, p.a.Close())
			p.wantError(closed, transport.ErrClosed, 0)
		})
	})
	t.Run("Detach ends the pause", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Pause("b")
			in, out := p.startCall(p.a, "b", kindEcho), p.startCall(p.b, "a", kindEcho)
			p.network.Detach("b")
			p.wantError(in, transport.ErrRefused, 0)
			p.wantError(out, transport.ErrClosed, 0)
			successor := p.joinNetwork("b")
			p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
			require.NoError(t, successor.Close())
		})
	})
	t.Run("closing a detached node does not end its successor's pause", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Detach("b")
			successor := p.joinNetwork("b")
			p.network.Pause("b")
			require.NoError(t, p.b.Close())
			r := p.startCall(p.a, "b", kindEcho)
			time.Sleep(time.Second)
			p.network.Resume("b")
			p.wantResponse(r, time.Second)
			require.NoError(t, successor.Close())
		})
	})
}

func TestDetachingNodeFailsCallsAndFreesAddress(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		p.network.Detach("nobody")
		in, out := p.startCall(p.a, "b", kindBlockUntilCanceled), p.startCall(p.b, "a", kindBlockUntilCanceled)
		p.network.Detach("b")
		p.wantError(in, transport.ErrBroken, 0)
		p.wantError(out, transport.ErrClosed, 0)
		require.Len(t, p.cancelCauses, 2)
		for _, want := range []error{transport.ErrClosed, transport.ErrBroken} { // in either order
			require.True(t, errors.Is(p.cancelCauses[0], want) || errors.Is(p.cancelCauses[1], want), "causes %v", p.cancelCauses)
		}
		p.wantError(p.startCall(p.a, "b", kindEcho), transport.ErrRefused, 0)
		p.wantError(p.startCall(p.b, "a", kindEcho), transport.ErrClosed, 0)

		successor := p.joinNetwork("b")
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
		p.wantError(p.startCall(p.b, "a", kindEcho), transport.ErrClosed, 0)
		require.NoError(t, p.b.Close()) // closing the detached node must not release its successor's address
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
		require.NoError(t, successor.Close())
	})
}

func TestClosingDetachedNodeWaitsForHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		var returned atomic.Bool
		b, err := network.Join("b", func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			returned.Store(true)
			return req, nil
		})
		require.NoError(t, err)
		a, err := network.Join("", nil)
		require.NoError(t, err)
		result := make(chan error, 1)
		go func() {
			_, err := a.Call(t.Context(), "b", transport.Frame{Kind: kindBlockUntilCanceled})
			result <- err
		}()
		synctest.Wait()
		network.Detach("b")
		require.False(t, returned.Load())
		require.NoError(t, b.Close())
		require.True(t, returned.Load())
		require.ErrorIs(t, <-result, transport.ErrBroken, "the call must fail even though the handler returned a response")
	})
}

func TestBreakingLinkFailsOnlyCallsInFlight(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		aToB, bToA, self := p.startCall(p.a, "b", kindBlockUntilCanceled), p.startCall(p.b, "a", kindBlockUntilCanceled), p.startCall(p.a, "a", kindBlockUntilCanceled)
		p.network.Cut("a", "b")
		lost := p.startCall(p.a, "b", kindEcho)
		p.network.Heal()
		p.network.Break("b", "a")
		p.wantError(aToB, transport.ErrBroken, 0)
		p.wantError(bToA, transport.ErrBroken, 0)
		p.wantError(lost, transport.ErrBroken, 0)
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
		require.False(t, self.isDone())
		p.network.Break("a", "a")
		p.wantError(self, transport.ErrBroken, 0)
		p.network.Break("a", "nobody")
	})
}

func TestLossFilterDropsMatchingFrames(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		p.network.Lose(func(from, to transport.Addr, f transport.Frame) bool {
			return from == "a" && to == "b" && f.Kind == kindBlockUntilCanceled
		})
		p.wantError(p.startCall(p.a, "b", kindBlockUntilCanceled), context.DeadlineExceeded, time.Minute)
		require.Zero(t, p.handledRequests.Load())
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)

		p.network.Lose(func(from, _ transport.Addr, _ transport.Frame) bool { return from == "b" })
		p.wantError(p.startCall(p.a, "b", kindEcho), context.DeadlineExceeded, time.Minute)
		require.EqualValues(t, 2, p.handledRequests.Load())
		p.network.Lose(nil)
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)

		p.network.Lose(func(transport.Addr, transport.Addr, transport.Frame) bool { return true })
		p.network.Heal()
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
	})
}

// Faults are set and cleared concurrently with calls. Each call must succeed or fail with a
// permitted error, and calls must succeed again once the faults are cleared.
func TestInjectingFaultsDuringCallsIsSafe(t *testing.T) {
	withNodePair(t, func(p *nodePair) {
		stop := make(chan struct{})
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					ctx, cancel := context.WithTimeout(p.Context(), 10*time.Millisecond)
					_, err := p.a.Call(ctx, "b", transport.Frame{Kind: kindEcho})
					cancel()
					if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, transport.ErrBroken) {
						t.Errorf("error = %v, want none, a deadline or ErrBroken", err)
					}
					time.Sleep(time.Microsecond)
				}
			})
		}
		var faults sync.WaitGroup
		for _, set := range []func(i int){
			func(int) { p.network.Cut("a", "b") },
			func(int) { p.network.Cut("b", "a") },
			func(i int) { p.network.Delay("a", "b", time.Duration(i%3)*time.Millisecond) },
			func(i int) { p.network.Bandwidth("b", "a", i%3*100_000) },
			func(int) { p.network.Pause("b") },
			func(int) { p.network.Resume("b") },
			func(int) { p.network.Break("a", "b") },
			func(int) { p.network.Lose(func(transport.Addr, transport.Addr, transport.Frame) bool { return false }) },
			func(int) { p.network.Heal() },
		} {
			faults.Go(func() {
				for i := range 200 {
					set(i)
					time.Sleep(time.Duration(i%7) * time.Microsecond)
				}
			})
		}
		faults.Wait()
		close(stop)
		calls.Wait()
		p.network.Resume("b")
		p.network.Heal()
		p.wantResponse(p.startCall(p.a, "b", kindEcho), 0)
	})
}

// A handler's panic propagates to the caller, and must not leave Close waiting for the handler.
func TestHandlerPanicPropagatesToCaller(t *testing.T) {
	network := transport.NewNetwork()
	b, err := network.Join("b", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		panic("ouch")
	})
	require.NoError(t, err)
	a, err := network.Join("", nil)
	require.NoError(t, err)
	require.PanicsWithValue(t, "ouch", func() { _, _ = a.Call(t.Context(), "b", transport.Frame{Kind: kindEcho}) })
	require.NoError(t, a.Close())
	require.NoError(t, b.Close())
}
