// Package keylookup (engine internals) has the messages with which a client reads the latest committed records of some keys from the
// leader of a compacted partition. Package replica/internal/keyindex has the index that serves them.
package keylookup

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// MaxKeys limits the keys of a request.
	MaxKeys = 1024

	// HighWatermark, as the MinOffset of a request, stands for the leader's high watermark when the request arrives.
	HighWatermark log.Offset = -1

	maxHeaders = 1 << 24 // earlier releases had no limit for a record
)

// A Request asks a leader for the latest committed records of some keys.
type Request struct {
	ID partition.ID
	// MinOffset is the offset below which the response must reflect all records. The leader waits until it is stable.
	MinOffset log.Offset
	CountKeys bool
	Keys      [][]byte

	// SkipUndecided lets the leader ignore the transactions without a verdict below MinOffset (rule T19 of package
	// txn). An earlier release waits for them.
	SkipUndecided bool
}

// Layout implements [wire.Message]. Decoded keys alias the message.
func (m *Request) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int64(&m.MinOffset)
	c.Bool(&m.CountKeys)
	for key := range c.List(&m.Keys, MaxKeys, 1) {
		c.Blob(key, wire.NoLimit)
	}
	c.Flag(1, &m.SkipUndecided)
}

// A Response answers a [Request].
type Response struct {
	// Code is OutOfRange if MinOffset is beyond the end of the log, and NotAvailable while MinOffset is not stable or
	// the index is incomplete. It is DiskFull if the keys have changed while they were counted without space for it.
	Code     partition.Code
	LiveKeys int64 // the number of keys with a value, if the request has CountKeys

	// Records has an element for each key of the request, without the key. Its Offset is -1 if the key has no record.
	// It is nil if the record did not fit into the response, and must be requested again.
	Records []*log.Record
}

// Layout implements [wire.Message]. Decoded records alias the message.
func (m *Response) Layout(c *wire.Codec) {
	size := 0
	for _, rec := range m.Records {
		if rec != nil {
			size += log.RecordSize(nil, rec.Value, rec.Headers)
		}
	}
	c.Grow(size)
	c.Int16(&m.Code)
	c.Int64(&m.LiveKeys)
	for rec := range c.List(&m.Records, MaxKeys, 1) {
		if c.HasValue(rec) {
			LayOutRecord(*rec, c)
		}
	}
}

// LayOutRecord codes a record without its key.
func LayOutRecord(rec *log.Record, c *wire.Codec) {
	c.Int64(&rec.Offset)
	if rec.Offset < 0 {
		return
	}
	c.Int64(&rec.Timestamp)
	c.Blob(&rec.Value, wire.NoLimit)
	for h := range c.List(&rec.Headers, maxHeaders, 2) {
		c.String(&h.Key, wire.NoLimit)
		c.Blob(&h.Value, wire.NoLimit)
	}
}
