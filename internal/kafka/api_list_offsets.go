package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets, versions 1 to 6.
//
// Returns each partition's start offset, its high watermark, or the first offset with at least a
// given timestamp, and requires OpDescribe on the topic. Other special timestamps, such as -3 for
// the maximum timestamp, get UNSUPPORTED_VERSION.

// The special timestamps of ListOffsets.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
)

func (c *conn) handleListOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := c.authorizedTopic(ctx, samsa.OpDescribe, reqTopic.Topic)
		forEachParallel(len(reqTopic.Partitions), func(k int) {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.ErrorCode = partitionError(topic, reqPart.Partition, code)
			if respPart.ErrorCode == 0 {
				c.listener.lookUpOffset(ctx, reqTopic.Topic, reqPart, respPart)
			}
		})
	}
	return resp
}

// lookUpOffset fills in the ListOffsets response for one partition.
func (l *Listener) lookUpOffset(ctx context.Context, topic string, reqPart *kmsg.ListOffsetsRequestTopicPartition, respPart *kmsg.ListOffsetsResponseTopicPartition) {
	n := partition.PartitionID(reqPart.Partition)
	if reqPart.Timestamp == latestTimestamp || reqPart.Timestamp == earliestTimestamp {
		id, start, end, err := l.router.Bounds(ctx, topic, n)
		if err != nil {
			respPart.ErrorCode = errcode.FromSamsaCode(codeOfError(err))
			return
		}
		if respPart.Offset = int64(end); reqPart.Timestamp == earliestTimestamp {
			respPart.Offset = int64(start)
		}
		if st, ok := l.router.View.State(id); ok {
			respPart.LeaderEpoch = int32(st.Epoch)
		}
		return
	}
	if reqPart.Timestamp < 0 {
		respPart.ErrorCode = errcode.UnsupportedVersion
		return
	}
	var result partition.FindTimeResponse
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		result, err = l.router.FindTime(ctx, leader, partition.FindTimeRequest{ID: id, Time: reqPart.Timestamp})
		return result.Code, err
	})
	switch {
	case err != nil:
		respPart.ErrorCode = errcode.FromSamsaCode(codeOfError(err))
	case result.Found:
		respPart.Offset = int64(result.Offset)
		respPart.Timestamp = reqPart.Timestamp
		respPart.LeaderEpoch = int32(result.Epoch)
		// The lookup fails if retention has just deleted the record.
		if timestamp, ok := l.timestampAt(ctx, topic, n, result.Offset); ok {
			respPart.Timestamp = timestamp
		}
	}
}

// timestampAt returns the timestamp of the committed record at an offset, or false if it cannot be
// read.
func (l *Listener) timestampAt(ctx context.Context, topic string, n partition.PartitionID, offset log.Offset) (int64, bool) {
	var records []byte
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (partition.Code, error) {
		oneBatch := []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, From: offset, MaxBytes: 1}}
		resp, data, err := l.router.Fetch(ctx, leader, partition.ReadRequest{MaxBytes: 1, Partitions: oneBatch})
		if err != nil {
			return partition.OK, err
		}
		records = data[0]
		return resp.Partitions[0].Code, nil
	})
	if err != nil {
		return 0, false
	}
	batch, _, err := log.SplitBatch(records)
	if err != nil || batch.Check() != nil {
		return 0, false
	}
	for rec, err := range l.decompressionBudget.Keys(ctx, batch) {
		if err == nil && rec.Offset == offset {
			return rec.Timestamp, true
		}
	}
	return 0, false
}
