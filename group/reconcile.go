package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// reconcileMember moves a member one step towards its target assignment, if possible, and reports
// whether that freed any partitions. It is called only for a member that has confirmed its current
// state or is away, so a member is never more than one epoch behind.
func (c *Coordinator) reconcileMember(m *member) (freed bool) {
	switch current := &m.currentAssignment; {
	case current.State == Stable && current.Epoch == MemberEpoch(c.targetEpoch):
		return false
	case m.incremental && !m.options.Away:
		return c.advanceIncrementally(m)
	case current.State == Unrevoked:
		if m.mayOwnAnyPartition(m.currentAssignment.Pending) {
			return false
		}
		// The revocation is complete, so the member leaves its epoch. A newer target may already
		// require further revocations.
		return c.advanceMemberAssignment(m, min(m.currentAssignment.Epoch+1, MemberEpoch(c.targetEpoch)))
	default:
		return c.advanceMemberAssignment(m, m.currentAssignment.Epoch)
	}
}

// advanceMemberAssignment computes and writes the member's next state, and reports whether that
// freed any partitions. The member gets the provisional epoch if it must revoke partitions before
// it can reach the assignment epoch.
func (c *Coordinator) advanceMemberAssignment(m *member, provisional MemberEpoch) (freed bool) {
	next := CurrentRecord{Member: m.record.Member, Epoch: provisional, Previous: m.currentAssignment.Previous}
	var revoke []AssignedPartition
	inTarget := partitionSearch(m.targetAssignment)
	for _, g := range m.currentAssignment.Assigned {
		if inTarget(g.ID) {
			next.Assigned = append(next.Assigned, g)
		} else {
			revoke = append(revoke, g)
		}
	}
	if len(revoke) > 0 && m.mayOwnAnyPartition(revoke) {
		next.State, next.Pending = Unrevoked, revoke
	} else {
		next.Epoch = MemberEpoch(c.targetEpoch)
		next.State = c.assignUnownedPartitions(m, &next)
	}
	return c.writeMemberAssignment(m, next)
}

// advanceIncrementally is advanceMemberAssignment for a member that reaches the assignment epoch at once, even
// while it is revoking partitions. Those are never in the target of its epoch. So one that it has released
// returns only with a later epoch, which fences its earlier commits.
func (c *Coordinator) advanceIncrementally(m *member) (freed bool) {
	current := &m.currentAssignment
	next := CurrentRecord{Member: m.record.Member, Epoch: MemberEpoch(c.targetEpoch), Previous: current.Previous}
	held := slices.Concat(current.Assigned, current.Pending)
	slices.SortFunc(held, compareAssignedPartitions)
	inTarget := partitionSearch(m.targetAssignment)
	for i, g := range held {
		switch {
		case !m.mayOwnAnyPartition(held[i : i+1]):
		case inTarget(g.ID): // it keeps the partition's epoch, because its commits may be in flight
			next.Assigned = append(next.Assigned, g)
		default:
			next.Pending = append(next.Pending, g)
		}
	}
	next.State = c.assignUnownedPartitions(m, &next)
	if len(next.Pending) > 0 {
		next.State = Unrevoked
	}
	return c.writeMemberAssignment(m, next)
}

// dropReleasedPartitions handles partitions that were returned to an incremental member after it had begun to release
// them. It gets those again with a later epoch. Only partitions of earlier epochs count, because it may not have
// learned of the others yet.
func (c *Coordinator) dropReleasedPartitions(m *member, owned []partition.ID) {
	current := &m.currentAssignment
	isOwned := partitionSearch(sortedPartitionSet(owned))
	isReleased := func(g AssignedPartition) bool { return g.Epoch < current.Epoch && !isOwned(g.ID) }
	if !slices.ContainsFunc(current.Assigned, isReleased) {
		return
	}
	next := *current
	next.Assigned = slices.DeleteFunc(slices.Clone(current.Assigned), isReleased)
	if next.State == Stable {
		next.State = Unreleased
	}
	c.writeMemberAssignment(m, next)
	c.needsRebalance = true
}

