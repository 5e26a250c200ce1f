package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// CommittedEndRequest is the request of [FindCommittedEnd].
type CommittedEndRequest struct {
	ID            partition.ID
	Epoch         log.Epoch  // of the leader that has reported HighWatermark
	HighWatermark log.Offset // later records are of no interest
}

// Encode appends m to w.
func (m *CommittedEndRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Int32(int32(m.Epoch))
	w.Int64(int64(m.HighWatermark))
}

func decodeCommittedEndRequest(head []byte) (CommittedEndRequest, error) {
	r := wire.NewReader(head)
	m := CommittedEndRequest{ID: partition.DecodeID(r), Epoch: log.Epoch(r.Int32()), HighWatermark: log.Offset(r.Int64())}
	return m, r.Rest(nil)
}

// CommittedEndResponse is the response of [FindCommittedEnd].
type CommittedEndResponse struct {
	Code partition.Code // NotAvailable while the reader must wait for an open transaction
	// No record from End to the request's HighWatermark was committed before the request.
	End log.Offset
}

// Encode appends m to w.
func (m *CommittedEndResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int64(int64(m.End))
}

func decodeCommittedEndResponse(head []byte) (CommittedEndResponse, error) {
	r := wire.NewReader(head)
	m := CommittedEndResponse{Code: partition.Code(r.Int16()), End: log.Offset(r.Int64())}
	return m, r.Rest(nil)
}
