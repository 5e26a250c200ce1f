package transport

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// An Addr is the address of a node. [Network] accepts any non-empty string; the TCP transport
// requires host:port.
type Addr string

// A Kind identifies the type of message in a frame, like an API key in the Kafka protocol. Callers
// and handlers define its meaning, and the transport only carries it. Callers never send zero.
type Kind uint8

// A Frame is one request or one response.
//
// Within a process, Head and Data share the sender's memory, so the receiver must not modify them. Nor
// may the sender, with one exception: after a successful response, a caller may reuse the Data of its
// request. A handler in the caller's process, or an interceptor that wraps a [Transport], must therefore
// copy that Data to keep it.
//
// A handler behind a socket may keep Data. Brokers rely on that for the batches that are still pending
// when they respond, so a transport must not reuse the memory into which it has read a frame.
type Frame struct {
	// Kind identifies the type of the message in Head.
	Kind Kind
	// Head is the encoded message.
	Head []byte
	// Data is the bulk payload that accompanies the message, such as record batches. A transport
	// must deliver the same elements, including the empty ones, and may not join or split them.
	Data [][]byte

	// Bulk hints that this frame or its response may be large, so that the transport can keep it
	// from delaying small, latency-sensitive frames. A transport may ignore the hint, and need not
	// deliver it to the receiver.
	Bulk bool
}

// A Handler serves the requests that arrive at a node. It is called concurrently. If it returns an
// error, the caller receives a [*RemoteError] with the error's text; the one exception is
// [ErrUnknownKind].
//
// The from argument is the address that the caller claims, and is empty if the caller has none. Use
// [PeerOf] to get the caller's authenticated identity.
//
// A handler may run for as long as it needs, but must return promptly once ctx is done.
// With [Network] and the TCP transport, [context.Cause] then gives the reason. Other transports need
// not distinguish these:
//
//   - [ErrClosed]: the handler's own node was closed.
//   - [ErrBroken]: the link broke, or the caller's node was closed.
//   - Any other cause: the caller abandoned the call.
//
// Do not rely on values from the caller's context. Transports do not propagate them, although a
// handler in the caller's process may happen to see them.
type Handler func(ctx context.Context, from Addr, req Frame) (Frame, error)

// A Transport creates nodes that can call each other.
type Transport interface {
	// Join creates a node at addr whose incoming requests are served by handler.
	//
	// To create a client-only node, which makes calls but receives none, pass an empty addr and a
	// nil handler. Passing only one of the two is an error. If another node already has the
	// address, the error matches [ErrInUse].
	Join(addr Addr, handler Handler) (Node, error)
}

// A Node is an endpoint of a [Transport]. Its methods are safe for concurrent use.
type Node interface {
	// Call sends req to the node at address to, and waits until the response arrives or ctx is
	// done. Concurrent calls are not ordered.
	//
	// If the error matches [ErrRefused], req was not handled. If the error is a [*RemoteError], req
	// was handled. After any other error, req may or may not have been handled.
	Call(ctx context.Context, to Addr, req Frame) (Frame, error)

	// Close aborts all calls from and to this node, and releases its address. It returns once all
	// of the node's handlers have returned. Closing a node again has no effect.
	Close() error
}

// GoneReporter is an optional interface for a [Node] that can distinguish an address where nothing
// listens from other reasons for refusing a call, such as overload. Brokers use it to decide
// whether a peer is down.
type GoneReporter interface {
	// ReportsGone reports whether the node returns [ErrGone] when nothing listens at the called
	// address. If it does, callers conclude that a peer is down only from ErrGone. Otherwise they
	// conclude it from any error that matches [ErrRefused].
	ReportsGone() bool
}

// ReportsGone returns n.ReportsGone() if n implements [GoneReporter], and false otherwise.
func ReportsGone(n Node) bool {
	r, ok := n.(GoneReporter)
	return ok && r.ReportsGone()
}

// Redialer is an optional interface for a [Node] that keeps connections open. A connection can
// lead to the wrong process, for example if it was dialed while a host name still resolved to an IP
// address that another broker had taken over.
type Redialer interface {
	// Redial reports that a call to the address has reached another process than the intended one.
	// The node stops using its connections to that address, so that a later call resolves the
	// address and dials again. Calls in flight finish normally.
	//
	// Redial does not block. It may be called for every rejected call, hundreds of times per
	// second, so the node should limit how often it dials.
	Redial(to Addr)
}

