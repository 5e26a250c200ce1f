package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// OffsetDelete, version 0.
//
// Deletes committed offsets, and requires OpJoin on the group. The group may have members, but the
// offsets of the topics to which they subscribe stay.

func (c *conn) handleOffsetDelete(ctx context.Context, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrOffsetDeleteResponse()
	if resp.ErrorCode = c.validateOffsetDelete(ctx, req.Group); resp.ErrorCode != 0 {
		return resp
	}
	resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, len(req.Topics))
	deletion := offsets.CommitRequest{Group: req.Group, MemberEpoch: offsets.NoMember, Mode: offsets.DeleteUnsubscribed}
	var results []*int16 // the error code of each partition of deletion in resp
	for i, reqTopic := range req.Topics {
		respTopic := &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := c.topicOfOffsets(ctx, reqTopic.Topic)
		for k, reqPart := range reqTopic.Partitions {
			respPart := &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition, respPart.ErrorCode = reqPart.Partition, partitionError(topic, reqPart.Partition, code)
			if respPart.ErrorCode == 0 {
				id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(reqPart.Partition)}
				deletion.Partitions = append(deletion.Partitions, offsets.PartitionCommit{ID: id, Offset: noOffset})
				results = append(results, &respPart.ErrorCode)
			}
		}
	}
	if len(results) == 0 {
		return resp
	}
	var result offsets.CommitResponse
	code := c.listener.retryCoordinatorCall(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		result, err = c.listener.router.Commit(ctx, deletion)
		return result.Code, err
	})
	if code != partition.OK {
		resp.ErrorCode, resp.Topics = groupError(code), nil
		return resp
	}
	for i, code := range result.Partitions {
		if *results[i] = errcode.FromSamsaGroupCode(code); code == partition.GroupNotEmpty {
			*results[i] = errcode.GroupSubscribedToTopic
		}
	}
	return resp
}

// validateOffsetDelete returns an error code unless the client may delete offsets of the group.
func (c *conn) validateOffsetDelete(ctx context.Context, name string) int16 {
	switch {
	case c.authorize(onGroup(acl.Delete, name)) != 0:
		return errcode.GroupAuthorizationFailed
	case cluster.ValidateGroupName(name) != nil:
		return errcode.InvalidGroupID
	}
	info, err := c.listener.router.Groups().Describe(ctx, name)
	if info.Share {
		return errcode.GroupIDNotFound
	}
	if err == nil && len(info.Members) > 0 && groups.Summarize(info).ProtocolType != "consumer" {
		return errcode.NonEmptyGroup // only consumers reveal their topics
	}
	return groupError(err)
}
