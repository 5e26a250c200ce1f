package partition

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// CountHeldRequest asks a partition's leader how many records that a handler still needs some limits would delete.
type CountHeldRequest struct {
	ID     ID
	Limits Limits
}

// CountHeldResponse is the response to a [CountHeldRequest].
type CountHeldResponse struct {
	Code    Code
	Problem string // why the leader cannot tell, although Code is OK; empty if it can
	Records int64  // an upper bound, which includes tombstones
	Group   string // the one that is furthest behind; empty if the client may not describe it
}

// Encode appends m to a message.
func (m *CountHeldRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.Int64(int64(m.Limits.Retention))
	w.Int64(m.Limits.RetentionBytes)
	w.Int64(int64(m.Limits.TombstoneRetention))
}

// DecodeCountHeldRequest is the inverse of Encode.
func DecodeCountHeldRequest(b []byte) (CountHeldRequest, error) {
	d := newDecoder(b)
	m := CountHeldRequest{ID: DecodeID(&d.Reader)}
	m.Limits = Limits{Retention: time.Duration(d.Int64()), RetentionBytes: d.Int64(), TombstoneRetention: time.Duration(d.Int64())}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message. It truncates a long Problem.
func (m *CountHeldResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Problem[:min(len(m.Problem), maxTextLength)])
	w.Int64(m.Records)
	w.String(m.Group)
}

// DecodeCountHeldResponse is the inverse of Encode.
func DecodeCountHeldResponse(b []byte) (CountHeldResponse, error) {
	d := newDecoder(b)
	m := CountHeldResponse{Code: d.readErrorCode(), Problem: d.String(maxTextLength), Records: d.Int64(), Group: d.String(len(b))}
	return m, d.skipOptionalFields()
}
