package tcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// A stallingConn discards everything that it reads while discardReads is set, which simulates a
// peer that stops responding without closing the connection.
type stallingConn struct {
	net.Conn
	discardReads atomic.Bool
}

func (s *stallingConn) Read(b []byte) (int, error) {
	for {
		n, err := s.Conn.Read(b)
		if err != nil || !s.discardReads.Load() {
			return n, err
		}
	}
}

func TestKeepaliveDetectsSilentPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conn *stallingConn
		m := &memNetwork{wrapDialedConn: func(c net.Conn) net.Conn { conn = &stallingConn{Conn: c}; return conn }}
		tr := m.newTCP(t, Config{})
		joinNode(t, tr, "b:1", func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				<-ctx.Done()
			}
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)

		conn.discardReads.Store(true)
		begun := time.Now()
		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
		require.ErrorIs(t, err, transport.ErrBroken)
		require.ErrorIs(t, err, errPeerUnresponsive)
		require.InDelta(t, defaultKeepaliveTimeout, time.Since(begun), float64(defaultKeepaliveTimeout)/3+1)

		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err, "the next call dials again")
	})
}

// Neither a slow handler nor a long idle period may be mistaken for a dead peer.
func TestKeepaliveToleratesSlowHandlerAndIdleConn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			time.Sleep(time.Minute)
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		for range 2 {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
			require.NoError(t, err)
			time.Sleep(10 * time.Minute)
		}
		require.Equal(t, 1, m.dialCount)
	})
}

// While a broker is down, calls to it must cause few dials, and its return must be noticed quickly.
func TestDialBacksOffWhilePeerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		n := joinNode(t, tr, "", nil)
		for range 60_000 {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
			require.ErrorIs(t, err, transport.ErrGone)
			time.Sleep(time.Millisecond)
		}
		require.InDelta(t, 240, m.dialCount, 30, "dials in a minute")
		joinNode(t, tr, "b:1", echo)
		time.Sleep(maxDialBackoff * 5 / 4)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
	})
}

// Eight 8 MiB responses take 16 s on a 32 Mbit/s link. They must not delay a small call, whether it
// uses the urgent connection or shares their bulk connection.
func TestSmallCallIsNotDelayedByLargeResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		tr.netListen = func(addr string) (net.Listener, error) {
			ln, err := m.listen(addr)
			return slowListener{ln}, err
		}
		large := make([]byte, 8<<20)
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				return transport.Frame{Data: [][]byte{large}}, nil
			}
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		var largeCalls sync.WaitGroup
		var arrived atomic.Int32
		for range 8 {
			largeCalls.Go(func() {
				resp, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2, Bulk: true})
				require.NoError(t, err)
				require.Len(t, resp.Data[0], len(large))
				arrived.Add(1)
			})
		}
		time.Sleep(time.Second)
		for _, bulk := range []bool{false, true} {
			begun := time.Now()
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Bulk: bulk})
			require.NoError(t, err)
			require.Less(t, time.Since(begun), 150*time.Millisecond, "bulk: %v", bulk)
			require.Zero(t, arrived.Load())
		}
		largeCalls.Wait()
	})
}

// On a slow link, a ping can sit in the socket buffer for longer than Config.Silence. Large
// requests and responses must still get through at 8 Mbit/s.
func TestKeepaliveToleratesSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memNetwork{wrapDialedConn: func(c net.Conn) net.Conn { return newBufferedConn(c, 1<<20) }}
		tr := m.newTCP(t, Config{})
		tr.netListen = func(addr string) (net.Listener, error) {
			ln, err := m.listen(addr)
			return bufferedListener{ln}, err
		}
		joinNode(t, tr, "b:1", echo)
		begun := time.Now()
		resp, err := joinNode(t, tr, "", nil).Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: [][]byte{make([]byte, 16<<20)}})
		require.NoError(t, err)
		require.Len(t, resp.Data[0], 16<<20)
		require.InDelta(t, 32, time.Since(begun).Seconds(), 1)
	})
}

// A bufferedListener wraps accepted connections in a bufferedConn that sends 1 MiB per second.
type bufferedListener struct{ net.Listener }

func (l bufferedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newBufferedConn(c, 1<<20), nil
}

// A slowListener wraps accepted connections in a slowConn that sends 4 MiB per second.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slowConn{c, 4 << 20}, nil
}

