package group

import (
	"slices"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Load applies one stored record, and must be called before the Loaded input. The log may have been
// compacted, so each record simply replaces the previous one with the same key, and nothing is
// inferred from their order until all are loaded (KAFKA-19862).
func (c *Coordinator) Load(rec Record) { c.apply(rec) }

// finishLoading resolves inconsistencies in the loaded records, and restarts every member's
// timeouts.
func (c *Coordinator) finishLoading() {
	for _, id := range slices.Clone(c.memberIDs) {
		if m := c.members[id]; m.record.Member == "" {
			// The member was removed, but some of its other records remain.
			c.writeRecord(CurrentRecord{Gone: true, Member: id})
			c.writeRecord(TargetRecord{Gone: true, Member: id})
			c.writeOptions(m, OptionsRecord{Member: id})
			c.dropMember(id)
		}
	}
	for _, id := range c.staleOwners() {
		c.removeMember(c.members[id])
	}
	clear(c.owners)
	for _, id := range c.memberIDs {
		m := c.members[id]
		c.updateOwners(id, CurrentRecord{}, m.current)
		m.sequence = m.record.Joined
		m.ownedUnknown = !m.options.Away
		m.sessionDeadline = c.now.Add(c.sessionTimeout(m))
		if m.current.State == Unrevoked {
			m.revokeDeadline = c.newRevokeDeadline(m)
		}
	}
	if c.targetEpoch != c.epoch {
		c.needsRebalance = true
	}
	c.expireCommits() // before a joining member can keep expired commits alive
}

// apply updates the state from one record. The latest record for each key wins.
func (c *Coordinator) apply(rec Record) {
	switch rec := rec.(type) {
	case EpochRecord:
		c.epoch, c.epochChangedMs = rec.Epoch, rec.Changed
	case GroupRecord:
		c.groupRecord = &rec
		if rec.Gone {
			c.groupRecord = nil
		}
	case TopicsRecord:
		c.topics = rec.Topics
	case TargetEpochRecord:
		c.targetEpoch = rec.Epoch
	case MemberRecord:
		if rec.Gone {
			c.dropMember(rec.Member)
			return
		}
		c.getOrCreateMember(rec.Member).record = rec
	case OptionsRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			c.getOrCreateMember(rec.Member).options = rec
			c.getOrCreateMember(rec.Member).options.Gone = false
		}
	case TargetRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			c.getOrCreateMember(rec.Member).target = rec.Partitions
		}
	case CurrentRecord:
		if m := c.members[rec.Member]; m != nil || !rec.Gone {
			m = c.getOrCreateMember(rec.Member)
			c.updateOwners(rec.Member, m.current, rec)
			m.current = rec
			m.current.Gone = false
		}
	case CommitRecord:
		c.commits.Apply(c.commitKey(rec.Partition), rec.Commit)
	}
}

// getOrCreateMember returns the member with the given ID, and creates it if necessary.
func (c *Coordinator) getOrCreateMember(id string) *member {
	m := c.members[id]
	if m == nil {
		m = &member{}
		c.members[id] = m
		at, _ := slices.BinarySearch(c.memberIDs, id)
		c.memberIDs = slices.Insert(c.memberIDs, at, id)
	}
	return m
}

// dropMember removes a member from the in-memory state and frees its partitions.
func (c *Coordinator) dropMember(id string) {
	m := c.members[id]
	if m == nil {
		return
	}
	c.updateOwners(id, m.current, CurrentRecord{})
	delete(c.members, id)
	at, _ := slices.BinarySearch(c.memberIDs, id)
	c.memberIDs = slices.Delete(c.memberIDs, at, at+1)
}

func (c *Coordinator) commitKey(id partition.ID) offsets.Key {
	return offsets.Key{Group: c.group, Partition: id}
}
