package keyhistory

import (
	"math"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keylookup"
)

const (
	// MaxRecords limits the records of a response.
	MaxRecords = 8192

	// NoLimit is the Until of the first request for a history.
	NoLimit log.Offset = math.MaxInt64
)

// A Request asks a leader for the next committed records of a key.
type Request struct {
	ID  partition.ID
	Key []byte
	// From and Until are the half-open range of offsets. The leader lowers Until to its high watermark.
	From, Until log.Offset
}

// Layout implements [wire.Message]. A decoded key aliases the message.
func (m *Request) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Blob(&m.Key, wire.NoLimit)
	c.Int64(&m.From)
	c.Int64(&m.Until)
}

// A Record is a record of a history, without the key.
type Record struct {
	log.Record
	Epoch log.Epoch
}

// A Response answers a [Request].
type Response struct {
	// Code is NotAvailable while the next record waits for its transaction, or the index is incomplete. It is
	// OutOfRange if the first request begins inside the gap that a restore has left.
	Code    partition.Code
	Records []Record
	// Next and Until are the range for the next request. The history is complete if it is empty.
	Next, Until log.Offset
}

// Layout implements [wire.Message]. Decoded records alias the message.
func (m *Response) Layout(c *wire.Codec) {
	size := 0
	for i := range m.Records {
		size += log.RecordSize(nil, m.Records[i].Value, m.Records[i].Headers)
	}
	c.Grow(size)
	c.Int16(&m.Code)
	c.Int64(&m.Next)
	c.Int64(&m.Until)
	for rec := range c.List(&m.Records, MaxRecords, 1) {
		c.Int32(&rec.Epoch)
		keylookup.LayOutRecord(&rec.Record, c)
	}
}
