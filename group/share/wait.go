package share

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	minHolderWait = 2 * time.Millisecond
	passingWait   = 10 * time.Millisecond
)

// MaxWait returns how long a fetch may wait for records. That is less than it asks for if the wait would hold up work:
//
//   - A client that fetches ahead sends no acknowledgement until that fetch returns. If a partition is running out of
//     locks, all of its workers would wait for each other.
//   - With a strict limit, Java's client asks one listener at a time. It would wait at each idle one while records wait
//     at another.
//
// A member that has leases in the partition may be busy with them, so it waits for as long as it has had them.
func (g *Group) MaxWait(now time.Time, r *FetchRequest) time.Duration {
	wait := time.Duration(r.MaxWaitMs) * time.Millisecond
	if wait <= minHolderWait {
		return wait
	}
	requested := make(map[partition.ID]bool, len(r.Partitions))
	for _, in := range r.Partitions {
		requested[in.ID] = true
		if p := g.partitions[in.ID]; p != nil && (p.full || 2*len(p.records) >= g.config.MaxLocks) {
			if age, holds := g.leaseAge(now, p, r.Member); holds {
				wait = min(wait, max(age, minHolderWait))
			}
		}
	}
	if m := g.members[r.Member]; m != nil && r.Strict {
		for id, p := range g.partitions {
			if p.backlog && !p.full && !requested[id] && m.isAssigned(id) {
				age, _ := g.leaseAge(now, p, r.Member)
				wait = min(wait, max(age, passingWait))
			}
		}
	}
	return wait
}

// leaseAge returns the age of the lease on a member's last record in a partition.
func (g *Group) leaseAge(now time.Time, p *sharePartition, member string) (age time.Duration, holds bool) {
	for _, r := range slices.Backward(p.records) {
		if r.lease != nil && r.lease.Member == member {
			return now.Sub(r.lease.deadline) + g.config.LockDuration, true
		}
	}
	return 0, false
}
