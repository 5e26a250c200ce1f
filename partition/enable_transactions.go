package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// EnableTransactionsRequest is for 0.9.0 only, whose brokers send it below metadata level 8. It has the
// effect of a request for [MinLevel]. The response is a [ChangeResponse].
type EnableTransactionsRequest struct {
	Seen log.Offset // as in the other admin requests
}

// Encode appends m to a message.
func (m *EnableTransactionsRequest) Encode(w *wire.Writer) { w.Int64(int64(m.Seen)) }

// DecodeEnableTransactionsRequest is the inverse of Encode.
func DecodeEnableTransactionsRequest(b []byte) (EnableTransactionsRequest, error) {
	d := newDecoder(b)
	m := EnableTransactionsRequest{Seen: d.readOffset()}
	return m, d.skipOptionalFields()
}
