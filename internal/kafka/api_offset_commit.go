package kafka

import (
	"context"

	"github.com/samsalog/samsa"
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
// group protocol, or an admin client with an empty member ID and a negative generation. The
// retention time of old versions is ignored.

func (c *conn) handleOffsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	var commits []offsets.PartitionCommit
	var groupCode int16
	switch {
	case !c.isAuthorized(samsa.OpJoin, "", req.Group):
		groupCode = errcode.GroupAuthorizationFailed
	case groups.NameTooLong(req.Group):
		groupCode = errcode.InvalidGroupID
	case groups.NameTooLong(req.MemberID):
		groupCode = errcode.UnknownMemberID
	}
	var accepted []*kmsg.OffsetCommitResponseTopicPartition // parallel to commits
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := partition.Topic{}, groupCode
		if code == 0 {
			topic, code = c.listener.topicByName(ctx, reqTopic.Topic)
		}
		for k := range reqTopic.Partitions {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.ErrorCode = partitionError(topic, reqPart.Partition, code)
			if code == 0 && reqPart.Metadata != nil && len(*reqPart.Metadata) > offsets.MaxMetadata {
				respPart.ErrorCode = errcode.OffsetMetadataTooLarge
			}
			if respPart.ErrorCode != 0 {
				continue
			}
			accepted = append(accepted, respPart)
			entry := offsets.PartitionCommit{
				ID:     partition.ID{Topic: topic.ID, Partition: partition.PartitionID(reqPart.Partition)},
				Offset: log.Offset(reqPart.Offset),
				Epoch:  log.Epoch(reqPart.LeaderEpoch),
			}
			if reqPart.Metadata != nil {
				entry.Metadata = *reqPart.Metadata
			}
			commits = append(commits, entry)
		}
	}
	if len(accepted) == 0 {
		return resp
	}
	for i, code := range c.listener.groups.Commit(ctx, req, commits) {
		accepted[i].ErrorCode = code
	}
	return resp
}
