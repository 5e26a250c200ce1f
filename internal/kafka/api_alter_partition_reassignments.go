package kafka

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterPartitionReassignments, versions 0 to 1.
//
// Starts or cancels moving partitions to other brokers, and requires OpOperate on the topic. It
// responds when the reassignments have started, not when they are complete. kmsg calls this request
// AlterPartitionAssignments.

func (c *conn) handleAlterPartitionAssignments(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	needed := onCluster(acl.Alter)
	if c.checkACL(needed) != 0 {
		resp.ErrorCode, resp.ErrorMessage = c.deny(needed) // each partition repeats it, as in Kafka
	} else {
		c.listener.refreshMetadata(ctx)
	}
	var batch requestBatch
	for _, reqTopic := range req.Topics {
		t, code := c.operableTopic(ctx, reqTopic.Topic)
		reqTopic.Partitions = distinctBy(reqTopic.Partitions, func(reqPart kmsg.AlterPartitionAssignmentsRequestTopicPartition) int32 { return reqPart.Partition })
		respTopic := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(reqTopic.Partitions))
		batch.add(len(reqTopic.Partitions), func(i int) {
			reqPart, respPart := &reqTopic.Partitions[i], &respTopic.Partitions[i]
			respPart.Default()
			if respPart.Partition, respPart.ErrorCode = reqPart.Partition, partitionError(t, reqPart.Partition, code); respPart.ErrorCode == 0 {
				respPart.ErrorCode, respPart.ErrorMessage = c.listener.reassignPartition(ctx, t, reqPart.Partition, reqPart.Replicas, req.AllowReplicationFactorChange)
			} else {
				respPart.ErrorMessage = c.denialMessage(needed)
			}
		})
		resp.Topics = append(resp.Topics, respTopic)
	}
	batch.run()
	return resp
}

// reassignPartition starts moving one partition to the given brokers. If replicas is nil, it
// cancels the reassignment in progress.
func (l *Listener) reassignPartition(ctx context.Context, t partition.Topic, n int32, replicas []int32, allowResize bool) (int16, *string) {
	st, p := t.Partitions[n], samsa.PartitionID(n)
	if replicas == nil {
		if st.Target == nil {
			return errcode.WithMessage(errcode.NoReassignmentInProgress, fmt.Sprintf("partition %s/%d is not being moved", t.Config.Name, n))
		}
		return replicaAssignmentError(l.cfg.Client.CancelReassign(ctx, t.Config.Name, p))
	}
	if current := replicationFactor(st); !allowResize && len(replicas) != current {
		return errcode.WithMessage(errcode.InvalidReplicationFactor, fmt.Sprintf("partition %s/%d has %d replicas, and the request names %d brokers", t.Config.Name, n, current, len(replicas)))
	}
	return replicaAssignmentError(l.cfg.Client.Reassign(ctx, t.Config.Name, p, toBrokerIDs(replicas)))
}
