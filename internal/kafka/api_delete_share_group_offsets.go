package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteShareGroupOffsets, version 0.
//
// Deletes the positions of a share group without members in whole topics, and requires OpJoin on the group.

func (c *conn) handleDeleteShareGroupOffsets(ctx context.Context, req *kmsg.DeleteShareGroupOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	if needed := onGroup(acl.Delete, req.GroupID); c.authorize(needed) != 0 {
		resp.ErrorCode, resp.ErrorMessage = c.deny(needed)
		return resp
	}
	info, err := c.listener.router.Groups().Describe(ctx, req.GroupID)
	if code := groupError(err); code != 0 && code != errcode.GroupIDNotFound {
		resp.ErrorCode = code
		return resp
	}
	positions := make(map[partition.UUID][]share.PartitionOffset)
	for _, a := range info.Commits {
		positions[a.ID.Topic] = append(positions[a.ID.Topic], share.PartitionOffset{ID: a.ID, Offset: noOffset})
	}
	deletion := share.Request{Op: share.DeleteOffsets, Group: req.GroupID}
	for _, requested := range distinctBy(req.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) string { return t.Topic }) {
		topic, code := c.topicOfOffsets(ctx, requested.Topic)
		out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: requested.Topic, ErrorCode: code}
		if code == 0 && positions[topic.ID] == nil {
			out.ErrorCode, out.ErrorMessage = errcode.WithMessage(errcode.UnknownTopicOrPartition, "the group has no offsets in the topic")
		} else if code == 0 {
			out.TopicID, deletion.Offsets = topic.ID, append(deletion.Offsets, positions[topic.ID]...)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if _, resp.ErrorCode, resp.ErrorMessage = c.callShareGroup(ctx, deletion); resp.ErrorCode != 0 {
		resp.Topics = nil
	}
	return resp
}
