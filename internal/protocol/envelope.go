package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/transport"
)

// EnvelopeRequest is the request of [Envelope].
type EnvelopeRequest struct {
	User, Remote string // as Name and Remote of a transport.Peer
	Kind         transport.Kind
	Head         []byte
}

// Layout implements [wire.Message].
func (m *EnvelopeRequest) Layout(c *wire.Codec) {
	c.String(&m.User, wire.NoLimit)
	c.String(&m.Remote, wire.NoLimit)
	c.Uint8(&m.Kind)
	c.Blob(&m.Head, wire.NoLimit)
}

// EnvelopeResponse is the response of [Envelope].
type EnvelopeResponse struct {
	Served bool // false if the receiver does not understand the inner request
	Head   []byte
}

// Layout implements [wire.Message].
func (m *EnvelopeResponse) Layout(c *wire.Codec) {
	c.Bool(&m.Served)
	c.Blob(&m.Head, wire.NoLimit)
}
