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

// Layout implements [wire.Message].
func (m *SyncRequest) Layout(c *wire.Codec) {
	c.FieldIf(1, m.Operation != 0, func() {
		c.Uint8(&m.Operation)
		c.Uint8(&m.Resource.Type)
		c.String(&m.Resource.Name, math.MaxInt16)
	})
}

// PingRequest is the request of [Ping].
type PingRequest struct {
	// Suspect is a leader that does not respond to the client's batches, or NoBroker. The receiver probes it.
	Suspect partition.BrokerID
}

// Layout implements [wire.Message].
func (m *PingRequest) Layout(c *wire.Codec) { c.Field(1, func() { c.Int32(&m.Suspect) }) }

// PingResponse is the response of [Ping].
type PingResponse struct {
	// Listening reports whether the broker has an open listener for another protocol, such as
	// Kafka's. Older releases omit the field, which decodes as true.
	Listening bool
}

// Layout implements [wire.Message].
func (m *PingResponse) Layout(c *wire.Codec) {
	if c.Decoding() {
		m.Listening = true
	}
	c.FieldIf(1, true, func() { c.Bool(&m.Listening) })
}
