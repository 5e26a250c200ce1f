package adminsocket

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
)

// ErrUnreachable means that a directory has no socket that accepts this process's connections.
var ErrUnreachable = errors.New("the admin socket is unreachable")

// Dial returns a client of the cluster whose broker is running in dir. Without a socket it fails at
// once, with [ErrUnreachable]. The client reconnects if the broker restarts. It is for commands, and
// logs nothing.
func Dial(ctx context.Context, dir string) (*samsa.Client, error) {
	t := &clientTransport{path: socketPath(dir)}
	var err error
	if t.first, err = t.dial(ctx, ""); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{dir}, Transport: t, Logger: slog.New(slog.DiscardHandler)})
	if unused := t.takeFirst(); unused != nil {
		unused.Close()
	}
	return client, err
}

type clientTransport struct {
	path string

	mu    sync.Mutex
	first net.Conn // has probed the socket; the broker would log a WARN if it were closed without a handshake
}

// Join implements [transport.Transport], for a client only.
func (c *clientTransport) Join(transport.Addr, transport.Handler) (transport.Node, error) {
	t, err := tcp.New(tcp.Config{Dial: c.dial})
	if err != nil {
		return nil, err
	}
	node, err := t.Join("", nil)
	return relayedNode{node}, err
}

func (c *clientTransport) dial(ctx context.Context, _ string) (net.Conn, error) {
	if conn := c.takeFirst(); conn != nil {
		return conn, nil
	}
	return withShortPath(c.path, func(short string) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", short) })
}

func (c *clientTransport) takeFirst() (conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn, c.first = c.first, nil
	return conn
}
