package partition

import (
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

// Layout implements [wire.Message].
func (m *CountHeldRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int64(&m.Limits.Retention)
	c.Int64(&m.Limits.RetentionBytes)
	c.Int64(&m.Limits.TombstoneRetention)
}

// Layout implements [wire.Message].
func (m *CountHeldResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Problem, maxTextLength)
	c.Int64(&m.Records)
	c.String(&m.Group, wire.NoLimit)
}
