package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/samsalog/samsa/transport"
)

// softwareName is the software name that a node sends in its preface.
const softwareName = "samsa"

// connect opens a connection to target and performs the handshake, within limit. The target is
// key.addr or an IP address for it; the peer is authenticated as key.addr in either case.
func (n *node) connect(ctx context.Context, key connKey, target string, limit time.Duration) (*outgoingConn, error) {
	deadline := time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	// A socket's deadline can expire before ctx does, so ctx.Err does not reveal every timeout.
	expired := func() bool { return !time.Now().Before(deadline) }

	raw, err := n.tcp.dial(ctx, target)
	_, isLookupErr := errors.AsType[*net.DNSError](err)
	switch {
	case err == nil:
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, errWindowsConnRefused):
		return nil, &dialError{kind: transport.ErrGone, cause: err}
	case isLookupErr && expired():
		return nil, newDialTimeout("DNS lookup", limit, err)
	case isLookupErr:
		return nil, &dialError{kind: transport.ErrRefused, cause: fmt.Errorf("DNS: %w", err)}
	case expired() && n.tcp.cfg.Dial != nil:
		return nil, newDialTimeout("Config.Dial", limit, err)
	case expired():
		return nil, newDialTimeout("TCP connect", limit, err)
	default:
		return nil, &dialError{kind: transport.ErrRefused, cause: err}
	}

	stop := context.AfterFunc(ctx, func() { raw.Close() })
	var o *outgoingConn
	step := "TLS handshake"
	conn, err := n.tcp.tlsDial(ctx, raw, key.addr)
	if err == nil {
		step = "Samsa handshake"
		o, err = n.exchangePrefaces(raw, conn, key)
	}
	if !stop() && err == nil {
		o.discard()
		err = ctx.Err()
	}
	if err == nil {
		return o, nil
	}
	raw.Close()
	if expired() { // err only says that raw was closed
		return nil, newDialTimeout(step, limit, context.DeadlineExceeded)
	}
	return nil, &dialError{kind: transport.ErrRefused, cause: err}
}

// kafkaPortHint is for a peer that hangs up after the preface, as Kafka does after a request that seems too large.
const kafkaPortHint = "if this is a port for Kafka's clients, dial the broker's own address instead, or reach Apache Kafka with package transport/kafka/remote"

// exchangePrefaces performs the dialing side of the preface exchange over conn, which is either raw
// itself or a TLS connection on top of raw.
func (n *node) exchangePrefaces(raw, conn net.Conn, key connKey) (*outgoingConn, error) {
	hello := preface{from: n.addr, to: key.addr, maxMessageBytes: n.tcp.cfg.MaxMessage, softwareName: softwareName, class: key.class}
	if _, err := conn.Write(hello.appendEncoded(nil)); err != nil {
		return nil, err
	}
	reply, err := readPreface(conn)
	switch {
	case isCertificateAlert(err): // in TLS 1.3, a client learns of the rejection only on its first read
		return nil, handshakeError(err)
	case err != nil && n.tcp.cfg.TLS == nil:
		return nil, fmt.Errorf("no answer of a Samsa node; if the node uses TLS, set Config.TLS here too; %s: %w", kafkaPortHint, err)
	case err != nil:
		return nil, fmt.Errorf("no answer of a Samsa node; %s: %w", kafkaPortHint, err)
	}
	if reply.refusalText != "" {
		return nil, fmt.Errorf("the node refuses the connection: %s", reply.refusalText)
	}
	_, expiresAt, err := n.tcp.authenticate(conn, key.addr)
	if err != nil {
		return nil, err
	}
	o := &outgoingConn{connection: newConnection(raw, conn, &n.tcp.cfg, key.class, false), peerMaxMessageBytes: reply.maxMessageBytes, expiresAt: expiresAt, calls: make(map[uint32]*pendingCall)}
	o.reader.admitter = o
	o.startReader = func() { n.startGoroutine(o.readLoop) }
	o.stopCloseHook = context.AfterFunc(n.ctx, func() { _ = o.writer.closeWithError(transport.ErrClosed) })
	n.registerWithPoller(o.connection, conn)
	return o, nil
}

// A dialError is the error of a failed dial. It matches its kind and its cause.
type dialError struct {
	kind     error // transport.ErrGone or transport.ErrRefused
	cause    error
	timedOut bool // the dial reached its limit
}

func newDialTimeout(step string, limit time.Duration, err error) error {
	cause := fmt.Errorf("the dial timed out after %v, in the step %q: %w", limit.Round(time.Millisecond), step, err)
	return &dialError{kind: transport.ErrRefused, cause: cause, timedOut: true}
}

func (e *dialError) Error() string { return e.kind.Error() + ": " + e.cause.Error() }

func (e *dialError) Unwrap() []error { return []error{e.kind, e.cause} }

func isDialTimeout(err error) bool {
	e, ok := errors.AsType[*dialError](err)
	return ok && e.timedOut
}

// isInconclusiveLookup reports whether err leaves open what the host name resolves to. If the
// context expires during a lookup, package net returns such an error with either of its resolvers.
//
// DNSError.Temporary is too narrow: Go's own resolver sets it for no response code but SERVFAIL,
// and the C library's only for EAI_AGAIN. Both set IsNotFound if the name has no address.
func isInconclusiveLookup(err error) bool {
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && !e.IsNotFound
}
