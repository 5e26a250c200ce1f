package tcp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/samsalog/samsa/transport"
)

// longestUse is how long a connection is used before another one replaces it. So a node whose
// certificate was revoked loses its access by then.
const longestUse = 12 * time.Hour

// secureDial begins TLS on a connection to the node at address to, if TLS is on.
func (t *TCP) secureDial(ctx context.Context, raw net.Conn, to transport.Addr) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return raw, nil
	}
	cfg, err := t.id.dialer(to)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	conn := tls.Client(raw, cfg)
	err = conn.HandshakeContext(ctx)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, fmt.Errorf("TLS: the other end closed the connection; a node without Config.TLS does so: %w", err)
	}
	if err != nil {
		return nil, handshakeError(err)
	}
	return conn, nil
}

// secureAccept begins TLS on an accepted connection, if TLS is on.
func (t *TCP) secureAccept(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return raw, nil
	}
	cfg, err := t.id.acceptor()
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	conn := tls.Server(raw, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, handshakeError(err)
	}
	return conn, nil
}

// handshakeError says what a failed handshake tells about the two configurations.
func handshakeError(err error) error {
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		if string(plain.RecordHeader[:len(magic)]) == magic {
			return fmt.Errorf("TLS: the other node does not use it; set Config.TLS there: %w", err)
		}
		return fmt.Errorf("TLS: the other end does not speak it: %w", err)
	}
	if refusesCertificate(err) {
		return fmt.Errorf("TLS: the other node refuses the certificate of this one: %w", err)
	}
	return fmt.Errorf("TLS: %w", err)
}

// refusesCertificate reports whether err is an alert of the peer about the certificate of this node.
func refusesCertificate(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}

// verify returns the peer at the other end of a connection, and until when the connection may be used.
// claimed is the address that the peer has, or says it has. Without TLS nothing is verified, and the
// result is nil.
func (t *TCP) verify(conn net.Conn, claimed transport.Addr) (*transport.Peer, time.Time, error) {
	until := time.Now().Add(longestUse)
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return nil, until, nil
	}
	state := secure.ConnectionState()
	p, err := t.id.verifyPeer(state, claimed)
	if err == nil && claimed != "" {
		err = t.checkWildcard(state.PeerCertificates[0], claimed)
	}
	if err != nil {
		return nil, until, fmt.Errorf("TLS: %w", err)
	}
	p.Remote = conn.RemoteAddr().String()
	if expires := validUntil(state.VerifiedChains); expires.Before(until) {
		until = expires
	}
	return &p, until, nil
}
