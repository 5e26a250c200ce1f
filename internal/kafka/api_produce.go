package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The bounds of how long a producer's request takes. The client names a time between them.
const (
	shortestProduce = time.Second
	longestProduce  = 30 * time.Second
)

// attrTransactional marks batches of a transaction, and attrControl its end.
const (
	attrTransactional = 1 << 4
	attrControl       = 1 << 5
)

// produce appends one batch to each partition that the request names.
func (c *conn) produce(ctx context.Context, r *kmsg.ProduceRequest) kmsg.Response {
	ctx = c.limit.begin(ctx, min(max(time.Duration(r.TimeoutMillis)*time.Millisecond, shortestProduce), longestProduce))
	defer c.limit.end()
	a := kmsg.NewPtrProduceResponse()
	a.Topics = make([]kmsg.ProduceResponseTopic, len(r.Topics))
	var writes []write
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.ProduceResponseTopicPartition, len(q.Partitions))
		topic, code := c.topicFor(ctx, samsa.OpWrite, q.Topic)
		if code == 0 && cluster.NotOwn(q.Topic) != nil {
			code = invalidTopic
		}
		for k := range q.Partitions {
			p, y := &q.Partitions[k], &x.Partitions[k]
			y.Default()
			y.Partition, y.BaseOffset, y.ErrorCode, y.ErrorRecords = p.Partition, -1, partitionOf(topic, p.Partition, code), []kmsg.ProduceResponseTopicPartitionErrorRecord{}
			if y.ErrorCode != 0 {
				continue
			}
			writes = append(writes, write{&topic, p, y})
		}
	}
	if len(writes) == 1 { // as usual: it needs no memory for other goroutines
		c.append(ctx, r, writes[0])
	} else {
		spread(len(writes), writeTogether, func(i int) { c.append(ctx, r, writes[i]) })
	}
	if r.Acks == 0 {
		return nil // the client would take an answer for the next one
	}
	return a
}

// A write is one partition of a request.
type write struct {
	topic  *partition.Topic
	ask    *kmsg.ProduceRequestTopicPartition
	answer *kmsg.ProduceResponseTopicPartition
}

// append appends a batch to a partition.
func (c *conn) append(ctx context.Context, r *kmsg.ProduceRequest, w write) {
	topic, p, y := w.topic, w.ask, w.answer
	batch, code, text := checked(r, p.Records)
	if code != 0 {
		y.ErrorCode, y.ErrorMessage = code, text
		return
	}
	req := partition.ProduceRequest{
		ID:    partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p.Partition)},
		Epoch: log.NoEpoch, Acks: acks[r.Acks], TimeoutMs: r.TimeoutMillis,
	}
	resp := c.l.write(ctx, req, batch)
	if resp.Code != partition.OK {
		y.ErrorCode = number(resp.Code)
		if text := resp.Code.Error(); y.ErrorCode != 0 {
			y.ErrorMessage = &text
		}
		if resp.Code == partition.Unsupported {
			y.ErrorCode = unsupportedCompression
		}
		if resp.Code != partition.UnknownProducer {
			return
		}
	} else {
		y.BaseOffset = int64(resp.First)
		c.checkKeys(ctx, *topic, req.ID.Partition, batch)
	}
	if resp.Code == partition.UnknownProducer { // the Java client goes on only if it knows the log's start
		if _, start, _, err := c.l.router.Bounds(ctx, topic.Config.Name, req.ID.Partition); err == nil {
			y.LogStartOffset = int64(start)
		}
	}
}

var acks = map[int16]partition.Acks{-1: partition.AcksAll, 0: partition.AcksNone, 1: partition.AcksLeader}

// checked returns the one batch of a request, or Kafka's number of what is wrong with it.
func checked(r *kmsg.ProduceRequest, records []byte) (log.Batch, int16, *string) {
	refuse := func(code int16, text string) (log.Batch, int16, *string) { return nil, code, &text }
	if _, known := acks[r.Acks]; !known {
		return refuse(invalidAcks, "acks may be -1, 0 or 1")
	}
	if len(records) < log.BatchOverhead {
		return refuse(corruptMessage, "the request has no whole batch of records")
	}
	if records[16] < 2 { // where all formats have their version
		return refuse(unsupportedFormat, "record format 2 is needed: use a client for Kafka 0.11 or later")
	}
	batch := log.Batch(records) // the leader checks the rest
	if r.TransactionID != nil || batch.Attributes()&(attrTransactional|attrControl) != 0 {
		return refuse(invalidRequest, noTransactions)
	}
	return batch, 0, nil
}

// write appends a batch. It tries again as long as the batch is certainly not in the log. If that is not known,
// it does so only for an idempotent producer, because leaders know which of its batches they have.
func (l *Listener) write(ctx context.Context, req partition.ProduceRequest, batch log.Batch) partition.ProduceResponse {
	last := partition.NotLeader // says that nothing was written
	for {
		_, changed := l.router.View.Changed()
		resp, err := l.router.Produce(ctx, req, batch)
		switch {
		case errors.Is(err, produce.ErrNotSent) || err == nil && moving(resp.Code):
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

// moving reports whether a refusal says only that a broker does not lead the partition yet, or no longer. A broker
// that has just started may not even know the topic.
func moving(c partition.Code) bool {
	return slices.Contains([]partition.Code{
		partition.NotLeader, partition.FencedEpoch, partition.UnknownEpoch, partition.NotAvailable, partition.UnknownTopic, partition.UnknownPartition,
	}, c)
}
