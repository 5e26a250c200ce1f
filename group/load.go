package group

import (
	"slices"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// storedProxyInstanceID names the member that stood for all clients of a classic group in the data of 0.2.0. It has
// no process, and would keep those clients from assigning.
const storedProxyInstanceID = "kafka-clients"

// Load applies one stored record, and must be called before the Loaded input. The log may have been
// compacted, so each record simply replaces the previous one with the same key, and nothing is
// inferred from their order until all are loaded (KAFKA-19862).
func (c *Coordinator) Load(rec Record) { c.applyRecord(rec) }

// finishLoading resolves inconsistencies in the loaded records, and restarts every member's
// timeouts.
func (c *Coordinator) finishLoading() {
	for _, id := range slices.Clone(c.memberIDs) {
		if m := c.members[id]; m.record.Member == "" {
			// The member was removed, but some of its other records remain.
			c.writeRecord(CurrentRecord{Gone: true, Member: id})
			c.writeRecord(TargetRecord{Gone: true, Member: id})
			c.writeMemberOptions(m, OptionsRecord{Member: id})
			if m.classic != nil {
				c.writeRecord(classicMemberRecord{id: id})
				c.needsRebalance = true
			}
			c.deleteMemberState(id)
		}
	}
	c.restoreSubscriptionSpec()
	if m := c.memberByInstanceID(storedProxyInstanceID); m != nil && m.classic == nil && classic.IsProxyID(m.record.Member) {
		c.removeMember(m)
	}
	for _, id := range c.stalePartitionOwners() {
		c.removeMember(c.members[id])
	}
	clear(c.memberIDByPartition)
	for _, id := range c.memberIDs {
		m := c.members[id]
		c.updatePartitionOwners(id, CurrentRecord{}, m.currentAssignment)
		m.heartbeatSequence = m.record.Joined
		m.ownedPartitionsUnknown = !m.options.Away
		m.sessionDeadline = c.now.Add(c.sessionTimeout(m))
		if m.currentAssignment.State == Unrevoked {
			m.revokeDeadline = c.newRevokeDeadline(m)
		}
	}
	if c.targetEpoch != c.groupEpoch {
		c.needsRebalance = true
	}
	c.restoreClassicGroup()
	c.loadSharePositions()
	c.resumeTransactions()
	c.expireCommits() // before a joining member can keep expired commits alive
}

// applyRecord updates the state from one record. The latest record for each key wins.
func (c *Coordinator) applyRecord(rec Record) {
	switch rec := rec.(type) {
	case EpochRecord:
		c.groupEpoch, c.epochChangedMs = rec.Epoch, rec.Changed
	case GroupRecord:
		c.groupRecord = &rec
		if rec.Gone {
			c.groupRecord = nil
		}
	case subscriptionSpecRecord:
		c.spec.stored = rec
	case TopicsRecord:
		c.topics = rec.Topics
	case TargetEpochRecord:
		c.targetEpoch = rec.Epoch
	case MemberRecord:
		if rec.Gone {
			c.deleteMemberState(rec.Member)
			return
		}
		c.getOrCreateMember(rec.Member).record = rec
		c.summary = nil
	case OptionsRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			c.getOrCreateMember(rec.Member).options = rec
			c.getOrCreateMember(rec.Member).options.Gone = false
		}
	case TargetRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			c.getOrCreateMember(rec.Member).targetAssignment = rec.Partitions
		}
	case CurrentRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			m = c.getOrCreateMember(rec.Member)
			c.updatePartitionOwners(rec.Member, m.currentAssignment, rec)
			m.currentAssignment = rec
			m.currentAssignment.Gone = false
		}
	case classicGroupRecord:
		c.classicHeader = rec.header
	case classicMemberRecord:
		if c.members[rec.id] != nil || rec.member != nil {
			c.getOrCreateMember(rec.id).classic = rec.member
			c.summary = nil
		}
	case shareGroupRecord:
		c.shareGroup().LoadHeader(rec.header)
	case shareMemberRecord:
		c.shareGroup().LoadMember(rec.id, rec.member)
	case transactionRecord:
		c.applyTransactionRecord(rec)
	case CommitRecord:
		c.usage.offsets -= c.storedCommitWeight(rec.Partition)
		c.commits.Apply(c.commitKey(rec.Partition), rec.Commit)
		c.usage.offsets += c.storedCommitWeight(rec.Partition)
	}
}

// getOrCreateMember returns the member with the given ID, and creates it if necessary.
func (c *Coordinator) getOrCreateMember(id string) *member {
	m := c.members[id]
	if m == nil {
		m = &member{}
		c.members[id] = m
		c.summary = nil
		at, _ := slices.BinarySearch(c.memberIDs, id)
		c.memberIDs = slices.Insert(c.memberIDs, at, id)
	}
	return m
}

// deleteMemberState removes a member from the in-memory state and frees its partitions.
func (c *Coordinator) deleteMemberState(id string) {
	m := c.members[id]
	if m == nil {
		return
	}
	c.updatePartitionOwners(id, m.currentAssignment, CurrentRecord{})
	delete(c.members, id)
	c.summary = nil
	at, _ := slices.BinarySearch(c.memberIDs, id)
	c.memberIDs = slices.Delete(c.memberIDs, at, at+1)
}

func (c *Coordinator) commitKey(id partition.ID) offsets.Key {
	return offsets.Key{Group: c.group, Partition: id}
}
