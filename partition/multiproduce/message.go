package multiproduce

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// The limits of one request (rule M5).
const (
	MaxParts = 256 // an index is encoded in one byte
	MaxBytes = 256 << 10
)

const (
	encodedPartSize      = 16 + 4 + 4 + 1 + 4
	minEncodedResultSize = 1 + 2 + 8 + 4 + 4 + 8 + 8 + 1
	maxDenialBytes       = 64 << 10
)

// A Request appends one batch to each of several partitions. Frame.Data has one batch per part.
type Request struct {
	// Parts carries only the fields ID, Epoch, Acks and TimeoutMs.
	Parts []partition.ProduceRequest
}

// Layout implements [wire.Message].
func (m *Request) Layout(c *wire.Codec) {
	for part := range c.List(&m.Parts, MaxParts, encodedPartSize) {
		part.LayOutTarget(c)
	}
}

// A Ticket identifies the pending parts of a request. It is random, so that knowing it proves the
// permission to learn their results.
type Ticket [16]byte

// An AwaitRequest waits for pending parts (rule M3).
type AwaitRequest struct {
	Ticket Ticket
	Parts  []int // indexes into Request.Parts
}

// Layout implements [wire.Message].
func (m *AwaitRequest) Layout(c *wire.Codec) {
	c.ID(&m.Ticket)
	for part := range c.List(&m.Parts, MaxParts, 1) {
		c.Uint8(part)
	}
}

// A Response holds the results that have become ready since the previous response.
type Response struct {
	Results []Result
	Ticket  Ticket // zero if the leader has no pending parts of the request
}

// A Result is the outcome of one part.
type Result struct {
	Part int // index into Request.Parts
	partition.ProduceResponse
	Denial string // names the missing ACL; may be empty
}

// Layout implements [wire.Message].
func (m *Response) Layout(c *wire.Codec) {
	c.ID(&m.Ticket)
	for r := range c.List(&m.Results, MaxParts, minEncodedResultSize) {
		c.Uint8(&r.Part)
		c.Int16(&r.Code)
		c.Int64(&r.First)
		c.Int32(&r.Epoch)
		c.Int32(&r.Leader)
		c.Int64(&r.Start)
		c.Int64(&r.AppendTime)
		c.Text(&r.Denial, maxDenialBytes)
	}
	for r := range c.Column(1, m.Results, func(r *Result) bool { return r.Reason != "" }) {
		c.String(&r.Reason, partition.MaxReasonBytes)
	}
}