// writeMemberAssignment writes the member's next state if that differs from the current one, and
// reports whether it has freed any partitions.
func (c *Coordinator) writeMemberAssignment(m *member, next CurrentRecord) (freed bool) {
	if next.Epoch != m.currentAssignment.Epoch {
		next.Previous = m.currentAssignment.Epoch
	}
	next.Version = m.currentAssignment.Version
	if equalCurrentRecords(next, m.currentAssignment) {
		return false
	}
	held := len(m.currentAssignment.Assigned) + len(m.currentAssignment.Pending)
	kept := len(intersectPartitions(unionPartitions(partitionIDs(m.currentAssignment.Assigned), partitionIDs(m.currentAssignment.Pending)),
		unionPartitions(partitionIDs(next.Assigned), partitionIDs(next.Pending))))
	next.Version++
	c.writeRecord(next)
	m.revokeDeadline = time.Time{}
	if next.State == Unrevoked { // the member restarts its own deadline with each version
		m.revokeDeadline = c.newRevokeDeadline(m)
	}
	m.reportedOwnedPartitions, m.ownedPartitionsUnknown = nil, !m.options.Away // it has not seen this version yet
	return kept < held
}

// assignUnownedPartitions adds to next the member's target partitions that no other member owns,
// and returns the member's resulting state. This may return to the member a partition that it was
// revoking.
func (c *Coordinator) assignUnownedPartitions(m *member, next *CurrentRecord) State {
	state := Stable
	var predecessors map[partition.PartitionID]bool // the search is costly, so it waits for a free partition
	for _, id := range subtractPartitions(m.targetAssignment, partitionIDs(next.Assigned)) {
		owner, owned := c.memberIDByPartition[id]
		if !owned && m.incremental && predecessors == nil {
			predecessors = c.heldOfFormerTopics(m, next)
		}
		if owned && owner != m.record.Member || predecessors[id.Partition] {
			state = Unreleased
			continue
		}
		next.Assigned = append(next.Assigned, AssignedPartition{ID: id, Epoch: next.Epoch})
	}
	slices.SortFunc(next.Assigned, compareAssignedPartitions)
	return state
}

// heldOfFormerTopics returns the numbers of the partitions that members hold in topics which the group no longer
// reads, once m has reached next. Such a topic may have been recreated. Handlers then have to finish the old
// partition before the new one starts, because both have the same name, keys and state.
func (c *Coordinator) heldOfFormerTopics(m *member, next *CurrentRecord) map[partition.PartitionID]bool {
	isRead := make(map[partition.UUID]bool, len(c.topics))
	for _, t := range c.topics {
		isRead[t.ID] = true
	}
	numbers := make(map[partition.PartitionID]bool)
	for id, owner := range c.memberIDByPartition {
		if !isRead[id.Topic] && owner != m.record.Member {
			numbers[id.Partition] = true
		}
	}
	for _, g := range next.Pending {
		if !isRead[g.ID.Topic] {
			numbers[g.ID.Partition] = true
		}
	}
	return numbers
}

func compareAssignedPartitions(a, b AssignedPartition) int { return offsets.CompareID(a.ID, b.ID) }

func equalCurrentRecords(a, b CurrentRecord) bool {
	return a.Version == b.Version && a.Epoch == b.Epoch && a.Previous == b.Previous && a.State == b.State &&
		slices.Equal(a.Assigned, b.Assigned) && slices.Equal(a.Pending, b.Pending)
}

// updatePartitionOwners updates memberIDByPartition when a member's assignment changes from before
// to after. A partition that another member has taken in the meantime keeps that owner.
func (c *Coordinator) updatePartitionOwners(member string, before, after CurrentRecord) {
	for _, all := range [][]AssignedPartition{before.Assigned, before.Pending} {
		for _, g := range all {
			if c.memberIDByPartition[g.ID] == member {
				delete(c.memberIDByPartition, g.ID)
			}
		}
	}
	for _, all := range [][]AssignedPartition{after.Assigned, after.Pending} {
		for _, g := range all {
			c.memberIDByPartition[g.ID] = member
		}
	}
}

// stalePartitionOwners finds partitions with two owners in the loaded records, and returns the
// members to remove. Of two owners, the one that acquired the partition earlier is stale, because
// the other can have acquired it only after it was freed.
func (c *Coordinator) stalePartitionOwners() []string {
	since := map[partition.ID]AssignedPartition{}
	holder := map[partition.ID]string{}
	var out []string
	for _, id := range c.memberIDs {
		cur := c.members[id].currentAssignment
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
