package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// ProduceIfRequest appends one batch only if the partition ends at ExpectedEnd. Acks must be
// AcksAll. The batch must have a producer ID, epoch and sequence that no other batch has, because
// the leader recognizes a retry by finding them at ExpectedEnd.
//
// With PerKey, all records have one key, and the condition is that the key's latest record is just
// below ExpectedEnd, or that it has none and the log does not start below ExpectedEnd. A retry is then
// recognized as the key's first record from ExpectedEnd on.
type ProduceIfRequest struct {
	ExpectedEnd log.Offset
	ProduceRequest
}

// ProduceIfResponse is the response to a [ProduceIfRequest]. Outcome and End are set only with OK.
type ProduceIfResponse struct {
	Outcome AppendOutcome
	End     log.Offset // a committed end of the partition, unless Outcome is AppendStored
	ProduceResponse
}

// An AppendOutcome is the result of a conditional append. It is based only on committed records.
// The numbers are part of the wire format.
type AppendOutcome uint8

// The possible outcomes.
const (
	// AppendStored means that this request or an earlier one has stored the batch at ExpectedEnd.
	AppendStored AppendOutcome = iota
	// AppendLost means that ExpectedEnd belongs to another batch, so no request has stored this one
	// or ever will.
	AppendLost
	// AppendAhead means that the partition ends before ExpectedEnd. A deposed leader may be wrong
	// about that, and a request that is still in flight may store the batch later. With PerKey, it
	// means that the offset before ExpectedEnd has no record of the key.
	AppendAhead
	// AppendUnverifiable means that the batch at ExpectedEnd has been deleted. This request has
	// stored nothing, but an earlier one may have.
	AppendUnverifiable
	// AppendUndecided means that an open transaction has written the key of a request with PerKey.
	// This request has stored nothing, and must be repeated later.
	AppendUndecided
)

// Layout implements [wire.Message]. The optional fields of a [ProduceRequest] do not apply.
func (m *ProduceIfRequest) Layout(c *wire.Codec) {
	c.Int64(&m.ExpectedEnd)
	m.LayOutTarget(c)
	c.Flag(5, &m.PerKey)
}

// Layout implements [wire.Message].
func (m *ProduceIfResponse) Layout(c *wire.Codec) {
	c.Uint8(&m.Outcome)
	c.Check(m.Outcome <= AppendUndecided, "append outcome")
	c.Int64(&m.End)
	m.ProduceResponse.Layout(c)
}
