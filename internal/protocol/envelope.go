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

// Encode appends m to w.
func (m *EnvelopeRequest) Encode(w *wire.Writer) {
	w.String(m.User)
	w.String(m.Remote)
	w.Uint8(uint8(m.Kind))
	w.Blob(m.Head)
}

func decodeEnvelopeRequest(head []byte) (EnvelopeRequest, error) {
	r := wire.NewReader(head)
	m := EnvelopeRequest{User: r.String(len(head)), Remote: r.String(len(head)), Kind: transport.Kind(r.Uint8()), Head: r.Blob(len(head))}
	return m, r.Rest(nil)
}

// EnvelopeResponse is the response of [Envelope].
type EnvelopeResponse struct {
	Served bool // false if the receiver does not understand the inner request
	Head   []byte
}

// Encode appends m to w.
func (m *EnvelopeResponse) Encode(w *wire.Writer) {
	w.Bool(m.Served)
	w.Blob(m.Head)
}

func decodeEnvelopeResponse(head []byte) (EnvelopeResponse, error) {
	r := wire.NewReader(head)
	m := EnvelopeResponse{Served: r.Bool(), Head: r.Blob(len(head))}
	return m, r.Rest(nil)
}
