package protocol

import "github.com/samsalog/samsa/transport/wire"

// SyncRequest is the request of [SyncMetadata]. It has no fields.
type SyncRequest struct{}

// Encode writes nothing.
func (*SyncRequest) Encode(*wire.Writer) {}

func decodeSyncRequest(head []byte) (SyncRequest, error) {
	return SyncRequest{}, wire.NewReader(head).Rest(nil)
}

// PingRequest is the request of [Ping]. It has no fields.
type PingRequest struct{}

// Encode writes nothing.
func (*PingRequest) Encode(*wire.Writer) {}

// decodePingRequest accepts any head.
func decodePingRequest([]byte) (PingRequest, error) { return PingRequest{}, nil }

// PingResponse is the response of [Ping].
type PingResponse struct {
	// Listening reports whether the broker has an open listener for another protocol, such as
	// Kafka's. Older releases omit the field, which decodes as true.
	Listening bool
}

// pingListeningFieldTag is the tag of PingResponse.Listening on the wire.
const pingListeningFieldTag = 1

// Encode appends m to w.
func (m *PingResponse) Encode(w *wire.Writer) {
	w.Field(pingListeningFieldTag, func(w *wire.Writer) { w.Bool(m.Listening) })
}

func decodePingResponse(head []byte) (PingResponse, error) {
	m := PingResponse{Listening: true}
	err := wire.NewReader(head).Rest(func(field int, content *wire.Reader) {
		if field == pingListeningFieldTag {
			m.Listening = content.Bool()
		}
	})
	return m, err
}
