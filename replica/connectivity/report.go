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

// Encode appends r, which must not be nil, to w.
func (r *Report) Encode(w *wire.Writer) {
	for _, list := range [][]partition.BrokerID{r.Reachable, r.Unreachable, r.Stalled} {
		w.Count(len(list))
		for _, id := range list {
			w.Int32(int32(id))
		}
	}
	w.Bool(r.NeedsSurvey)
	w.Bool(r.MissesMetadata)
}

// DecodeReport is the inverse of [Report.Encode].
func DecodeReport(r *wire.Reader) *Report {
	readID := func() partition.BrokerID { return partition.BrokerID(r.Int32()) }
	return &Report{
		Reachable:      wire.List(r, maxReportedBrokers, 4, readID),
		Unreachable:    wire.List(r, maxReportedBrokers, 4, readID),
		Stalled:        wire.List(r, maxReportedBrokers, 4, readID),
		NeedsSurvey:    r.Bool(),
		MissesMetadata: r.Bool(),
	}
}
