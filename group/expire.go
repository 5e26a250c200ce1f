package group

import (
	"bytes"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/storedtime"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Used reports whether the group has members or commits, even pending ones.
func (c *Coordinator) Used() bool {
	return c.hasMembers() || c.commits.Len() > 0 || len(c.pendingCommitProducers) > 0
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

// An expiryClock has the times at which the coordinator wrote or loaded the records from which retention
// counts. From then on only running time counts, so a step of the wall clock expires no commit.
type expiryClock struct {
	epochSeenAt  time.Time
	commitSeenAt map[partition.ID]time.Time // of later commits, if the group is waiting to expire
}

// trackForExpiry updates the expiryClock for a record that has been written.
func (c *Coordinator) trackForExpiry(rec Record) {
	switch rec := rec.(type) {
	case EpochRecord:
		c.expiryClock = expiryClock{epochSeenAt: c.now}
	case CommitRecord:
		if rec.Commit == nil || c.retentionDeadline().IsZero() {
			delete(c.expiryClock.commitSeenAt, rec.Partition)
			return
		}
		if c.expiryClock.commitSeenAt == nil {
			c.expiryClock.commitSeenAt = make(map[partition.ID]time.Time)
		}
		c.expiryClock.commitSeenAt[rec.Partition] = c.now
	}
}

// retentionDeadline returns when the group expires if it stays empty, or zero for never. By default
// a group never expires: its offsets are useful as long as the records exist, and only the
// application knows how long that is.
func (c *Coordinator) retentionDeadline() time.Time {
	if len(c.members) > 0 || c.pause.active || c.groupRecord == nil || c.groupRecord.RetentionMs <= 0 {
		return time.Time{}
	}
	return storedtime.Expiry(c.expiryClock.epochSeenAt, c.epochChangedMs, c.commitRetention())
}

func (c *Coordinator) commitRetention() time.Duration {
	return time.Duration(c.groupRecord.RetentionMs) * time.Millisecond
}

// commitExpiry returns when a commit expires, or zero for never.
func (c *Coordinator) commitExpiry(k offsets.Key, commit offsets.Commit) time.Time {
	at := c.retentionDeadline()
	seenAt, sinceEmpty := c.expiryClock.commitSeenAt[k.Partition]
	if !sinceEmpty {
		seenAt, sinceEmpty = c.expiryClock.epochSeenAt, commit.Timestamp > c.epochChangedMs
	}
	if !at.IsZero() && sinceEmpty {
		if own := storedtime.Expiry(seenAt, commit.Timestamp, c.commitRetention()); own.After(at) {
			at = own
		}
	}
	if c.isDeletedTopic(k.Partition.Topic) {
		at = times.Earlier(at, storedtime.Deadline(c.now, commit.Timestamp, offsets.DeletedTopicRetention))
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
		next = times.Earlier(next, c.retentionDeadline())
	}
	return next
}

// expireCommits deletes the expired commits. An empty group is deleted with its last commit, or at
// its retention deadline if it has no commits.
func (c *Coordinator) expireCommits() {
	due, _ := c.expiredCommits()
	for _, k := range due {
		c.deleteCommit(k.Partition)
	}
	c.stepOutput.Expired = len(due)
	at := c.retentionDeadline()
	if len(due) > 0 || !at.IsZero() && !c.now.Before(at) {
		c.deleteGroupIfUnused()
	}
}

// deleteGroupIfUnused deletes the group if it has neither members nor commits.
func (c *Coordinator) deleteGroupIfUnused() {
	if c.share.Exists() && !c.Used() {
		c.share.Delete()
	}
	if c.groupEpoch > 0 && !c.Used() {
		if c.inClassicMode() {
			c.sendClassicReplies(c.classic.Release())
			c.writeRecord(classicGroupRecord{})
		}
		c.writeRecord(TopicsRecord{Gone: true})
		c.writeRecord(TargetEpochRecord{Gone: true})
		c.writeRecord(EpochRecord{Gone: true})
		c.writeRecord(GroupRecord{Gone: true})
	} else if c.groupRecord != nil && c.Gone() { // a share group, or restored and never joined
		c.writeRecord(GroupRecord{Gone: true})
	}
}

func (c *Coordinator) isDeletedTopic(id partition.UUID) bool {
	_, found := slices.BinarySearchFunc(c.deletedTopics, id, compareTopicIDs)
	return found
}

func compareTopicIDs(a, b partition.UUID) int { return bytes.Compare(a[:], b[:]) }