// Redial calls n.Redial(to) if n implements [Redialer], and does nothing otherwise.
func Redial(n Node, to Addr) {
	if r, ok := n.(Redialer); ok {
		r.Redial(to)
	}
}

// CertificateReporter is an optional interface for a [Node] that proves its identity with a
// certificate. Health checks use it to warn before the certificate expires.
type CertificateReporter interface {
	// CertificateValidity returns the validity period of the certificate that expires first in the
	// node's chain. Both times are zero if the node has no certificate, or does not know it in
	// advance. It does not block.
	CertificateValidity() (notBefore, notAfter time.Time)
}

// DirectNode is an optional interface for a [Node] that knows when a call amounts to a plain
// function call.
//
// Two nodes in one process that are connected in this way may bypass the transport, and exchange
// the same messages through their own function calls. A Node that wraps another in order to
// observe, delay or drop calls must therefore not implement DirectNode.
type DirectNode interface {
	// Direct reports whether a call to the node at address to would run its handler immediately, on
	// the caller's goroutine, and return its response. It returns false if the address belongs to
	// another process, if no node has it, or if an injected fault could delay the call. It does not
	// block.
	Direct(to Addr) bool
}

// Direct returns n.Direct(to) if n implements [DirectNode], and false otherwise.
func Direct(n Node, to Addr) bool {
	d, ok := n.(DirectNode)
	return ok && d.Direct(to)
}

// Errors returned by transports. They are usually wrapped, so test for them with [errors.Is].
var (
	// ErrRefused means that the request was not handled, so it is safe to retry. The called node
	// may still be running; it could be overloaded, for example.
	ErrRefused = errors.New("transport: refused")
	// ErrGone means that nothing listens at the called address. It also matches [ErrRefused].
	ErrGone = fmt.Errorf("%w: nothing listens at the address", ErrRefused)
	// ErrUnknownKind means that the called node does not support the request's [Kind], because it
	// runs a different release. It also matches [ErrRefused]. A handler must return this exact
	// value, unwrapped, for the caller to receive it. A transport is also allowed to deliver it as
	// a [*RemoteError].
	ErrUnknownKind = fmt.Errorf("%w: the node does not know this kind of message", ErrRefused)
	// ErrBroken means that the link broke during the call. The request may have been handled.
	ErrBroken = errors.New("transport: link broken")
	// ErrClosed means that the local node was closed. The request may have been handled.
	ErrClosed = errors.New("transport: closed")
	// ErrInUse is returned by Join if another node already has the address.
	ErrInUse = errors.New("transport: address in use")
)

// A RemoteError reports that the called node's handler returned an error. Only the text of that
// error is preserved, in Text.
type RemoteError struct{ Text string }

// Error returns the handler's error text, with a prefix that marks it as remote.
func (e *RemoteError) Error() string { return "transport: remote: " + e.Text }

// A Peer is the identity of a caller, as authenticated by the transport.
type Peer struct {
	// Addr is the address of the calling node. It is empty for a client-only node.
	Addr Addr
	// Name is the caller's authenticated name, such as the first name in its certificate. It is
	// empty if the caller has not proved a name.
	Name string
	// Remote is the source network address of the caller's connection.
	Remote string
	// Certificates is the caller's DER-encoded certificate chain, leaf first. It is nil if the
	// caller presented no certificate.
	Certificates [][]byte
}

type peerContextKey struct{}

// WithPeer returns a copy of ctx that carries p. A transport that authenticates callers uses it to
// build the context for a [Handler].
func WithPeer(ctx context.Context, p Peer) context.Context {
	return context.WithValue(ctx, peerContextKey{}, p)
}

// PeerOf returns the authenticated caller from the context passed to a [Handler]. It returns false
// if the transport does not authenticate callers, as is the case for [Network].
func PeerOf(ctx context.Context) (Peer, bool) {
	p, ok := ctx.Value(peerContextKey{}).(Peer)
	return p, ok
}
