package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file keeps copies and in-sync partitions apart; see rule 8 of [FetchScheduler].

// copyTimeout is how long after its last request a copy still has the full loop to itself. It
// bridges the gaps that a rate limit causes.
const copyTimeout = 500 * time.Millisecond

// A backlogTracker follows the leader's log end through the full responses for one replica. The zero
// value has seen none.
type backlogTracker struct {
	known     bool
	leaderEnd log.Offset // in the last response
	// backlogEnd is the log end in the response before that. Newer records are no backlog, or a
	// replica that has caught up would become a copy again by missing a single response, although
	// producers already wait for it.
	backlogEnd log.Offset
}

func (b *backlogTracker) record(a *FetchAnswer) {
	switch {
	case a.Code != partition.OK:
		*b = backlogTracker{}
	case b.known:
		b.backlogEnd = b.leaderEnd
		b.leaderEnd = a.End
	default:
		*b = backlogTracker{known: true, leaderEnd: a.End, backlogEnd: a.End}
	}
}

// isCopy reports whether the replica is out of sync and has a backlog.
func (a *FetchRoundPartition[C]) isCopy() bool {
	return !a.Cools && a.scheduledReplica.backlog.backlogEnd > a.Part.Fetch
}

// mayBeCopy is like isCopy, but is also true if the leader has not reported its log end yet.
func (a *FetchRoundPartition[C]) mayBeCopy() bool {
	return a.isCopy() || (!a.Cools && !a.scheduledReplica.backlog.known)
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
