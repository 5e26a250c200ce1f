package transport

import "context"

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

type peerKey struct{}

// WithPeer returns a copy of ctx that carries p. A transport that authenticates callers uses it to
// build the context for a [Handler].
func WithPeer(ctx context.Context, p Peer) context.Context {
	return context.WithValue(ctx, peerKey{}, p)
}

// PeerOf returns the authenticated caller from the context passed to a [Handler]. It returns false
// if the transport does not authenticate callers, as is the case for [Network].
func PeerOf(ctx context.Context) (Peer, bool) {
	p, ok := ctx.Value(peerKey{}).(Peer)
	return p, ok
}
