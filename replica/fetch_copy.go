package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file keeps copies and in-sync partitions apart; see rule 8 of [FetchScheduler].

// copyTimeout is how long after its last request a copy still has the full loop to itself. It
// bridges the gaps that a rate limit causes.
const copyTimeout = 500 * time.Millisecond

// A backlogTracker follows the leader's log end through the full responses for a replica that is out
// of sync. The zero value has seen none.
type backlogTracker struct {
	known     bool
	firstEnd  log.Offset // in the first response; producers wait for a replica that has reached it
	leaderEnd log.Offset // in the last response
	// backlogEnd is the log end in the response before that. Newer records are no backlog, or a
	// replica that has caught up would become a copy again by missing a single response, although
	// producers already wait for it.
	backlogEnd log.Offset
}

func (b *backlogTracker) record(a *FetchAnswer, inSync bool) {
	switch {
	case inSync, a.Code != partition.OK:
		*b = backlogTracker{}
	case b.known:
		b.backlogEnd = b.leaderEnd
		b.leaderEnd = a.End
	default:
		*b = backlogTracker{known: true, firstEnd: a.End, leaderEnd: a.End, backlogEnd: a.End}
	}
}

// isCopy reports whether the replica is out of sync and has a backlog.
func (a *FetchRoundPartition[C]) isCopy() bool {
	return !a.Cools && a.scheduledReplica.backlog.backlogEnd > a.Part.Fetch
}

// hasUnknownBacklog reports whether the replica is out of sync, and has yet to learn by how much.
func (a *FetchRoundPartition[C]) hasUnknownBacklog() bool {
	return !a.Cools && !a.scheduledReplica.backlog.known
}

func (a *FetchRoundPartition[C]) mayBeCopy() bool { return a.isCopy() || a.hasUnknownBacklog() }

// recordsUntilAwaited returns how many records the replica must copy before producers wait for it. That
// is negative once they do, and zero while it is unknown.
func (a *FetchRoundPartition[C]) recordsUntilAwaited() log.Offset {
	if a.hasUnknownBacklog() {
		return 0
	}
	return a.scheduledReplica.backlog.firstEnd - a.Part.Fetch
}

// listCopiesLast moves the copies of a full fetch behind the other partitions, because the leader
// fills a response in order. The copy that is closest to its end comes first, so that neither it nor
// its producers wait for a large one. listCopiesLast reports whether there may be any copies.
func (s *FetchScheduler[C]) listCopiesLast(r *FetchRound[C]) bool {
	var copies []FetchRoundPartition[C]
	for i := range r.Asks {
		a := &r.Asks[i]
		if a.hasUnknownBacklog() {
			// The leader still compares the replica with the log end at which it left the ISR. It
			// would take it for caught up, and make producers wait for the whole backlog.
			a.Part.Throttled = true
		}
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
	slices.SortStableFunc(copies, func(a, b FetchRoundPartition[C]) int {
		return cmp.Compare(a.recordsUntilAwaited(), b.recordsUntilAwaited())
	})
	r.Asks = append(r.Asks, copies...)
	return true
}

// wakeFullLoop makes the full loop pick up a new partition. It lets a fetch that may include a copy
// finish, because the leader hardly delays that. An interruption would discard the response in transit, so
// partitions that join more often than the link carries one batch would stall the copy.
func (s *FetchScheduler[C]) wakeFullLoop(actions *FetchActions) {
	if s.copyInFlight {
		s.loops[Full].interrupted = true // skips the backoff
		return
	}
	s.loops.wake(actions, Full)
}
