package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetFetch, versions 1 to 9.
//
// Returns a group's committed offsets, or -1 for a partition without one, and requires OpDescribe
// on the group. Version 8 asks for several groups at once; earlier versions are converted to its
// form. The member ID and epoch of version 9 are not checked.

func (c *conn) handleOffsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if req.Version >= 8 {
		for _, g := range distinctBy(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			resp.Groups = append(resp.Groups, c.fetchGroupOffsets(ctx, g))
		}
		return resp
	}
	reqGroup := kmsg.NewOffsetFetchRequestGroup()
	reqGroup.Group = req.Group
	if req.Topics != nil {
		reqGroup.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		reqGroup.Topics = append(reqGroup.Topics, topic)
	}
	g := c.fetchGroupOffsets(ctx, reqGroup)
	resp.ErrorCode = g.ErrorCode
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic, topic.Partitions = t.Topic, make([]kmsg.OffsetFetchResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			respPart := &topic.Partitions[i]
			respPart.Default()
			respPart.Partition = p.Partition
			respPart.Offset = p.Offset
			respPart.LeaderEpoch = p.LeaderEpoch
			respPart.Metadata = p.Metadata
			respPart.ErrorCode = p.ErrorCode
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// fetchGroupOffsets returns a group's committed offsets for the requested partitions, or for all
// partitions if Topics is nil.
func (c *conn) fetchGroupOffsets(ctx context.Context, req kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.NewOffsetFetchResponseGroup()
	resp.Group = req.Group
	if !c.isAuthorized(samsa.OpDescribe, "", req.Group) {
		resp.ErrorCode = errcode.GroupAuthorizationFailed
		return resp
	}
	if groups.NameTooLong(req.Group) {
		resp.ErrorCode = errcode.InvalidGroupID
		return resp
	}
	var result offsets.FetchResponse
	code := c.listener.retryCoordinatorCall(ctx, func() (_ partition.Code, err error) {
		result, err = c.listener.router.FetchOffsets(ctx, offsets.FetchRequest{Group: req.Group, MemberEpoch: offsets.NoMember})
		return result.Code, err
	})
	if resp.ErrorCode = errcode.FromSamsaGroupCode(code); resp.ErrorCode != 0 {
		return resp
	}
	commits := make(map[partition.ID]offsets.Commit)
	topics := make(map[partition.UUID][]int32) // the partitions that have commits
	for _, p := range result.Partitions {
		if p.Found {
			commits[p.ID] = p.Commit
			topics[p.ID.Topic] = append(topics[p.ID.Topic], int32(p.ID.Partition))
		}
	}
	if req.Topics == nil {
		for id, partitions := range topics {
			if t, code := c.listener.topicByID(ctx, id); code == 0 {
				entry := kmsg.NewOffsetFetchRequestGroupTopic()
				entry.Topic, entry.Partitions = t.Config.Name, partitions
				req.Topics = append(req.Topics, entry)
			}
		}
	}
	for _, t := range req.Topics {
		entry := kmsg.NewOffsetFetchResponseGroupTopic()
		entry.Topic = t.Topic
		entry.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(t.Partitions))
		topic, _ := c.listener.router.View.Topic(t.Topic)
		for i, p := range t.Partitions {
			respPart, none := &entry.Partitions[i], ""
			respPart.Default()
			respPart.Partition, respPart.Offset, respPart.LeaderEpoch, respPart.Metadata = p, -1, -1, &none
			if commit, ok := commits[partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)}]; ok {
				respPart.Offset = int64(commit.Offset)
				respPart.LeaderEpoch = int32(commit.Epoch)
				respPart.Metadata = &commit.Metadata
			}
		}
		resp.Topics = append(resp.Topics, entry)
	}
	return resp
}
