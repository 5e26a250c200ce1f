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

// A memNetwork is an in-memory network built on net.Pipe, which lets tests run in synctest bubbles.
type memNetwork struct {
	wrapDialedConn func(net.Conn) net.Conn // if set, wraps the dialer's end of each connection

	mu        sync.Mutex
	listeners map[string]*memListener
	dialCount int
	lastPort  int
}

type memListener struct {
	network *memNetwork
	addr    string
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() {
		l.network.mu.Lock()
		delete(l.network.listeners, l.addr)
		l.network.mu.Unlock()
		close(l.closed)
	})
	return nil
}

func (l *memListener) Addr() net.Addr { return &net.UnixAddr{Name: l.addr} }

func (m *memNetwork) listen(addr string) (net.Listener, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[addr] != nil {
		return nil, syscall.EADDRINUSE
	}
	if m.listeners == nil {
		m.listeners = make(map[string]*memListener)
	}
	m.listeners[addr] = &memListener{network: m, addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
	return m.listeners[addr], nil
}

func (m *memNetwork) dial(ctx context.Context, addr string) (net.Conn, error) {
	m.mu.Lock()
	m.dialCount++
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
	if m.wrapDialedConn != nil {
		near = m.wrapDialedConn(near)
	}
	return near, nil
}

// newTCP returns a transport that dials and listens on m.
func (m *memNetwork) newTCP(t testing.TB, cfg Config) *TCP {
	tr, err := New(cfg)
	require.NoError(t, err)
	tr.dial, tr.netListen = m.dial, m.listen
	return tr
}

// joinNode creates a node that is closed when the test ends.
func joinNode(t testing.TB, tr *TCP, addr transport.Addr, h transport.Handler) transport.Node {
	n, err := tr.Join(addr, h)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	return n
}

func echo(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
	return req, nil
}

// memTransport supplies the conformance suite with addresses on a memNetwork.
type memTransport struct {
	*TCP
	network *memNetwork
}

func (a memTransport) FreeAddr() (transport.Addr, error) {
	a.network.lastPort++
	return transport.Addr(fmt.Sprintf("node:%d", a.network.lastPort)), nil
}

func TestTCPPassesConformanceSuiteOverInMemoryPipes(t *testing.T) {
	transporttest.RunInBubble(t, func(t *testing.T) transport.Transport {
		m := new(memNetwork)
		return memTransport{m.newTCP(t, Config{}), m}
	})
}

// A slowConn limits writes to bytesPerSecond.
type slowConn struct {
	net.Conn
	bytesPerSecond int
}

func (s slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(s.bytesPerSecond))
	return s.Conn.Write(b)
}

const socketBufferSize = 4 << 20

// A bufferedConn simulates a socket's send buffer in front of a slow link.
type bufferedConn struct {
	net.Conn
	mu      sync.Mutex
	changed *sync.Cond
	queue   []byte
	err     error
}

func newBufferedConn(c net.Conn, rate int) *bufferedConn {
	b := &bufferedConn{Conn: slowConn{c, rate}}
	b.changed = sync.NewCond(&b.mu)
	go func() {
		for {
			b.mu.Lock()
			for len(b.queue) == 0 && b.err == nil {
				b.changed.Wait()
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
			b.changed.Broadcast()
			b.mu.Unlock()
		}
	}()
	return b
}

func (b *bufferedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queue) > socketBufferSize && b.err == nil {
		b.changed.Wait()
	}
	b.queue = append(b.queue, p...)
	b.changed.Broadcast()
	return len(p), b.err
}

func (b *bufferedConn) Close() error {
	b.mu.Lock()
	b.err = cmp.Or(b.err, net.ErrClosed)
	b.changed.Broadcast()
	b.mu.Unlock()
	return b.Conn.Close()
}
