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

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// stalled is a connection whose other end can fall silent without closing it.
type stalled struct {
	net.Conn
	silent atomic.Bool
}

func (s *stalled) Read(b []byte) (int, error) {
	for {
		n, err := s.Conn.Read(b)
		if err != nil || !s.silent.Load() {
			return n, err
		}
	}
}

func TestSilentPeerIsFoundOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var far *stalled
		m := &memory{wrap: func(c net.Conn) net.Conn { far = &stalled{Conn: c}; return far }}
		tr := m.newTCP(t, Config{})
		joinAt(t, tr, "b:1", func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				<-ctx.Done()
			}
			return req, nil
		})
		n := joinAt(t, tr, "", nil)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)

		far.silent.Store(true)
		begun := time.Now()
		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
		require.ErrorIs(t, err, transport.ErrBroken)
		require.ErrorIs(t, err, errSilent)
		require.InDelta(t, defaultSilence, time.Since(begun), float64(defaultSilence)/3+1)

		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err, "the next call dials again")
	})
}

// A handler may take as long as it needs, and an idle connection stays.
func TestQuietPeerIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			time.Sleep(time.Minute)
			return req, nil
		})
		n := joinAt(t, tr, "", nil)
		for range 2 {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
			require.NoError(t, err)
			time.Sleep(10 * time.Minute)
		}
		require.Equal(t, 1, m.dials)
	})
}

// While a broker is away, calls to it cost few dials, and its return is noticed soon.
func TestDeadAddressIsDialledSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		n := joinAt(t, tr, "", nil)
		for range 60_000 {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
			require.ErrorIs(t, err, transport.ErrGone)
			time.Sleep(time.Millisecond)
		}
		require.InDelta(t, 240, m.dials, 30, "dials in a minute")
		joinAt(t, tr, "b:1", echo)
		time.Sleep(longestPause * 5 / 4)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
	})
}

// Over a link of 32 Mbit/s eight answers of 8 MiB take 16 s. A heartbeat does not notice them, and
// neither does a small call on their own connection.
func TestSmallCallPassesLargeAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		tr.open = func(addr string) (net.Listener, error) {
			ln, err := m.open(addr)
			return slowListener{ln}, err
		}
		large := make([]byte, 8<<20)
		joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				return transport.Frame{Data: [][]byte{large}}, nil
			}
			return req, nil
		})
		n := joinAt(t, tr, "", nil)
		var answers sync.WaitGroup
		var arrived atomic.Int32
		for range 8 {
			answers.Go(func() {
				answer, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2, Bulk: true})
				require.NoError(t, err)
				require.Len(t, answer.Data[0], len(large))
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
		answers.Wait()
	})
}

// A ping waits behind what the buffer of the socket holds, which can take longer than a peer may be
// silent. A link of 8 Mbit/s still carries large requests and answers.
func TestSlowLinkIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memory{wrap: func(c net.Conn) net.Conn { return newBuffered(c, 1<<20) }}
		tr := m.newTCP(t, Config{})
		tr.open = func(addr string) (net.Listener, error) {
			ln, err := m.open(addr)
			return bufferedListener{ln}, err
		}
		joinAt(t, tr, "b:1", echo)
		begun := time.Now()
		answer, err := joinAt(t, tr, "", nil).Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: [][]byte{make([]byte, 16<<20)}})
		require.NoError(t, err)
		require.Len(t, answer.Data[0], 16<<20)
		require.InDelta(t, 32, time.Since(begun).Seconds(), 1)
	})
}

type bufferedListener struct{ net.Listener }

func (l bufferedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newBuffered(c, 1<<20), nil
}

type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return slow{c, 4 << 20}, nil
}

// Requests wait for memory at the sender, and all of them are handled.
func TestRequestsKeepToTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, limit = 1 << 20, 8 << 20
		m := new(memory)
		tr := m.newTCP(t, Config{RequestBytes: limit})
		var running, most atomic.Int32
		joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				return transport.Frame{}, nil
			}
			if now := running.Add(1); now > most.Load() {
				most.Store(now)
			}
			time.Sleep(10 * time.Second) // longer than a peer may be silent
			running.Add(-1)
			return transport.Frame{}, nil
		})
		data := [][]byte{make([]byte, size)}
		var calls sync.WaitGroup
		for range 4 {
			n := joinAt(t, tr, "", nil)
			for range 5 {
				calls.Go(func() {
					_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: data, Bulk: true})
					require.NoError(t, err)
				})
			}
			time.Sleep(time.Second)
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
			require.NoError(t, err, "heartbeats have memory of their own")
		}
		calls.Wait()
		require.EqualValues(t, limit*5/8/size-1, most.Load()) // the lists of lengths take a little too

		n := joinAt(t, tr, "", nil)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Data: [][]byte{make([]byte, 2*limit)}})
		require.NoError(t, err, "a request larger than the limit is handled alone")
	})
}

func TestTooManyCallsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(memory).newTCP(t, Config{})
		leave := make(chan struct{})
		var handled atomic.Int32
		joinAt(t, tr, "b:1", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			handled.Add(1)
			<-leave // also after its caller has given up
			return transport.Frame{}, nil
		})
		n := joinAt(t, tr, "", nil)
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		for range maxCalls {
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
		close(leave)
		synctest.Wait()
		_, err = n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		require.EqualValues(t, maxCalls+1, handled.Load())
	})
}

