package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Produce, versions 3 to 11.
//
// Appends one record batch to each partition, concurrently, and requires OpWrite on the topic. Only
// record format 2 is accepted. Transactional batches and writes to the offsets topic are rejected.
// If a partition changes its leader, the listener retries until the request times out, so the
// client usually sees no error. With acks=0 there is no response, so an error is only logged.
// Kafka closes the connection, which also loses the valid requests that follow on it.

// minProduceVersion is the lowest version of Produce that is served, because earlier ones use older
// record formats. The advertised range still starts at 0, since librdkafka compresses only then
// (KAFKA-18659).
const minProduceVersion = 3

// The timeout of a Produce request is clamped to this range.
const (
	minProduceTimeout = time.Second
	maxProduceTimeout = 30 * time.Second
)

func (c *conn) handleProduce(ctx context.Context, req *kmsg.ProduceRequest) kmsg.Response {
	ctx = c.requestDeadline.start(ctx, min(max(time.Duration(req.TimeoutMillis)*time.Millisecond, minProduceTimeout), maxProduceTimeout))
	defer c.requestDeadline.stop()
	resp := kmsg.NewPtrProduceResponse()
	resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	var writes []partitionWrite
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := unknownIfInvalid(c.authorizedTopic(ctx, samsa.OpWrite, reqTopic.Topic))
		if code == 0 && cluster.CheckNotInternal(reqTopic.Topic) != nil {
			code = errcode.InvalidTopic
		}
		for k := range reqTopic.Partitions {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.BaseOffset = -1
			respPart.ErrorCode = partitionError(topic, reqPart.Partition, code)
			respPart.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{}
			if respPart.ErrorCode != 0 {
				continue
			}
			writes = append(writes, partitionWrite{topic: &topic, req: reqPart, resp: respPart})
		}
	}
	for i := range writes {
		writes[i].maxRecordErrors = maxRecordErrors / len(writes)
	}
	if len(writes) == 1 { // the common case needs no goroutines and no closure
		c.producePartition(ctx, req, writes[0])
	} else {
		forEachWithWorkers(len(writes), produceParallelism, func(i int) { c.producePartition(ctx, req, writes[i]) })
	}
	if req.Acks == 0 {
		if err := firstProduceError(resp); err != nil && c.listener.shouldWarn("acks=0", c.clientID) {
			c.log(slog.LevelWarn, "records with acks=0 dropped", "error", err)
		}
		return nil // the client would mistake a response for that of its next request
	}
	return resp
}

// firstProduceError describes the first partition of resp that has failed, or returns nil.
func firstProduceError(resp *kmsg.ProduceResponse) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				continue
			}
			reason := "the partition does not exist, or the client may not write to it"
			if p.ErrorMessage != nil {
				reason = *p.ErrorMessage
			}
			return fmt.Errorf("partition %.300s/%d: error code %d: %s", t.Topic, p.Partition, p.ErrorCode, reason)
		}
	}
	return nil
}

// A partitionWrite is the work of a Produce request for one partition.
type partitionWrite struct {
	topic *partition.Topic
	req   *kmsg.ProduceRequestTopicPartition
	resp  *kmsg.ProduceResponseTopicPartition

	maxRecordErrors int // the partition's share of maxRecordErrors
}

// producePartition validates and appends one partition's batch, and fills in its response.
func (c *conn) producePartition(ctx context.Context, req *kmsg.ProduceRequest, w partitionWrite) {
	topic, reqPart, respPart := w.topic, w.req, w.resp
	batch, code, text := validateBatch(req, reqPart.Records)
	if code != 0 {
		respPart.ErrorCode, respPart.ErrorMessage = code, text
		return
	}
	appendReq := partition.ProduceRequest{
		ID:    partition.ID{Topic: topic.ID, Partition: partition.PartitionID(reqPart.Partition)},
		Epoch: log.NoEpoch, Acks: acksByValue[req.Acks], TimeoutMs: req.TimeoutMillis,
	}
	result := c.listener.appendWithRetry(ctx, appendReq, batch)
	if result.Code != partition.OK {
		c.listener.reportRejection(ctx, w, batch, result.Code)
		return
	}
	respPart.BaseOffset, respPart.LogStartOffset = int64(result.First), int64(result.Start)
	if result.AppendTime != 0 {
		respPart.LogAppendTime = result.AppendTime
	}
	c.warnIfKeysMispartitioned(ctx, *topic, appendReq.ID.Partition, batch)
}

// acksByValue maps the valid values of the acks field.
var acksByValue = map[int16]partition.Acks{-1: partition.AcksAll, 0: partition.AcksNone, 1: partition.AcksLeader}

// appendWithRetry sends a batch to the partition's leader. It retries as long as the batch has
// certainly not been appended. If the outcome is unknown, it retries only for an idempotent
// producer, whose duplicates the leader detects.
func (l *Listener) appendWithRetry(ctx context.Context, req partition.ProduceRequest, batch log.Batch) partition.ProduceResponse {
	last := partition.NotLeader // implies that nothing was written
	for {
		_, changed := l.router.View.Changed()
		resp, err := l.router.Produce(ctx, req, batch)
		switch {
		case errors.Is(err, produce.ErrNotSent) || err == nil && isLeaderChange(resp.Code):
		case err != nil || resp.Code.OutcomeUnknown():
			if err != nil {
				resp.Code = partition.TimedOut
			}
			if last = partition.TimedOut; batch.ProducerID() < 0 {
				return resp
			}
		default:
			return resp
		}
		if l.router.Pause(ctx, changed) != nil {
			return partition.ProduceResponse{Code: last}
		}
	}
}