// Requests that exceed the memory budget wait at the sender, and are all handled eventually.
func TestRequestsStayWithinMemoryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, limit = 1 << 20, 8 << 20
		m := new(memNetwork)
		tr := m.newTCP(t, Config{RequestBytes: limit})
		var running, peak atomic.Int32
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				return transport.Frame{}, nil
			}
			if now := running.Add(1); now > peak.Load() {
				peak.Store(now)
			}
			time.Sleep(10 * time.Second) // longer than Config.Silence
			running.Add(-1)
			return transport.Frame{}, nil
		})
		data := [][]byte{make([]byte, size)}
		var calls sync.WaitGroup
		for range 4 {
			n := joinNode(t, tr, "", nil)
			for range 5 {
				calls.Go(func() {
					_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: data, Bulk: true})
					require.NoError(t, err)
				})
			}
			time.Sleep(time.Second)
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
			require.NoError(t, err, "urgent requests have a separate memory budget")
		}
		calls.Wait()
		require.EqualValues(t, limit*5/8/size-1, peak.Load()) // one fewer, because of the per-request overhead

		n := joinNode(t, tr, "", nil)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: [][]byte{make([]byte, 2*limit)}})
		require.NoError(t, err, "a request larger than the limit is handled alone")
	})
}

func TestTooManyCallsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(memNetwork).newTCP(t, Config{})
		release := make(chan struct{})
		var handled atomic.Int32
		joinNode(t, tr, "b:1", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			handled.Add(1)
			<-release // keep running after the caller cancels
			return transport.Frame{}, nil
		})
		n := joinNode(t, tr, "", nil)
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		for range maxCallsPerConn {
			calls.Go(func() {
				_, err := n.Call(ctx, "b:1", transport.Frame{Kind: 1})
				require.ErrorIs(t, err, context.Canceled)
				require.NotErrorIs(t, err, transport.ErrRefused)
			})
		}
		synctest.Wait()
		cancel()
		calls.Wait()
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.ErrorIs(t, err, transport.ErrRefused, "a cancelled call counts until its handler returns")
		require.NotErrorIs(t, err, transport.ErrGone)
		close(release)
		synctest.Wait()
		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		require.EqualValues(t, maxCallsPerConn+1, handled.Load())
	})
}

// A broker must not talk to a different broker that has taken over the dialed address.
func TestHandshakeRejectsWrongBrokerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		joinNode(t, tr, "b:1", echo)
		m.listeners["old:1"] = m.listeners["b:1"]
		_, err := joinNode(t, tr, "a:1", echo).Call(t.Context(), "old:1", transport.Frame{Kind: 1})
		require.ErrorIs(t, err, transport.ErrRefused)
		require.NotErrorIs(t, err, transport.ErrGone)
		require.ErrorContains(t, err, `"old:1" leads to the node of "b:1"`)
		_, err = joinNode(t, tr, "", nil).Call(t.Context(), "old:1", transport.Frame{Kind: 1})
		require.NoError(t, err, "a client may bootstrap through a load balancer")
	})
}

// A closing node keeps sending completed responses for up to closeGracePeriod.
func TestCloseFlushesCompletedResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		tr.netListen = func(addr string) (net.Listener, error) {
			ln, err := m.listen(addr)
			return slowListener{ln}, err // 4 MiB per second
		}
		b := joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			return transport.Frame{Data: [][]byte{make([]byte, int(req.Kind)<<10)}}, nil
		})
		n := joinNode(t, tr, "", nil)
		var calls sync.WaitGroup
		calls.Go(func() {
			resp, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 250}) // takes 61 ms
			require.NoError(t, err)
			require.Len(t, resp.Data[0], 250<<10)
		})
		time.Sleep(20 * time.Millisecond)
		begun := time.Now()
		require.NoError(t, b.Close())
		require.Less(t, time.Since(begun), closeGracePeriod)
		calls.Wait()
		synctest.Wait() // the caller must see the connection close, or it would send the next request on it

		b = joinNode(t, tr, "b:1", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			return transport.Frame{Data: [][]byte{make([]byte, 8<<20)}}, nil
		})
		calls.Go(func() {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1}) // would take 2 s
			require.ErrorIs(t, err, transport.ErrBroken)
		})
		time.Sleep(20 * time.Millisecond)
		begun = time.Now()
		require.NoError(t, b.Close())
		require.Less(t, time.Since(begun), 2*closeGracePeriod)
		calls.Wait()
	})
}

func TestConnectionIsReplacedAfterMaxAge(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		m := new(memNetwork)
		tr := m.newTCP(t, Config{})
		release := make(chan struct{})
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				<-release
			}
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		long := make(chan error, 1)
		go func() {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
			long <- err
		}()
		time.Sleep(maxConnAge + time.Second)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		require.Equal(t, 2, m.dialCount)
		close(release)
		require.NoError(t, <-long, "calls on the old connection are not disturbed")
	})
}