// A broker that dials another one must reach that one, and not one that took over its address.
func TestWrongBrokerIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		joinAt(t, tr, "b:1", echo)
		m.listeners["old:1"] = m.listeners["b:1"]
		_, err := joinAt(t, tr, "a:1", echo).Call(t.Context(), "old:1", transport.Frame{Kind: 1})
		require.ErrorIs(t, err, transport.ErrRefused)
		require.NotErrorIs(t, err, transport.ErrGone)
		require.ErrorContains(t, err, `"old:1" leads to the node of "b:1"`)
		_, err = joinAt(t, tr, "", nil).Call(t.Context(), "old:1", transport.Frame{Kind: 1})
		require.NoError(t, err, "a client may start at a load balancer")
	})
}

// A node that closes still sends what its handlers have answered, for 100 ms.
func TestFinishedAnswersLeaveBeforeClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		tr.open = func(addr string) (net.Listener, error) {
			ln, err := m.open(addr)
			return slowListener{ln}, err // 4 MiB a second
		}
		b := joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			return transport.Frame{Data: [][]byte{make([]byte, int(req.Kind)<<10)}}, nil
		})
		n := joinAt(t, tr, "", nil)
		var calls sync.WaitGroup
		calls.Go(func() {
			answer, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 250}) // takes 61 ms
			require.NoError(t, err)
			require.Len(t, answer.Data[0], 250<<10)
		})
		time.Sleep(20 * time.Millisecond)
		begun := time.Now()
		require.NoError(t, b.Close())
		require.Less(t, time.Since(begun), lastWords)
		calls.Wait()

		b = joinAt(t, tr, "b:1", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			return transport.Frame{Data: [][]byte{make([]byte, 8<<20)}}, nil
		})
		calls.Go(func() {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1}) // would take 2 s
			require.ErrorIs(t, err, transport.ErrBroken)
		})
		time.Sleep(20 * time.Millisecond)
		begun = time.Now()
		require.NoError(t, b.Close())
		require.Less(t, time.Since(begun), 2*lastWords)
		calls.Wait()
	})
}

func TestConnectionIsReplacedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(memory)
		tr := m.newTCP(t, Config{})
		release := make(chan struct{})
		joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				<-release
			}
			return req, nil
		})
		n := joinAt(t, tr, "", nil)
		long := make(chan error, 1)
		go func() {
			_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2})
			long <- err
		}()
		time.Sleep(longestUse + time.Second)
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1})
		require.NoError(t, err)
		require.Equal(t, 2, m.dials)
		close(release)
		require.NoError(t, <-long, "calls on the old connection are not disturbed")
	})
}

// torn is a connection that breaks after so many bytes, in the middle of whatever passes then.
type torn struct {
	net.Conn
	left atomic.Int64
}

func (c *torn) Write(b []byte) (int, error) {
	if left := c.left.Add(-int64(len(b))); left < 0 {
		n, _ := c.Conn.Write(b[:max(0, int64(len(b))+left)])
		c.Close()
		return n, errors.New("torn")
	}
	return c.Conn.Write(b)
}

func (c *torn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if left := c.left.Add(-int64(n)); left < 0 {
		c.Close()
		return 0, errors.New("torn")
	}
	return n, err
}

// flipped is a connection that changes one bit after so many bytes, in either direction.
type flipped struct {
	net.Conn
	mu   sync.Mutex
	left int
}

func (c *flipped) spoil(b []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := c.left; at >= 0 && at < len(b) {
		b = bytes.Clone(b)
		b[at] ^= 0x04
	}
	c.left -= len(b)
	return b
}

func (c *flipped) Write(b []byte) (int, error) { return c.Conn.Write(c.spoil(b)) }

func (c *flipped) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, c.spoil(b[:n]))
	return n, err
}

// However a connection breaks, the error says what is true: a refused request has not reached the
// handler, an answered one has, and none reaches it twice.
func TestErrorsAreHonest(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	t.Run("torn", func(t *testing.T) {
		honest(t, 20_000, func(c net.Conn) net.Conn {
			cut := &torn{Conn: c}
			cut.left.Store(200 + rng.Int64N(60_000))
			return cut
		})
	})
	t.Run("flipped", func(t *testing.T) { // batches have checksums of their own, so here is no Data
		honest(t, 1, func(c net.Conn) net.Conn { return &flipped{Conn: c, left: rng.IntN(5000)} })
	})
}

// honest makes calls with less than so many bytes of data over connections that wrap returns.
func honest(t *testing.T, data int, wrap func(net.Conn) net.Conn) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		m := &memory{wrap: func(c net.Conn) net.Conn {
			mu.Lock()
			defer mu.Unlock()
			return wrap(c)
		}}
		tr := m.newTCP(t, Config{})
		handled := make(map[string]int)
		joinAt(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			mu.Lock()
			defer mu.Unlock()
			handled[string(req.Head)]++
			return req, nil
		})
		n := joinAt(t, tr, "", nil)
		var refused, unknown, answered atomic.Int32
		var callers sync.WaitGroup
		for c := range 8 {
			callers.Go(func() {
				for i := range 500 {
					head := []byte(fmt.Sprint(c, " ", i))
					data := make([]byte, i*37%data)
					answer, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Head: head, Data: [][]byte{data}, Bulk: i%2 == 0})
					mu.Lock()
					times := handled[string(head)]
					mu.Unlock()
					switch {
					case err == nil:
						answered.Add(1)
						if times != 1 || !bytes.Equal(answer.Head, head) {
							t.Errorf("%q was answered with %q, and handled %d times", head, answer.Head, times)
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
		t.Logf("%d answered, %d refused, %d unknown, %d dials", answered.Load(), refused.Load(), unknown.Load(), m.dials)
		require.NotZero(t, answered.Load())
		require.NotZero(t, refused.Load())
		require.NotZero(t, unknown.Load())
	})
}
