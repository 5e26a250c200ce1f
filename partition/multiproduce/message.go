package multiproduce

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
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

// Encode appends m to w.
func (m *Request) Encode(w *wire.Writer) {
	w.Grow(2 + encodedPartSize*len(m.Parts))
	w.Count(len(m.Parts))
	for i := range m.Parts {
		part := &m.Parts[i]
		part.ID.Encode(w)
		w.Int32(int32(part.Epoch))
		w.Uint8(uint8(part.Acks))
		w.Int32(part.TimeoutMs)
	}
}

// DecodeRequest is the inverse of Encode.
func DecodeRequest(head []byte) (Request, error) {
	r := wire.NewReader(head)
	parts := wire.List(r, MaxParts, encodedPartSize, func() partition.ProduceRequest {
		return partition.ProduceRequest{
			ID:        partition.DecodeID(r),
			Epoch:     log.Epoch(r.Int32()),
			Acks:      partition.Acks(r.Uint8()),
			TimeoutMs: r.Int32(),
		}
	})
	if err := r.Rest(nil); err != nil {
		return Request{}, err
	}
	for _, part := range parts {
		if part.Acks < partition.AcksAll || part.Acks > partition.AcksNone {
			return Request{}, fmt.Errorf("%w: %v", wire.ErrMalformed, part.Acks)
		}
	}
	return Request{Parts: parts}, nil
}

// A Ticket identifies the pending parts of a request. It is random, so that knowing it proves the
// permission to learn their results.
type Ticket [16]byte

// An AwaitRequest waits for pending parts (rule M3).
type AwaitRequest struct {
	Ticket Ticket
	Parts  []int // indexes into Request.Parts
}

// Encode appends m to w.
func (m *AwaitRequest) Encode(w *wire.Writer) {
	w.ID(m.Ticket)
	w.Count(len(m.Parts))
	for _, part := range m.Parts {
		w.Uint8(uint8(part))
	}
}

// DecodeAwaitRequest is the inverse of Encode.
func DecodeAwaitRequest(head []byte) (AwaitRequest, error) {
	r := wire.NewReader(head)
	m := AwaitRequest{Ticket: r.ID()}
	m.Parts = wire.List(r, MaxParts, 1, func() int { return int(r.Uint8()) })
	return m, r.Rest(nil)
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

// Encode appends m to w.
func (m *Response) Encode(w *wire.Writer) {
	w.Grow(len(m.Ticket) + 2 + minEncodedResultSize*len(m.Results))
	w.ID(m.Ticket)
	w.Count(len(m.Results))
	for i := range m.Results {
		result := &m.Results[i]
		w.Uint8(uint8(result.Part))
		w.Int16(int16(result.Code))
		w.Int64(int64(result.First))
		w.Int32(int32(result.Epoch))
		w.Int32(int32(result.Leader))
		w.Int64(int64(result.Start))
		w.Int64(result.AppendTime)
		w.String(result.Denial[:min(len(result.Denial), maxDenialBytes)])
	}
	if slices.ContainsFunc(m.Results, func(r Result) bool { return r.Reason != "" }) {
		w.Field(1, func(w *wire.Writer) {
			for i := range m.Results {
				w.String(m.Results[i].Reason)
			}
		})
	}
}

// DecodeResponse is the inverse of Encode.
func DecodeResponse(head []byte) (Response, error) {
	r := wire.NewReader(head)
	m := Response{Ticket: r.ID()}
	m.Results = wire.List(r, MaxParts, minEncodedResultSize, func() Result {
		return Result{
			Part: int(r.Uint8()),
			ProduceResponse: partition.ProduceResponse{
				Code:       partition.Code(r.Int16()),
				First:      log.Offset(r.Int64()),
				Epoch:      log.Epoch(r.Int32()),
				Leader:     partition.BrokerID(r.Int32()),
				Start:      log.Offset(r.Int64()),
				AppendTime: r.Int64(),
			},
			Denial: r.String(maxDenialBytes),
		}
	})
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			for i := range m.Results {
				m.Results[i].Reason = r.String(partition.MaxReasonBytes)
			}
		}
	})
	return m, err
}
