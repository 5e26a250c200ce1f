package tcp

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/transporttest"
)

// A memory is a network of pipes, so that tests run in bubbles of testing/synctest.
type memory struct {
	wrap func(net.Conn) net.Conn // what a dialler gets; may be nil

	mu        sync.Mutex
	listeners map[string]*memoryListener
	dials     int
	ports     int
}

type memoryListener struct {
	m      *memory
	addr   string
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() {
		l.m.mu.Lock()
		delete(l.m.listeners, l.addr)
		l.m.mu.Unlock()
		close(l.closed)
	})
	return nil
}

func (l *memoryListener) Addr() net.Addr { return &net.UnixAddr{Name: l.addr} }

func (m *memory) open(addr string) (net.Listener, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[addr] != nil {
		return nil, syscall.EADDRINUSE
	}
	if m.listeners == nil {
		m.listeners = make(map[string]*memoryListener)
	}
	m.listeners[addr] = &memoryListener{m: m, addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
	return m.listeners[addr], nil
}

func (m *memory) dial(ctx context.Context, addr string) (net.Conn, error) {
	m.mu.Lock()
	m.dials++
	l := m.listeners[addr]
	m.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	select {
	case l.conns <- far:
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if m.wrap != nil {
		near = m.wrap(near)
	}
	return near, nil
}

// newTCP returns a transport over m.
func (m *memory) newTCP(t testing.TB, cfg Config) *TCP {
	tr, err := New(cfg)
	require.NoError(t, err)
	tr.dial, tr.open = m.dial, m.open
	return tr
}

// joinAt makes a node that closes at the end of the test.
func joinAt(t testing.TB, tr *TCP, addr transport.Addr, h transport.Handler) transport.Node {
	n, err := tr.Join(addr, h)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n
}

func echo(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
	return req, nil
}

type addresser struct {
	*TCP
	m *memory
}

func (a addresser) FreeAddr() (transport.Addr, error) {
	a.m.ports++
	return transport.Addr(fmt.Sprintf("node:%d", a.m.ports)), nil
}

func TestTCPInABubbleIsATransport(t *testing.T) {
	transporttest.RunInBubble(t, func(t *testing.T) transport.Transport {
		m := new(memory)
		return addresser{m.newTCP(t, Config{}), m}
	})
}

// slow is a connection that sends so many bytes a second.
type slow struct {
	net.Conn
	rate int
}

func (s slow) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(s.rate))
	return s.Conn.Write(b)
}

const socketBuffer = 4 << 20

// buffered is a connection with a buffer for what is sent, as a socket has, before a slow link.
type buffered struct {
	net.Conn
	mu     sync.Mutex
	change *sync.Cond
	queue  []byte
	err    error
}

func newBuffered(c net.Conn, rate int) *buffered {
	b := &buffered{Conn: slow{c, rate}}
	b.change = sync.NewCond(&b.mu)
	go func() {
		for {
			b.mu.Lock()
			for len(b.queue) == 0 && b.err == nil {
				b.change.Wait()
			}
			next := b.queue[:min(len(b.queue), 16<<10)]
			failed := b.err
			b.mu.Unlock()
			if failed != nil {
				return
			}
			_, err := b.Conn.Write(next)
			b.mu.Lock()
			b.queue, b.err = b.queue[len(next):], cmp.Or(b.err, err)
			b.change.Broadcast()
			b.mu.Unlock()
		}
	}()
	return b
}

func (b *buffered) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queue) > socketBuffer && b.err == nil {
		b.change.Wait()
	}
	b.queue = append(b.queue, p...)
	b.change.Broadcast()
	return len(p), b.err
}

func (b *buffered) Close() error {
	b.mu.Lock()
	b.err = cmp.Or(b.err, net.ErrClosed)
	b.change.Broadcast()
	b.mu.Unlock()
	return b.Conn.Close()
}