// A breakingConn closes abruptly after a given number of bytes in either direction, even in the
// middle of a fragment.
type breakingConn struct {
	net.Conn
	bytesUntilBreak atomic.Int64
}

func (c *breakingConn) Write(b []byte) (int, error) {
	if left := c.bytesUntilBreak.Add(-int64(len(b))); left < 0 {
		n, _ := c.Conn.Write(b[:max(0, int64(len(b))+left)])
		c.Close()
		return n, errors.New("torn")
	}
	return c.Conn.Write(b)
}

func (c *breakingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if left := c.bytesUntilBreak.Add(-int64(n)); left < 0 {
		c.Close()
		return 0, errors.New("torn")
	}
	return n, err
}

// A bitFlipConn flips one bit after a given number of bytes in either direction.
type bitFlipConn struct {
	net.Conn
	mu             sync.Mutex
	bytesUntilFlip int
}

func (c *bitFlipConn) corrupt(b []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.bytesUntilFlip; at >= 0 && at < len(b) {
		b = bytes.Clone(b)
		b[at] ^= 0x04
	}
	c.bytesUntilFlip -= len(b)
	return b
}

func (c *bitFlipConn) Write(b []byte) (int, error) { return c.Conn.Write(c.corrupt(b)) }

func (c *bitFlipConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, c.corrupt(b[:n]))
	return n, err
}

// However a connection breaks, the result of a call must be accurate: a refused request never
// reached the handler, a successful one did, and none reached it twice.
func TestCallErrorsReportWhetherRequestWasHandled(t *testing.T) {
	sample.Heavy(t)
	rng := rand.New(rand.NewPCG(1, 2))
	t.Run("torn", func(t *testing.T) {
		checkCallResults(t, 20_000, func(c net.Conn) net.Conn {
			cut := &breakingConn{Conn: c}
			cut.bytesUntilBreak.Store(200 + rng.Int64N(60_000))
			return cut
		})
	})
	t.Run("flipped", func(t *testing.T) { // Data is not checksummed, because batches have their own CRCs, so send none
		flipAt := 0 // the first handshake fails, so that a refusal does not depend on the scheduler
		checkCallResults(t, 1, func(c net.Conn) net.Conn {
			flipping := &bitFlipConn{Conn: c, bytesUntilFlip: flipAt}
			flipAt = rng.IntN(5000)
			return flipping
		})
	})
}

// checkCallResults makes concurrent calls, each with less than data bytes of Data, over
// connections wrapped by wrap. It checks each result against the number of times that the request
// was handled.
func checkCallResults(t *testing.T, data int, wrap func(net.Conn) net.Conn) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		m := &memNetwork{wrapDialedConn: func(c net.Conn) net.Conn {
			mu.Lock()
			defer mu.Unlock()
			return wrap(c)
		}}
		tr := m.newTCP(t, Config{})
		handled := make(map[string]int)
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			mu.Lock()
			defer mu.Unlock()
			handled[string(req.Head)]++
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		var refused, unknown, succeeded atomic.Int32
		var callers sync.WaitGroup
		for c := range 8 {
			callers.Go(func() {
				for i := range 500 {
					head := []byte(fmt.Sprint(c, " ", i))
					data := make([]byte, i*37%data)
					resp, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Head: head, Data: [][]byte{data}, Bulk: i%2 == 0})
					mu.Lock()
					times := handled[string(head)]
					mu.Unlock()
					switch {
					case err == nil:
						succeeded.Add(1)
						if times != 1 || !bytes.Equal(resp.Head, head) {
							t.Errorf("%q got the response %q, and was handled %d times", head, resp.Head, times)
						}
					case errors.Is(err, transport.ErrRefused):
						refused.Add(1)
						if times != 0 {
							t.Errorf("%q was refused, and handled: %v", head, err)
						}
						time.Sleep(time.Millisecond)
					case errors.Is(err, transport.ErrBroken):
						unknown.Add(1)
					default:
						t.Errorf("unexpected error: %v", err)
					}
				}
			})
		}
		callers.Wait()
		for head, times := range handled {
			if times != 1 {
				t.Errorf("%q was handled %d times", head, times)
			}
		}
		t.Logf("%d succeeded, %d refused, %d unknown, %d dials", succeeded.Load(), refused.Load(), unknown.Load(), m.dialCount)
		require.NotZero(t, succeeded.Load())
		require.NotZero(t, refused.Load())
		require.NotZero(t, unknown.Load())
	})
}
