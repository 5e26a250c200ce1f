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

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/cork"
	"github.com/samsalog/samsa/transport"
)

// maxConnAge is how long a connection is used before it is replaced. It bounds how long a node
// keeps access after its certificate is no longer trusted.
const maxConnAge = 12 * time.Hour

// tlsDial performs the client side of the TLS handshake with the node at address to. If TLS is
// disabled, it returns raw.
func (t *TCP) tlsDial(ctx context.Context, raw net.Conn, to transport.Addr) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return raw, nil
	}
	cfg, err := t.identity.clientConfig(to)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	conn := tls.Client(&cork.Socket{Conn: raw}, cfg)
	err = tlsHandshake(ctx, conn)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, fmt.Errorf("TLS: the other end closed the connection; a node without Config.TLS does so: %w", err)
	}
	if err != nil {
		return nil, handshakeError(err)
	}
	return conn, nil
}

// tlsAccept performs the server side of the TLS handshake. If TLS is disabled, it returns raw.
func (t *TCP) tlsAccept(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if t.cfg.TLS == nil {
		return raw, nil
	}
	cfg, err := t.identity.serverConfig()
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	conn, _ := cork.TLSServer(raw, cfg)
	if err := tlsHandshake(ctx, conn); err != nil {
		return nil, handshakeError(err)
	}
	return conn, nil
}

// loadTLS calls Config.TLS, and returns its panic as an error.
func (c Config) loadTLS() (_ *tls.Config, err error) {
	defer callback.Recover("tcp.Config.TLS", &err)
	return c.TLS()
}

// tlsHandshake performs the handshake, which calls the functions in the application's tls.Config.
func tlsHandshake(ctx context.Context, conn *tls.Conn) (err error) {
	defer callback.Recover("a callback of tls.Config", &err)
	return conn.HandshakeContext(ctx)
}

// handshakeError annotates a TLS handshake error with the likely misconfiguration.
func handshakeError(err error) error {
	if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		if string(plain.RecordHeader[:len(prefaceMagic)]) == prefaceMagic {
			return fmt.Errorf("TLS: the other node does not use it; set Config.TLS there: %w", err)
		}
		return fmt.Errorf("TLS: the other end does not speak it: %w", err)
	}
	if isCertificateAlert(err) {
		return fmt.Errorf("TLS: the other node refuses the certificate of this one: %w", err)
	}
	return fmt.Errorf("TLS: %w", err)
}

// isCertificateAlert reports whether err is a TLS alert in which the peer rejects this node's
// certificate.
func isCertificateAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}

// authenticate verifies the peer of a connection, and returns it along with the time at which the
// connection expires. The claimed address is the one that was dialed or that the peer announced.
// Without TLS nothing is verified, and the peer is nil.
func (t *TCP) authenticate(conn net.Conn, claimed transport.Addr) (*transport.Peer, time.Time, error) {
	deadline := time.Now().Add(maxConnAge)
	tlsConn, ok := conn.(*tls.Conn)
	if !ok {
		return nil, deadline, nil
	}
	state := tlsConn.ConnectionState()
	p, err := t.identity.verifyPeer(state, claimed)
	if err == nil && claimed != "" {
		err = t.checkWildcardCertificate(state.PeerCertificates[0], claimed)
	}
	if err != nil {
		return nil, deadline, fmt.Errorf("TLS: %w", err)
	}
	p.Remote = conn.RemoteAddr().String()
	if expires := chainsValidUntil(state.VerifiedChains); expires.Before(deadline) {
		deadline = expires
	}
	return &p, deadline, nil
}
