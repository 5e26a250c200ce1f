package tcp

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/deadlines"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
)

const (
	// maxConcurrentHandshakes is the maximum number of accepted connections that may be in the
	// handshake at once.
	maxConcurrentHandshakes = 256
	handshakeTimeout        = 5 * time.Second
	maxAcceptBackoff        = time.Second // maximum delay after a failed Accept
)

// acceptLoop accepts connections until the node or its listener closes.
func (n *node) acceptLoop() {
	backoff := time.Duration(0)
	for {
		raw, err := n.listener.Accept()
		switch {
		case err == nil:
			backoff = 0
			raw = deadlines.Ensure(raw)
			if n.trackHandshake(raw) {
				n.wg.Go(func() { n.serveConn(raw) })
			}
			continue
		case n.ctx.Err() != nil:
			return
		case errors.Is(err, net.ErrClosed):
			n.tcp.cfg.Logger.Error("listener closed; no other process can reach this one", "address", n.addr, "error", err,
				"remedy", "restart the program")
			return
		}
		n.errorLog.warn("accept failed", nil, err) // for example, the process has too many open files
		backoff = min(max(2*backoff, 5*time.Millisecond), maxAcceptBackoff)
		if !sleep.For(n.ctx, backoff) {
			return
		}
	}
}

// trackHandshake registers a newly accepted connection. If maxConcurrentHandshakes are already in
// progress, it closes the oldest, so that idle connections cannot lock out legitimate peers. If the
// node has closed, it closes raw and returns false.
func (n *node) trackHandshake(raw net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		raw.Close()
		return false
	}
	if len(n.handshakingConns) == maxConcurrentHandshakes {
		n.handshakingConns[0].Close()
		n.handshakingConns = slices.Delete(n.handshakingConns, 0, 1)
	}
	n.handshakingConns = append(n.handshakingConns, raw)
	return true
}

// serveConn performs the handshake on an accepted connection, and then serves its requests.
func (n *node) serveConn(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout)) // if the connection is closed, the handshake reports it
	s, err := n.acceptHandshake(raw)

	n.mu.Lock()
	n.handshakingConns = slices.DeleteFunc(n.handshakingConns, func(c net.Conn) bool { return c == raw })
	if err == nil && !n.closed {
		n.incomingConns[s] = true
	} else {
		raw.Close()
	}
	closed := n.closed
	n.mu.Unlock()
	switch {
	case closed:
		return
	case err != nil:
		n.errorLog.warn("connection refused", raw.RemoteAddr(), err)
		return
	}
	stop := func() {}
	if !s.expiresAt.IsZero() {
		stop = s.expireAt(s.expiresAt)
	}
	s.onClosed = func(err error) {
		stop()
		if errors.Is(err, errProtocolViolation) || errors.Is(err, errConnOrCertExpired) {
			n.errorLog.warn("connection closed", raw.RemoteAddr(), err)
		}
		n.mu.Lock()
		delete(n.incomingConns, s)
		n.mu.Unlock()
	}
	s.readLoop()
}

// acceptHandshake performs the accepting side of the TLS handshake and the preface exchange.
func (n *node) acceptHandshake(raw net.Conn) (*incomingConn, error) {
	conn, err := n.tcp.tlsAccept(n.ctx, raw)
	if err != nil {
		return nil, err
	}
	hello, err := readPreface(conn)
	if err != nil {
		return nil, err
	}
	reply := preface{from: n.addr, maxMessageBytes: n.tcp.cfg.MaxMessage, softwareName: softwareName}
	if hello.from != "" && hello.to != n.addr {
		reply.refusalText = fmt.Sprintf("%q leads to the node of %q", hello.to, n.addr)
	}
	if hello.from == "" && n.atConnLimit() {
		reply.refusalText = fmt.Sprintf("it has %d connections, the limit for its memory; close unused clients", n.tcp.maxIncomingConns)
	}
	peer, expiresAt, err := n.tcp.authenticate(conn, hello.from)
	if err != nil {
		reply.refusalText = err.Error()
	}
	if _, err := conn.Write(reply.appendEncoded(nil)); err != nil {
		return nil, err
	}
	if reply.refusalText != "" {
		return nil, errors.New(reply.refusalText)
	}
	if err := raw.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	s := newIncomingConn(n, raw, conn, hello, peer)
	if peer != nil {
		s.expiresAt = expiresAt
	}
	return s, nil
}

func (n *node) atConnLimit() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.incomingConns) >= n.tcp.maxIncomingConns
}

// A rateLimitedLog logs errors on incoming connections, at most once per second.
type rateLimitedLog struct {
	logger  *slog.Logger
	limiter loglimit.Limiter
}

func (l *rateLimitedLog) warn(event string, remote net.Addr, err error) {
	if suppressed, ok := l.limiter.Count(time.Second); ok {
		l.logger.Warn(event, "remote", remote, "error", err, "count", suppressed+1)
	}
}
