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

// Layout implements [wire.Message].
func (m *CommittedEndRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int32(&m.Epoch)
	c.Int64(&m.HighWatermark)
}

// CommittedEndResponse is the response of [FindCommittedEnd].
type CommittedEndResponse struct {
	Code partition.Code // NotAvailable while the reader must wait for an open transaction
	// No record from End to the request's HighWatermark was committed before the request.
	End log.Offset
}

// Layout implements [wire.Message].
func (m *CommittedEndResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int64(&m.End)
}
