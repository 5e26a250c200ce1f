package protocol

import (
	"math"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// SyncRequest is the request of [SyncMetadata]. If it has an Operation, it is denied unless the latest ACLs
// allow that on the Resource. A client thereby tells a hidden topic from a missing one.
type SyncRequest struct {
	Operation acl.Operation
	Resource  acl.Resource
}

const syncPermissionFieldTag = 1

// Encode appends m to w.
func (m *SyncRequest) Encode(w *wire.Writer) {
	if m.Operation != 0 {
		w.Field(syncPermissionFieldTag, func(w *wire.Writer) {
			w.Uint8(uint8(m.Operation))
			w.Uint8(uint8(m.Resource.Type))
			w.String(m.Resource.Name)
		})
	}
}

func decodeSyncRequest(head []byte) (m SyncRequest, err error) {
	err = wire.NewReader(head).Rest(func(field int, r *wire.Reader) {
		if field == syncPermissionFieldTag {
			m.Operation = acl.Operation(r.Uint8())
			m.Resource = acl.Resource{Type: acl.ResourceType(r.Uint8()), Name: r.String(math.MaxInt16)}
		}
	})
	return m, err
}

// PingRequest is the request of [Ping].
type PingRequest struct {
	// Suspect is a leader that does not respond to the client's batches, or NoBroker. The receiver probes it.
	Suspect partition.BrokerID
}

// pingSuspectFieldTag is the tag of PingRequest.Suspect on the wire.
const pingSuspectFieldTag = 1

// Encode appends m to w.
func (m *PingRequest) Encode(w *wire.Writer) {
	if m.Suspect != partition.NoBroker {
		w.Field(pingSuspectFieldTag, func(w *wire.Writer) { w.Int32(int32(m.Suspect)) })
	}
}

// decodePingRequest accepts any head.
func decodePingRequest(head []byte) (PingRequest, error) {
	var m PingRequest
	err := wire.NewReader(head).Rest(func(field int, r *wire.Reader) {
		if field == pingSuspectFieldTag {
			m.Suspect = partition.BrokerID(r.Int32())
		}
	})
	if err != nil {
		m = PingRequest{}
	}
	return m, nil
}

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
