package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// reconcile moves a member one step towards its target assignment, if possible, and reports whether
// that freed any partitions. It is called only for a member that has confirmed its current state or
// is away, so a member is never more than one epoch behind.
func (c *Coordinator) reconcile(m *member) (freed bool) {
	switch m.current.State {
	case Stable:
		if m.current.Epoch == MemberEpoch(c.targetEpoch) {
			return false
		}
		return c.advanceMember(m, m.current.Epoch)
	case Unrevoked:
		if m.mayOwnAny(m.current.Pending) {
			return false
		}
		// The revocation is complete, so the member leaves its epoch. A newer target may already
		// require further revocations.
		return c.advanceMember(m, min(m.current.Epoch+1, MemberEpoch(c.targetEpoch)))
	default:
		return c.advanceMember(m, m.current.Epoch)
	}
}

// advanceMember computes and writes the member's next state, and reports whether that freed any
// partitions. The member gets the provisional epoch if it must revoke partitions before it can
// reach the assignment epoch.
func (c *Coordinator) advanceMember(m *member, provisional MemberEpoch) (freed bool) {
	next := CurrentRecord{Member: m.record.Member, Epoch: provisional, Previous: m.current.Previous}
	var revoke []AssignedPartition
	for _, g := range m.current.Assigned {
		if contains(m.target, g.ID) {
			next.Assigned = append(next.Assigned, g)
		} else {
			revoke = append(revoke, g)
		}
	}
	if len(revoke) > 0 && m.mayOwnAny(revoke) {
		next.State, next.Pending = Unrevoked, revoke
		m.revokeDeadline = c.newRevokeDeadline(m)
	} else {
		next.Epoch = MemberEpoch(c.targetEpoch)
		next.State = c.grantFreePartitions(m, &next)
		m.revokeDeadline = time.Time{}
	}
	if next.Epoch != m.current.Epoch {
		next.Previous = m.current.Epoch
	}
	next.Version = m.current.Version
	if equalCurrent(next, m.current) {
		return false
	}
	held := len(m.current.Assigned) + len(m.current.Pending)
	kept := len(intersect(union(partitionIDs(m.current.Assigned), partitionIDs(m.current.Pending)), union(partitionIDs(next.Assigned), partitionIDs(next.Pending))))
	next.Version++
	c.writeRecord(next)
	m.reportedOwned, m.ownedUnknown = nil, !m.options.Away // it has not seen this version yet
	return kept < held
}

// grantFreePartitions adds to next the member's target partitions that no other member owns, and
// returns the member's resulting state. This may return to the member a partition that it was
// revoking.
func (c *Coordinator) grantFreePartitions(m *member, next *CurrentRecord) State {
	state := Stable
	for _, id := range minus(m.target, partitionIDs(next.Assigned)) {
		if owner, owned := c.owners[id]; owned && owner != m.record.Member {
			state = Unreleased
			continue
		}
		next.Assigned = append(next.Assigned, AssignedPartition{ID: id, Epoch: next.Epoch})
	}
	slices.SortFunc(next.Assigned, compareAssignedPartitions)
	return state
}

func compareAssignedPartitions(a, b AssignedPartition) int { return offsets.CompareID(a.ID, b.ID) }

func equalCurrent(a, b CurrentRecord) bool {
	return a.Version == b.Version && a.Epoch == b.Epoch && a.Previous == b.Previous && a.State == b.State &&
		slices.Equal(a.Assigned, b.Assigned) && slices.Equal(a.Pending, b.Pending)
}

// updateOwners updates the owners map when a member's assignment changes from before to after. A
// partition that another member has taken in the meantime keeps that owner.
func (c *Coordinator) updateOwners(member string, before, after CurrentRecord) {
	for _, all := range [][]AssignedPartition{before.Assigned, before.Pending} {
		for _, g := range all {
			if c.owners[g.ID] == member {
				delete(c.owners, g.ID)
			}
		}
	}
	for _, all := range [][]AssignedPartition{after.Assigned, after.Pending} {
		for _, g := range all {
			c.owners[g.ID] = member
		}
	}
}

// staleOwners finds partitions with two owners in the loaded records, and returns the members to
// remove. Of two owners, the one that acquired the partition earlier is stale, because the other
// can have acquired it only after it was freed.
func (c *Coordinator) staleOwners() []string {
	since := map[partition.ID]AssignedPartition{}
	holder := map[partition.ID]string{}
	var out []string
	for _, id := range c.memberIDs {
		cur := c.members[id].current
		for _, g := range slices.Concat(cur.Assigned, cur.Pending) {
			other, taken := holder[g.ID]
			switch {
			case !taken || since[g.ID].Epoch < g.Epoch:
				if taken {
					out = append(out, other)
				}
				holder[g.ID], since[g.ID] = id, g
			default:
				out = append(out, id)
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
