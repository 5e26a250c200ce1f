package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete, version 0.
//
// Deletes committed offsets of a group that has no members, and requires OpJoin on the group.

func (c *conn) handleOffsetDelete(ctx context.Context, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrOffsetDeleteResponse()
	var commits []offsets.PartitionCommit
	for _, reqTopic := range req.Topics {
		respTopic := kmsg.NewOffsetDeleteResponseTopic()
		respTopic.Topic = reqTopic.Topic
		t, code := c.listener.topicByName(ctx, reqTopic.Topic)
		for _, p := range reqTopic.Partitions {
			respPart := kmsg.NewOffsetDeleteResponseTopicPartition()
			respPart.Partition, respPart.ErrorCode = p.Partition, code
			respTopic.Partitions = append(respTopic.Partitions, respPart)
			if code == 0 {
				commits = append(commits, offsets.PartitionCommit{ID: partition.ID{Topic: t.ID, Partition: partition.PartitionID(p.Partition)}, Offset: -1})
			}
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	if resp.ErrorCode = errcode.GroupAuthorizationFailed; c.isAuthorized(samsa.OpJoin, "", req.Group) {
		resp.ErrorCode, _ = adminError(c.listener.router.CommitFor(ctx, req.Group, commits))
	}
	return resp
}
