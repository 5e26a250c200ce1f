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

// Encode appends m to w.
func (m *Request) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Blob(m.Key)
	w.Int64(int64(m.From))
	w.Int64(int64(m.Until))
}

// DecodeRequest is the inverse of [Request.Encode]. The key aliases head.
func DecodeRequest(head []byte) (Request, error) {
	r := wire.NewReader(head)
	m := Request{ID: partition.DecodeID(r), Key: r.Blob(math.MaxInt32), From: log.Offset(r.Int64()), Until: log.Offset(r.Int64())}
	return m, r.Rest(nil)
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

// Encode appends m to w.
func (m *Response) Encode(w *wire.Writer) {
	size := 0
	for i := range m.Records {
		size += log.RecordSize(nil, m.Records[i].Value, m.Records[i].Headers)
	}
	w.Grow(size)
	w.Int16(int16(m.Code))
	w.Int64(int64(m.Next))
	w.Int64(int64(m.Until))
	w.Count(len(m.Records))
	for i := range m.Records {
		w.Int32(int32(m.Records[i].Epoch))
		keylookup.EncodeRecord(w, &m.Records[i].Record)
	}
}

// DecodeResponse is the inverse of [Response.Encode]. The records alias head.
func DecodeResponse(head []byte) (Response, error) {
	r := wire.NewReader(head)
	m := Response{Code: partition.Code(r.Int16()), Next: log.Offset(r.Int64()), Until: log.Offset(r.Int64())}
	m.Records = wire.List(r, MaxRecords, 1, func() Record {
		return Record{Epoch: log.Epoch(r.Int32()), Record: *keylookup.DecodeRecord(r)}
	})
	return m, r.Rest(nil)
}
