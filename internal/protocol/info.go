package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// LeaderInfo is [PartitionInfo] with a further optional field, which earlier releases and the adapter for Kafka skip.
// Clients send it and brokers serve it. The type of PartitionInfo's request is released, and cannot grow.
var LeaderInfo = newMethod[InfoRequest, partition.InfoResponse](PartitionInfo.Descriptor)

// InfoRequest is the request of [LeaderInfo].
type InfoRequest struct {
	partition.InfoRequest

	// Confirm makes the leader first confirm that it has not been replaced, so that the offsets cover all records
	// that were committed before the request.
	Confirm bool
}

// confirmField follows the optional fields of [partition.InfoRequest].
const confirmField = 5

// Layout implements [wire.Message].
func (m *InfoRequest) Layout(c *wire.Codec) {
	m.InfoRequest.Layout(c)
	c.Flag(confirmField, &m.Confirm)
}
