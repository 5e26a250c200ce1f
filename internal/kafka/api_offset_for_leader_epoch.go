package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetForLeaderEpoch, versions 2 to 4.
//
// Returns the offset at which a leader epoch ends, and requires OpDescribe on the topic. After a
// leader change, clients compare that offset with their position to detect lost records. The
// listener finds it by searching the epochs of the committed records.
//
// An epoch above the leader's is treated as the leader's. Kafka responds that its end is unknown,
// and clients then reset their position.

func (c *conn) handleOffsetForLeaderEpoch(ctx context.Context, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	resp.Topics = make([]kmsg.OffsetForLeaderEpochResponseTopic, len(req.Topics))
	var batch requestBatch
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := unknownIfInvalid(c.authorizedTopic(ctx, onTopic(acl.Describe, reqTopic.Topic), onCluster(acl.ClusterAction)))
		batch.add(len(reqTopic.Partitions), func(k int) {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.ErrorCode = c.listener.partitionOrEpochError(topic, reqPart.Partition, code, reqPart.CurrentLeaderEpoch)
			if respPart.ErrorCode != 0 || reqPart.LeaderEpoch < 0 {
				return
			}
			epoch, end, err := c.listener.epochEndOffset(ctx, reqTopic.Topic, partition.PartitionID(reqPart.Partition), log.Epoch(reqPart.LeaderEpoch))
			if err != nil {
				respPart.ErrorCode = errcode.FromSamsaCode(codeOfError(err))
				return
			}
			respPart.LeaderEpoch, respPart.EndOffset = int32(epoch), int64(end)
		})
	}
	batch.run()
	return resp
}

// epochEndOffset returns the largest leader epoch up to wanted that is the current one or has
// committed records, and the offset of the first record of a later epoch, or the high watermark if
// there is none.
func (l *Listener) epochEndOffset(ctx context.Context, topic string, n partition.PartitionID, wanted log.Epoch) (log.Epoch, log.Offset, error) {
	info, err := l.leaderInfo(ctx, topic, n)
	start, end := info.Start, info.HighWatermark
	if err != nil || wanted >= info.Epoch {
		return info.Epoch, end, err
	}
	return searchEpochEndOffset(wanted, start, end, func(from log.Offset) (log.Epoch, log.Offset, error) {
		for rec, err := range l.router.Range(ctx, topic, n, from, end) {
			return rec.Epoch, rec.Offset, err
		}
		return 0, end, nil
	})
}

// searchEpochEndOffset implements epochEndOffset for the offsets in [start, end), relying on epochs
// never decreasing along the log. firstRecord returns the epoch and offset of the first record at
// or after an offset, or end if there is none. The search gallops backwards from the end before it
// bisects, because most clients ask about a recent epoch.
func searchEpochEndOffset(wanted log.Epoch, start, end log.Offset, firstRecord func(log.Offset) (log.Epoch, log.Offset, error)) (log.Epoch, log.Offset, error) {
	found, next := wanted, end
	low, high := start, end // records below low have epochs <= wanted, those from high on have later ones
	for step := log.Offset(1); low < high; step *= 2 {
		if low > start {
			step = (high - low + 1) / 2 // both bounds are known, so bisect
		}
		middle := max(high-step, low)
		epoch, offset, err := firstRecord(middle)
		switch {
		case err != nil:
			return 0, 0, err
		case offset >= high: // compaction has removed all of [middle, high)
			high = middle
		case epoch > wanted:
			high, next = middle, offset
		default:
			found, low = epoch, offset+1
		}
	}
	return found, next, nil
}
