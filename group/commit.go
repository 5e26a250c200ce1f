package group

import (
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// deleteCommitOffset is the offset with which a non-member, or a member with offsets.CommitAny,
// deletes a partition's commit. An empty group is deleted together with its last commit.
const deleteCommitOffset = -1

// handleCommit accepts a member's commit for the partitions that it holds. If the group is empty,
// it accepts commits from non-members. The commit's epoch may be older than the member's, provided
// that the member has held the partition since that epoch (KIP-1251). The request's
// [offsets.CommitMode] can permit more.
func (c *Coordinator) handleCommit(token uint64, r *offsets.CommitRequest) {
	m, code := c.validateCommitter(r)
	if code != partition.OK {
		c.reply(token, offsets.CommitResponse{Code: code})
		return
	}
	c.reply(token, offsets.CommitResponse{Partitions: c.writeCommits(m, r, false)})
}

// writeCommits stores the commits of a validated member, or of a non-member if m is nil. It returns
// a code for each.
func (c *Coordinator) writeCommits(m *member, r *offsets.CommitRequest, restored bool) []partition.Code {
	heldOnly := m != nil && (r.Mode != offsets.CommitAny || r.MemberEpoch > m.currentAssignment.Epoch)
	replaced := make(map[partition.ID]bool)
	var subscribed map[partition.UUID]bool
	if m == nil {
		subscribed = c.subscribedTopics()
	}
	codes := make([]partition.Code, 0, len(r.Partitions))
	for _, p := range r.Partitions {
		code := partition.OK
		switch {
		case p.Offset < deleteCommitOffset || p.ID.Partition < 0 || len(p.Metadata) > offsets.MaxMetadata:
			code = partition.Malformed
		case heldOnly && p.Offset == deleteCommitOffset:
			code = partition.Malformed
		case heldOnly && !m.mayCommit(p.ID, r.MemberEpoch):
			code = partition.StaleMember
		case subscribed[p.ID.Topic]:
			code = partition.GroupNotEmpty
		default:
			c.writeCommit(p, restored)
			if _, pending := c.pendingCommitProducers[p.ID]; pending {
				replaced[p.ID] = true
			}
		}
		codes = append(codes, code)
	}
	if len(replaced) > 0 {
		c.dropPendingCommits(replaced)
	}
	if m == nil {
		c.deleteGroupIfUnused()
	}
	return codes
}

// writeCommit stores or deletes one commit.
func (c *Coordinator) writeCommit(p offsets.PartitionCommit, restored bool) {
	isEpochTrusted := restored || p.Epoch == 0 || p.Metadata == offsets.ResetMetadata
	if c.share.Exists() && !share.IsPosition(p.Metadata) {
		p.Metadata = c.share.ResetMetadata(p.Offset)
	}
	if share.IsPosition(p.Metadata) && !isEpochTrusted {
		p.Epoch = log.NoEpoch // with one above the leader's, each read would look stale
	}
	rec := c.commitRecord(p)
	c.writeRecord(rec)
	c.replaceSharePosition(rec)
}

func (c *Coordinator) deleteCommit(id partition.ID) {
	c.writeCommit(offsets.PartitionCommit{ID: id, Offset: deleteCommitOffset}, false)
}

func (c *Coordinator) commitRecord(p offsets.PartitionCommit) CommitRecord {
	rec := CommitRecord{Partition: p.ID}
	if p.Offset != deleteCommitOffset {
		rec.Commit = &offsets.Commit{Offset: p.Offset, Epoch: p.Epoch, Metadata: p.Metadata, Timestamp: c.now.UnixMilli()}
	}
	return rec
}

// validateCommitter checks the sender and sequence number of a commit. It returns the sending
// member, or nil for a non-member.
func (c *Coordinator) validateCommitter(r *offsets.CommitRequest) (*member, partition.Code) {
	if r.MemberEpoch <= offsets.NoMember {
		switch {
		case !c.hasMembers():
		case !deletesUnsubscribed(r), r.Mode == offsets.DeleteIfUnused && c.mayUseAny(r.Partitions):
			return nil, partition.GroupNotEmpty
		}
		return nil, partition.OK
	}
	m := c.members[r.Member]
	if m == nil {
		return nil, partition.UnknownMember
	}
	if r.Sequence != 0 && r.MemberEpoch <= m.currentAssignment.Epoch {
		if r.Sequence <= m.commitSequence {
			return nil, partition.TimedOut
		}
		m.commitSequence = r.Sequence
	}
	return m, partition.OK
}
