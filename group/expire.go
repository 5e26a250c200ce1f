package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Used reports whether the group has members or commits, even pending ones.
func (c *Coordinator) Used() bool {
	return len(c.members) > 0 || c.commits.Len() > 0 || len(c.pendingCommitProducers) > 0
}

// Committed returns the topics in which the group has commits, in no particular order.
func (c *Coordinator) Committed() []partition.UUID { return slices.Collect(c.commits.Topics()) }

// updateGroupRecord stores the joining member's commit retention and, on the first join, the
// metadata offset at which the group was created.
func (c *Coordinator) updateGroupRecord(seen log.Offset, retentionMs int64) {
	rec := GroupRecord{Began: seen, RetentionMs: retentionMs}
	if c.groupRecord != nil {
		rec.Began = c.groupRecord.Began
	}
	if c.groupRecord == nil || *c.groupRecord != rec {
		c.writeRecord(rec)
	}
}

// retentionDeadline returns when the group expires if it stays empty, or zero for never. By default
// a group never expires: its offsets are useful as long as the records exist, and only the
// application knows how long that is.
func (c *Coordinator) retentionDeadline() time.Time {
	if len(c.members) > 0 || c.groupRecord == nil || c.groupRecord.RetentionMs <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(c.epochChangedMs).Add(time.Duration(c.groupRecord.RetentionMs) * time.Millisecond)
}

// commitExpiry returns when a commit expires, or zero for never.
func (c *Coordinator) commitExpiry(k offsets.Key, commit offsets.Commit) time.Time {
	committedAt, at := time.UnixMilli(commit.Timestamp), c.retentionDeadline()
	if !at.IsZero() && committedAt.UnixMilli() > c.epochChangedMs { // committed after the group became empty
		at = committedAt.Add(at.Sub(time.UnixMilli(c.epochChangedMs)))
	}
	if slices.Contains(c.deletedTopics, k.Partition.Topic) {
		at = earlierDeadline(at, committedAt.Add(offsets.DeletedTopicRetention))
	}
	return at
}

// expiredCommits returns the commits that have expired, and when the next one will.
func (c *Coordinator) expiredCommits() (due []offsets.Key, next time.Time) {
	if len(c.deletedTopics) == 0 && c.retentionDeadline().IsZero() {
		return nil, time.Time{}
	}
	return c.commits.Expired(c.now, c.commitExpiry)
}

func (c *Coordinator) nextCommitExpiry() time.Time {
	due, next := c.expiredCommits()
	if len(due) > 0 { // for example, old commits of a topic that has just been deleted
		return c.now
	}
	if c.groupEpoch > 0 && !c.Used() {
		next = earlierDeadline(next, c.retentionDeadline())
	}
	return next
}

// expireCommits deletes the expired commits. An empty group is deleted with its last commit, or at
// its retention deadline if it has no commits.
func (c *Coordinator) expireCommits() {
	due, _ := c.expiredCommits()
	for _, k := range due {
		c.writeRecord(CommitRecord{Partition: k.Partition})
	}
	c.stepOutput.Expired = len(due)
	at := c.retentionDeadline()
	if len(due) > 0 || !at.IsZero() && !c.now.Before(at) {
		c.deleteGroupIfUnused()
	}
}

// deleteGroupIfUnused deletes the group if it has neither members nor commits.
func (c *Coordinator) deleteGroupIfUnused() {
	if c.groupEpoch > 0 && !c.Used() {
		if c.inClassicMode() {
			c.sendClassicReplies(c.classic.Release())
			c.writeRecord(classicGroupRecord{})
		}
		c.writeRecord(TopicsRecord{Gone: true})
		c.writeRecord(TargetEpochRecord{Gone: true})
		c.writeRecord(EpochRecord{Gone: true})
		c.writeRecord(GroupRecord{Gone: true})
	} else if c.groupRecord != nil && c.Gone() { // restored, and never joined
		c.writeRecord(GroupRecord{Gone: true})
	}
}
