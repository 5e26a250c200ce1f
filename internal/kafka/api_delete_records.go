package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteRecords, versions 0 to 2.
//
// Deletes the records before an offset in each partition, and requires OpDelete on the topic. The
// offsets topic is rejected.

func (c *conn) handleDeleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrDeleteRecordsResponse()
	resp.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(reqTopic.Partitions))
		t, code := c.authorizedTopic(ctx, samsa.OpDelete, reqTopic.Topic)
		if code == 0 && cluster.CheckNotInternal(reqTopic.Topic) != nil {
			code = errcode.InvalidTopic
		}
		forEachParallel(len(reqTopic.Partitions), func(k int) {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.LowWatermark = -1
			respPart.ErrorCode = partitionError(t, reqPart.Partition, code)
			if respPart.ErrorCode != 0 {
				return
			}
			start, err := c.listener.cfg.Client.Topic(reqTopic.Topic).Partition(samsa.PartitionID(reqPart.Partition)).DeleteBefore(ctx, samsa.Offset(reqPart.Offset))
			if respPart.ErrorCode, _ = adminError(err); err == nil {
				respPart.LowWatermark = int64(start)
			}
		})
	}
	return resp
}
