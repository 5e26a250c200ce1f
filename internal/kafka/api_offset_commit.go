package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetCommit, versions 2 to 9.
//
// Commits a group's offsets, and requires OpJoin on the group. The sender is a member of either
// group protocol, or an admin client with a negative generation if the group is empty. A negative
// offset reads back as it was committed (see negative_commit.go). The retention time of old
// versions is ignored.

func (c *conn) handleOffsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	var groupCode int16
	switch {
	case c.authorize(onGroup(acl.Read, req.Group)) != 0:
		groupCode = errcode.GroupAuthorizationFailed
	case cluster.ValidateGroupName(req.Group) != nil:
		groupCode = errcode.InvalidGroupID
	case groups.NameTooLong(req.MemberID):
		groupCode = errcode.UnknownMemberID
	}
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	var commits []offsets.PartitionCommit
	var results []*int16 // the error code of each commit in resp
	for i, reqTopic := range req.Topics {
		respTopic := &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := partition.Topic{}, groupCode
		if code == 0 {
			topic, code = c.topicOfOffsets(ctx, reqTopic.Topic)
		}
		for k, reqPart := range reqTopic.Partitions {
			respPart := &respTopic.Partitions[k]
			respPart.Default()
			commit, invalid := newPartitionCommit(topic, code, reqPart.Partition, reqPart.Offset, reqPart.LeaderEpoch, reqPart.Metadata)
			if respPart.Partition, respPart.ErrorCode = reqPart.Partition, invalid; invalid == 0 {
				commits, results = append(commits, commit), append(results, &respPart.ErrorCode)
			}
		}
	}
	c.clearStaleCommits(ctx, req.Group, offsets.MemberEpoch(req.Generation), commits)
	if len(commits) > 0 {
		c.listener.encodeNegativeCommits(ctx, commits)
		if offsets.MemberEpoch(req.Generation) <= offsets.NoMember {
			c.listener.encodeResets(req.Group, commits)
		}
		for i, code := range c.listener.groups.Commit(ctx, req, commits) {
			*results[i] = code
		}
	}
	return resp
}

// encodeResets adds the leader epoch to a tool's commits, in place. It leaves those with metadata
// unchanged, because [decodeReset] could not restore them.
func (l *Listener) encodeResets(group string, commits []offsets.PartitionCommit) {
	for i, completed := range l.router.Groups().WithEpochs(group, commits) {
		if commits[i].Metadata == "" {
			commits[i] = completed
		}
	}
}

// decodeReset returns a stored commit as it was made.
func decodeReset(c offsets.Commit) offsets.Commit {
	if c.Metadata == offsets.ResetMetadata {
		c.Epoch = log.NoEpoch
		c.Metadata = ""
	}
	return c
}

// newPartitionCommit converts the commit for partition n of a topic whose lookup has returned
// topicCode. It returns an error code if the commit is invalid.
func newPartitionCommit(t partition.Topic, topicCode int16, n int32, offset int64, leaderEpoch int32, metadata *string) (offsets.PartitionCommit, int16) {
	commit := offsets.PartitionCommit{
		ID:     partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)},
		Offset: log.Offset(offset),
		Epoch:  log.Epoch(leaderEpoch),
	}
	if metadata != nil {
		commit.Metadata = *metadata
	}
	code := partitionError(t, n, topicCode)
	if code == 0 && len(commit.Metadata) > offsets.MaxMetadata {
		code = errcode.OffsetMetadataTooLarge
	}
	return commit, code
}

// noOffset stands for a missing commit, both to Kafka clients and to the coordinator.
const noOffset = -1

// topicOfOffsets returns a topic whose offsets the client may change, or an error code. Authorize is
// asked only about the group.
func (c *conn) topicOfOffsets(ctx context.Context, name string) (partition.Topic, int16) {
	if code := c.checkACL(onTopic(acl.Read, name)); code != 0 {
		return partition.Topic{}, code
	}
	return unknownIfInvalid(c.listener.topicByName(ctx, name))
}
