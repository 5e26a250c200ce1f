package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// DeleteRecords, versions 0 to 2.
//
// Deletes the records before an offset in each partition, and requires OpDelete on the topic. The
// offsets topic is rejected, and so is a topic whose cleanup.policy does not include delete.

func (c *conn) handleDeleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	mayDelete := func(t kmsg.DeleteRecordsRequestTopic) bool { return c.aclAllows(onTopic(acl.Delete, t.Topic)) }
	if slices.ContainsFunc(req.Topics, mayDelete) {
		c.listener.refreshMetadata(ctx) // the cleanup policy may just have been changed through another listener
	}
	resp := kmsg.NewPtrDeleteRecordsResponse()
	resp.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(req.Topics))
	var batch requestBatch
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(reqTopic.Partitions))
		t, code := unknownIfInvalid(c.authorizedTopic(ctx, onTopic(acl.Delete, reqTopic.Topic)))
		if code == 0 && cluster.CheckNotInternal(reqTopic.Topic) != nil {
			code = errcode.InvalidTopic
		}
		batch.add(len(reqTopic.Partitions), func(k int) {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.LowWatermark = -1
			if respPart.ErrorCode = partitionError(t, reqPart.Partition, code); respPart.ErrorCode == 0 {
				respPart.LowWatermark, respPart.ErrorCode = c.listener.deleteRecords(ctx, t.Config, reqPart)
			}
		})
	}
	batch.run()
	return resp
}

// deleteRecords serves one partition of a request, and returns its low watermark and error code.
func (l *Listener) deleteRecords(ctx context.Context, topic partition.TopicConfig, req *kmsg.DeleteRecordsRequestTopicPartition) (int64, int16) {
	if topic.Compact && !topic.CompactAndDelete {
		return -1, errcode.PolicyViolation
	}
	start, err := l.cfg.Client.Topic(topic.Name).Partition(samsa.PartitionID(req.Partition)).DeleteBefore(ctx, samsa.Offset(req.Offset))
	if err != nil {
		return -1, errcode.FromSamsaCode(codeOfError(err))
	}
	return int64(start), 0
}
