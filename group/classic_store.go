package group

import (
	"slices"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/partition"
)

type (
	// classicGroupRecord stores the state of a group in classic mode. A nil header deletes it.
	classicGroupRecord struct{ header *classic.Header }

	// classicMemberRecord stores what only a classic client has. A nil member deletes it.
	classicMemberRecord struct {
		id     string
		member *classic.Member
	}
)

func (classicGroupRecord) record()  {}
func (classicMemberRecord) record() {}

// storeClassicGroup writes the records for all changes of the classic.Group in this step.
func (c *Coordinator) storeClassicGroup() {
	before := len(c.stepOutput.Records)
	members := c.classic.Members()
	present := make(map[string]bool, len(members))
	for _, client := range members {
		present[client.ID] = true
		if m := c.getOrCreateMember(client.ID); m.classic != client {
			c.writeClassicMember(m, client)
		}
	}
	for _, id := range slices.Clone(c.memberIDs) {
		if !present[id] {
			c.writeMemberTombstones(c.members[id])
		}
	}
	if header := c.classic.Header; c.classicHeader == nil || *c.classicHeader != header {
		c.writeRecord(classicGroupRecord{&header})
	}
	if epoch := GroupEpoch(c.classic.Generation); epoch != c.groupEpoch {
		c.writeRecord(EpochRecord{Epoch: epoch, Changed: c.now.UnixMilli()})
		c.writeRecord(TargetEpochRecord{Epoch: epoch})
	}
	c.updateTopicMetadata()
	if len(c.stepOutput.Records) > before {
		c.storeClassicAssignments()
	}
}

// writeClassicMember writes the records of a classic client, except for those of its partitions.
func (c *Coordinator) writeClassicMember(m *member, client *classic.Member) {
	sub := &client.Subscription
	rec := c.mergeMemberRecord(MemberRecord{Member: client.ID}, &HeartbeatRequest{
		Topics: append([]string{}, sub.Topics...), SessionMs: client.SessionMs, RebalanceMs: client.RebalanceMs, Rack: sub.Rack, Client: client.Client,
	})
	if m.classic == nil || !equalMemberRecords(rec, m.record) {
		c.writeRecord(rec)
	}
	c.writeMemberOptions(m, OptionsRecord{Member: client.ID, Instance: client.Instance, Assignor: canonicalAssignorName(sub.Assignor)})
	c.writeRecord(classicMemberRecord{client.ID, client})
}

// storeClassicAssignments records which partitions each client may own. Those are the leader's
// latest assignment, and the partitions that a cooperative client has yet to revoke.
func (c *Coordinator) storeClassicAssignments() {
	epoch := MemberEpoch(c.groupEpoch)
	withEpoch := func(ids []partition.ID) (all []AssignedPartition) {
		for _, id := range ids {
			all = append(all, AssignedPartition{ID: id, Epoch: epoch})
		}
		return all
	}
	targets, assigned := c.resolveClassicAssignments()
	for i, id := range c.memberIDs {
		m := c.members[id]
		next := m.currentAssignment
		next.Member, next.Epoch = id, epoch
		if c.classic.State == classic.Stable {
			held := unionPartitions(partitionIDs(next.Assigned), partitionIDs(next.Pending))
			kept := intersectPartitions(held, sortedPartitionSet(m.classic.Subscription.Owned))
			next.Assigned, next.State = withEpoch(targets[i]), Stable
			if next.Pending = withEpoch(filterPartitions(kept, func(id partition.ID) bool { return !assigned[id] })); len(next.Pending) > 0 {
				next.State = Unrevoked
			}
			if !slices.Equal(targets[i], m.targetAssignment) {
				c.writeRecord(TargetRecord{Member: id, Partitions: targets[i]})
			}
		}
		if !equalCurrentRecords(next, m.currentAssignment) {
			next.Version++
			c.writeRecord(next)
		}
	}
}

// resolveClassicAssignments returns the partitions that the leader has assigned, per member and as
// one set. It omits unknown partitions. One that is assigned twice counts for the first member.
func (c *Coordinator) resolveClassicAssignments() (targets [][]partition.ID, assigned map[partition.ID]bool) {
	if c.classic.State != classic.Stable {
		return nil, nil
	}
	topics := make(map[string]Topic, len(c.topics))
	for _, t := range c.topics {
		topics[t.Name] = t
	}
	assigned = make(map[partition.ID]bool)
	for _, client := range c.classicMembers() {
		var target []partition.ID
		for _, listed := range client.Assignment.Topics {
			t := topics[listed.Topic]
			for _, n := range listed.Partitions {
				if id := t.Partition(int(n)); partitionExists(id, t) && !assigned[id] {
					assigned[id], target = true, append(target, id)
				}
			}
		}
		targets = append(targets, sortedPartitionSet(target))
	}
	return targets, assigned
}

// restoreClassicGroup resumes classic mode from the loaded records. They are outdated if a
// coordinator of an earlier release has changed the group since, which it cannot do without
// raising the group epoch or replacing a static member. The coordinator then assigns.
func (c *Coordinator) restoreClassicGroup() {
	for _, id := range c.memberIDs {
		if m := c.members[id]; m.classic != nil && m.options.Away {
			c.writeRecord(classicMemberRecord{id: id})
		}
	}
	h, members := c.classicHeader, c.classicMembers()
	if h != nil && GroupEpoch(h.Generation) == c.groupEpoch && len(members) == len(c.members) && !c.needsRebalance &&
		(h.State == classic.Empty) == (len(members) == 0) {
		c.classic = classic.Restore(c.now, *h, members)
		return
	}
	c.leaveClassicMode()
	for _, client := range members {
		if !client.Subscription.Translatable {
			c.removeMember(c.members[client.ID])
		}
	}
}
