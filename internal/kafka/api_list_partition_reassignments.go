package kafka

import (
	"context"

	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListPartitionReassignments, version 0.
//
// Lists the reassignments in progress, for the topics on which the client has OpDescribe.

func (c *conn) handleListPartitionReassignments(ctx context.Context, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	if needed := onCluster(acl.Describe); c.checkACL(needed) != 0 {
		resp.ErrorCode, resp.ErrorMessage = c.deny(needed)
		return resp
	}
	c.listener.refreshMetadata(ctx)
	wanted := partitionFilter{all: req.Topics == nil}
	for _, reqTopic := range req.Topics {
		wanted.add(reqTopic.Topic, reqTopic.Partitions)
	}
	for _, t := range wanted.topics(c.listener.router.View) {
		respTopic := kmsg.NewListPartitionReassignmentsResponseTopic()
		respTopic.Topic = t.Config.Name
		for _, n := range wanted.partitions(t) {
			st := t.Partitions[n]
			if st.Target == nil {
				continue
			}
			respPart := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
			respPart.Partition, respPart.Replicas = n, toInt32s(st.Replicas)
			respPart.AddingReplicas, respPart.RemovingReplicas = toInt32s(st.Adding()), toInt32s(st.Removing())
			respTopic.Partitions = append(respTopic.Partitions, respPart)
		}
		if len(respTopic.Partitions) > 0 && c.hasPermission(onTopic(acl.Describe, respTopic.Topic)) {
			resp.Topics = append(resp.Topics, respTopic)
		}
	}
	return resp
}
