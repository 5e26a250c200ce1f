package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// This file keeps copies and in-sync partitions apart; see rule 8 of [FetchScheduler].

// copyTimeout is how long after its last request a copy still has the full loop to itself. It
// bridges the gaps that a rate limit causes.
const copyTimeout = 500 * time.Millisecond

// recordLeaderEnd stores the leader's log end from a response, if the replica can fetch up to it.
func (m *ScheduledReplica[C]) recordLeaderEnd(a *FetchAnswer) {
	switch a.Code {
	case partition.OK, partition.OutOfRange, partition.SnapshotRequired:
		m.leaderEnd = a.End
	default:
		m.leaderEnd = 0
	}
}

// isCopy reports whether the replica is out of sync, and lacks records that the leader had at the
// time of its last response.
func (a *FetchRoundPartition[C]) isCopy() bool {
	return !a.Cools && a.scheduledReplica.leaderEnd > a.Part.Fetch
}

// mayBeCopy is like isCopy, but is also true if the leader has not reported its log end yet.
func (a *FetchRoundPartition[C]) mayBeCopy() bool {
	return a.isCopy() || (!a.Cools && a.scheduledReplica.leaderEnd == unknownOffset)
}

// listCopiesLast moves the copies of a full fetch behind the other partitions, because the leader
// fills a response in order. It reports whether there may be any.
func (s *FetchScheduler[C]) listCopiesLast(r *FetchRound[C]) bool {
	var copies []FetchRoundPartition[C]
	for i := range r.Asks {
		a := &r.Asks[i]
		if a.mayBeCopy() {
			copies = append(copies, *a)
		}
		if a.isCopy() {
			s.lastCopyAt = r.startedAt
		}
	}
	s.copying = r.startedAt.Sub(s.lastCopyAt) < copyTimeout
	if len(copies) == 0 {
		return false
	}
	r.Asks = slices.DeleteFunc(r.Asks, func(a FetchRoundPartition[C]) bool { return a.mayBeCopy() })
	r.Asks = append(r.Asks, copies...)
	return true
}
