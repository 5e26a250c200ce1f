package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterShareGroupOffsets, version 0.
//
// Makes a share group without members continue at given offsets, with fresh delivery counts, and creates it if necessary.
// It requires OpJoin on the group.

func (c *conn) handleAlterShareGroupOffsets(ctx context.Context, req *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	if needed := onGroup(acl.Read, req.GroupID); c.authorize(needed) != 0 {
		resp.ErrorCode, resp.ErrorMessage = c.deny(needed)
		return resp
	}
	c.listener.refreshMetadata(ctx)
	reset := share.Request{Op: share.SetOffsets, Group: req.GroupID}
	for _, requested := range req.Topics {
		topic, code := c.topicOfOffsets(ctx, requested.Topic)
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: requested.Topic, TopicID: topic.ID}
		for _, p := range requested.Partitions {
			result := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: partitionError(topic, p.Partition, code)}
			if out.Partitions = append(out.Partitions, result); result.ErrorCode == 0 {
				reset.Offsets = append(reset.Offsets, share.PartitionOffset{ID: partitionID(topic.ID, p.Partition), Offset: log.Offset(p.StartOffset)})
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	if _, resp.ErrorCode, resp.ErrorMessage = c.callShareGroup(ctx, reset); resp.ErrorCode != 0 {
		resp.Topics = nil
	}
	return resp
}
