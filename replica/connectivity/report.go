package connectivity

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

const maxReportedBrokers = 1 << 16

// A Report is what one broker knows about its links. A broker that is in no list has not been probed lately,
// or with mixed results. A Report is immutable, and nil is the empty one.
type Report struct {
	Reachable   []partition.BrokerID // by N4, in ascending order
	Unreachable []partition.BrokerID // by N3, in ascending order
	Stalled     []partition.BrokerID // the part of Unreachable to which N9 applies
	NeedsSurvey bool                 // by N1

	MissesMetadata bool // by N7
}

// Reaches reports whether a broker is known to be reachable.
func (r *Report) Reaches(id partition.BrokerID) bool {
	return r != nil && slices.Contains(r.Reachable, id)
}

// cannotReach reports whether a broker is known to be unreachable.
func (r *Report) cannotReach(id partition.BrokerID) bool {
	return r != nil && slices.Contains(r.Unreachable, id)
}

// Layout codes r as part of a message.
func (r *Report) Layout(c *wire.Codec) {
	c.Int32s(&r.Reachable, maxReportedBrokers)
	c.Int32s(&r.Unreachable, maxReportedBrokers)
	c.Int32s(&r.Stalled, maxReportedBrokers)
	c.Bool(&r.NeedsSurvey)
	c.Bool(&r.MissesMetadata)
}
