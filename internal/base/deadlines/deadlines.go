// Package deadlines adds deadlines to connections that refuse them, such as those of an SSH tunnel.
package deadlines

import (
	"io"
	"net"
	"sync"
	"time"
)

// flushTimeout is how long the last write before Close may take to enter the tunnel.
const flushTimeout = time.Second

// Ensure returns conn if it accepts deadlines, and otherwise a pipe to it. That costs two goroutines and a copy of
// the data, and reports any failure of conn as its end.
func Ensure(conn net.Conn) net.Conn {
	if conn.SetDeadline(time.Time{}) == nil {
		return conn
	}
	near, far := net.Pipe()
	p := &pipedConn{Conn: near, tunnel: conn, closeTunnel: sync.OnceFunc(func() { _ = conn.Close() })}
	go func() {
		_, _ = io.Copy(conn, far)
		_ = far.Close()
		p.closeTunnel()
	}()
	go func() {
		_, _ = io.Copy(far, conn)
		_ = far.Close()
	}()
	return p
}

type pipedConn struct {
	net.Conn
	tunnel      net.Conn
	closeTunnel func()
}

func (p *pipedConn) LocalAddr() net.Addr  { return p.tunnel.LocalAddr() }
func (p *pipedConn) RemoteAddr() net.Addr { return p.tunnel.RemoteAddr() }

// Close ends pending calls at once, even if the tunnel hangs.
func (p *pipedConn) Close() error {
	time.AfterFunc(flushTimeout, p.closeTunnel)
	return p.Conn.Close()
}
