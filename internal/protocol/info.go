package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// LeaderInfo is [PartitionInfo] with a further optional field, which earlier releases and the adapter for Kafka skip.
// Clients send it and brokers serve it. The type of PartitionInfo's request is released, and cannot grow.
var LeaderInfo = &Method[InfoRequest, partition.InfoResponse]{
	Descriptor:     PartitionInfo.Descriptor,
	DecodeRequest:  decodeInfoRequest,
	DecodeResponse: PartitionInfo.DecodeResponse,
	encodeRequest:  (*InfoRequest).Encode,
	encodeResponse: PartitionInfo.encodeResponse,
}

// InfoRequest is the request of [LeaderInfo].
type InfoRequest struct {
	partition.InfoRequest

	// Confirm makes the leader first confirm that it has not been replaced, so that the offsets cover all records
	// that were committed before the request.
	Confirm bool
}

// confirmField follows the optional fields of [partition.InfoRequest].
const confirmField = 5

// Encode appends m to w.
func (m *InfoRequest) Encode(w *wire.Writer) {
	m.InfoRequest.Encode(w)
	if m.Confirm {
		w.Field(confirmField, func(w *wire.Writer) { w.Bool(true) })
	}
}

func decodeInfoRequest(head []byte) (m InfoRequest, err error) {
	if m.InfoRequest, err = partition.DecodeInfoRequest(head); err != nil {
		return m, err
	}
	r := wire.NewReader(head)
	partition.DecodeID(r)
	err = r.Rest(func(field int, r *wire.Reader) {
		if field == confirmField {
			m.Confirm = r.Bool()
		}
	})
	return m, err
}
