// Package keylookup (engine internals) has the messages with which a client reads the latest committed records of some keys from the
// leader of a compacted partition. Package replica/internal/keyindex has the index that serves them.
package keylookup

import (
	"math"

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

	skipUndecidedField = 1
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

// Encode appends m to w.
func (m *Request) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Int64(int64(m.MinOffset))
	w.Bool(m.CountKeys)
	w.Count(len(m.Keys))
	for _, key := range m.Keys {
		w.Blob(key)
	}
	if m.SkipUndecided {
		w.Field(skipUndecidedField, func(w *wire.Writer) { w.Bool(true) })
	}
}

// DecodeRequest is the inverse of [Request.Encode]. The keys alias head.
func DecodeRequest(head []byte) (Request, error) {
	r := wire.NewReader(head)
	m := Request{ID: partition.DecodeID(r), MinOffset: log.Offset(r.Int64()), CountKeys: r.Bool()}
	m.Keys = wire.List(r, MaxKeys, 1, func() []byte { return r.Blob(math.MaxInt32) })
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == skipUndecidedField {
			m.SkipUndecided = r.Bool()
		}
	})
	return m, err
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

// Encode appends m to w.
func (m *Response) Encode(w *wire.Writer) {
	size := 0
	for _, rec := range m.Records {
		if rec != nil {
			size += log.RecordSize(nil, rec.Value, rec.Headers)
		}
	}
	w.Grow(size)
	w.Int16(int16(m.Code))
	w.Int64(m.LiveKeys)
	w.Count(len(m.Records))
	for _, rec := range m.Records {
		if w.Bool(rec != nil); rec != nil {
			EncodeRecord(w, rec)
		}
	}
}

// DecodeResponse is the inverse of [Response.Encode]. The records alias head.
func DecodeResponse(head []byte) (Response, error) {
	r := wire.NewReader(head)
	m := Response{Code: partition.Code(r.Int16()), LiveKeys: r.Int64()}
	m.Records = wire.List(r, MaxKeys, 1, func() *log.Record {
		if !r.Bool() {
			return nil
		}
		return DecodeRecord(r)
	})
	return m, r.Rest(nil)
}

// EncodeRecord appends a record without its key.
func EncodeRecord(w *wire.Writer, rec *log.Record) {
	if w.Int64(int64(rec.Offset)); rec.Offset < 0 {
		return
	}
	w.Int64(rec.Timestamp)
	w.Blob(rec.Value)
	w.Count(len(rec.Headers))
	for _, h := range rec.Headers {
		w.String(h.Key)
		w.Blob(h.Value)
	}
}

// DecodeRecord is the inverse of [EncodeRecord]. The record aliases the message.
func DecodeRecord(r *wire.Reader) *log.Record {
	rec := &log.Record{Offset: log.Offset(r.Int64())}
	if rec.Offset < 0 {
		return rec
	}
	rec.Timestamp = r.Int64()
	rec.Value = r.Blob(math.MaxInt32)
	rec.Headers = wire.List(r, maxHeaders, 2, func() log.Header {
		return log.Header{Key: r.String(math.MaxInt32), Value: r.Blob(math.MaxInt32)}
	})
	return rec
}
