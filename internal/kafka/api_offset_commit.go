package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetCommit, versions 2 to 9.
//
// Commits a group's offsets, and requires OpJoin on the group. The sender is a member of either
// group protocol, or an admin client with a negative generation if the group is empty. A negative
// offset deletes the commit, because clients read it as "no commit". The retention time of old
// versions is ignored.

func (c *conn) handleOffsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	var groupCode int16
	switch {
	case !c.isAuthorized(samsa.OpJoin, "", req.Group):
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
			topic, code = c.listener.topicOfOffsets(ctx, reqTopic.Topic)
		}
		for k, reqPart := range reqTopic.Partitions {
			commit := offsets.PartitionCommit{
				ID:     partition.ID{Topic: topic.ID, Partition: partition.PartitionID(reqPart.Partition)},
				Offset: log.Offset(max(reqPart.Offset, noOffset)),
				Epoch:  log.Epoch(reqPart.LeaderEpoch),
			}
			if reqPart.Metadata != nil {
				commit.Metadata = *reqPart.Metadata
			}
			respPart := &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition, respPart.ErrorCode = reqPart.Partition, partitionError(topic, reqPart.Partition, code)
			switch {
			case respPart.ErrorCode != 0:
			case len(commit.Metadata) > offsets.MaxMetadata:
				respPart.ErrorCode = errcode.OffsetMetadataTooLarge
			default:
				commits, results = append(commits, commit), append(results, &respPart.ErrorCode)
			}
		}
	}
	if len(commits) > 0 {
		for i, code := range c.listener.groups.Commit(ctx, req, commits) {
			*results[i] = code
		}
	}
	return resp
}

// noOffset stands for a missing commit, both to Kafka clients and to the coordinator.
const noOffset = -1

// topicOfOffsets is topicByName for the requests that change offsets. For those, Kafka reports an
// invalid name as an unknown topic.
func (l *Listener) topicOfOffsets(ctx context.Context, name string) (partition.Topic, int16) {
	t, code := l.topicByName(ctx, name)
	if code == errcode.InvalidTopic {
		code = errcode.UnknownTopicOrPartition
	}
	return t, code
}
