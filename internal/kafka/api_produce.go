package kafka

import (
	"context"
	"errors"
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
// client usually sees no error. With acks=0 there is no response.

// minProduceVersion is the lowest version of Produce that is served, because earlier ones use older
// record formats. The advertised range still starts at 0, since librdkafka compresses only then
// (KAFKA-18659).
const minProduceVersion = 3

// The timeout of a Produce request is clamped to this range.
const (
	minProduceTimeout = time.Second
	maxProduceTimeout = 30 * time.Second
)

// Attribute bits of a record batch. batchAttrControl marks a batch that holds a transaction marker.
const (
	batchAttrTransactional = 1 << 4
	batchAttrControl       = 1 << 5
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
		topic, code := c.authorizedTopic(ctx, samsa.OpWrite, reqTopic.Topic)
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
			writes = append(writes, partitionWrite{&topic, reqPart, respPart})
		}
	}
	if len(writes) == 1 { // the common case needs no goroutines and no closure
		c.producePartition(ctx, req, writes[0])
	} else {
		forEachWithWorkers(len(writes), produceParallelism, func(i int) { c.producePartition(ctx, req, writes[i]) })
	}
	if req.Acks == 0 {
		return nil // the client would mistake a response for that of its next request
	}
	return resp
}

// A partitionWrite is the work of a Produce request for one partition.
type partitionWrite struct {
	topic *partition.Topic
	req   *kmsg.ProduceRequestTopicPartition
	resp  *kmsg.ProduceResponseTopicPartition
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
		respPart.ErrorCode = errcode.FromSamsaCode(result.Code)
		if text := result.Code.Error(); respPart.ErrorCode != 0 {
			respPart.ErrorMessage = &text
		}
		if result.Code == partition.Unsupported {
			respPart.ErrorCode = errcode.UnsupportedCompressionType
		}
		if result.Code != partition.UnknownProducer {
			return
		}
	} else {
		respPart.BaseOffset = int64(result.First)
		c.warnIfKeysMispartitioned(ctx, *topic, appendReq.ID.Partition, batch)
	}
	if result.Code == partition.UnknownProducer { // the Java client recovers only if it learns the log start offset
		if _, start, _, err := c.listener.router.Bounds(ctx, topic.Config.Name, appendReq.ID.Partition); err == nil {
			respPart.LogStartOffset = int64(start)
		}
	}
}

// acksByValue maps the valid values of the acks field.
var acksByValue = map[int16]partition.Acks{-1: partition.AcksAll, 0: partition.AcksNone, 1: partition.AcksLeader}

// validateBatch returns a partition's records as a batch, or an error code and message.
func validateBatch(req *kmsg.ProduceRequest, records []byte) (log.Batch, int16, *string) {
	reject := func(code int16, text string) (log.Batch, int16, *string) { return nil, code, &text }
	if _, known := acksByValue[req.Acks]; !known {
		return reject(errcode.InvalidRequiredAcks, "acks may be -1, 0 or 1")
	}
	if len(records) < log.BatchOverhead {
		return reject(errcode.CorruptMessage, "the request has no whole batch of records")
	}
	if records[16] < 2 { // the magic byte, which has this position in all formats
		return reject(errcode.UnsupportedForMessageFormat, "record format 2 is needed: use a client for Kafka 0.11 or later")
	}
	batch := log.Batch(records) // the leader validates the rest
	if req.TransactionID != nil || batch.Attributes()&(batchAttrTransactional|batchAttrControl) != 0 {
		return reject(errcode.InvalidRequest, msgNoTransactions)
	}
	return batch, 0, nil
}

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
