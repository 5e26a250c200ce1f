package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Produce, versions 3 to 12.
//
// Appends one record batch to each partition, concurrently, and requires OpWrite on the topic. Only
// record format 2 is accepted, and writes to the offsets topic are rejected. A transactional batch
// also requires OpTransact, and always waits for all replicas. In version 12 it adds its partition to
// the transaction.
//
// If a partition changes its leader, the listener retries until the request times out, so the
// client usually sees no error. With acks=0 there is no response, so an error is only logged.
// Kafka closes the connection, which also loses the valid requests that follow on it.
//
// A request has two steps. The first appends the batches whose leader is the listener's own broker.
// The second waits for their acknowledgements, and forwards or retries the others. If it has only to
// wait, it runs in the connection's pipeline; see produce_pipeline.go.

// minProduceVersion is the lowest version of Produce that is served, because earlier ones use older
// record formats. The advertised range still starts at 0, since librdkafka compresses only then
// (KAFKA-18659).
const minProduceVersion = 3

// The timeout of a Produce request is clamped to this range.
const (
	minProduceTimeout = time.Second
	maxProduceTimeout = 30 * time.Second
)

// A pendingProduce is a Produce request after its first step. finishProduce completes the response.
type pendingProduce struct {
	*kmsg.ProduceResponse
	req     *kmsg.ProduceRequest
	writes  []partitionWrite
	timeout time.Duration // what the first step has left of the request's timeout
}

// needsAttempt reports whether the first step has left a batch that must be forwarded or retried.
func (p *pendingProduce) needsAttempt() bool {
	return slices.ContainsFunc(p.writes, func(w partitionWrite) bool { return w.batch != nil && w.awaitAcks == nil })
}

// A partitionWrite is the work of a Produce request for one partition.
type partitionWrite struct {
	whole *kmsg.ProduceRequest
	topic *partition.Topic
	req   *kmsg.ProduceRequestTopicPartition
	resp  *kmsg.ProduceResponseTopicPartition

	maxRecordErrors int // the partition's share of maxRecordErrors

	batch     log.Batch                            // nil once resp is complete
	result    partition.ProduceResponse            // of the latest attempt
	awaitAcks func(context.Context) partition.Code // set if the batch is in the log, but result is not final
}

// handleProduce returns a *pendingProduce if the second step belongs in the pipeline.
func (c *conn) handleProduce(ctx context.Context, req *kmsg.ProduceRequest) kmsg.Response {
	isFirst := c.pipeline.isEmpty()
	if isFirst {
		c.pipeline.metadataOutdated = c.listener.router.View.Outdated()
	}
	p := c.startProduce(ctx, req)
	awaitsAcks := slices.ContainsFunc(p.writes, func(w partitionWrite) bool { return w.awaitAcks != nil })
	if !p.needsAttempt() && (awaitsAcks || !isFirst) {
		return p
	}
	_ = c.pipeline.drain() // serveRequest checks the error
	return c.finishProduce(ctx, p, &c.requestDeadline, &c.requestMemory)
}

// startProduce is the first step of a request.
func (c *conn) startProduce(ctx context.Context, req *kmsg.ProduceRequest) *pendingProduce {
	began, timeout := time.Now(), min(max(time.Duration(req.TimeoutMillis)*time.Millisecond, minProduceTimeout), maxProduceTimeout)
	ctx = c.requestDeadline.start(ctx, timeout)
	defer c.requestDeadline.stop()
	resp, writes := c.planProduce(ctx, req)
	if len(writes) == 1 { // the common case needs no goroutines and no closure
		c.startWrite(ctx, req, &writes[0])
	} else {
		forEachWithWorkers(len(writes), produceParallelism, func(i int) { c.startWrite(ctx, req, &writes[i]) })
	}
	return &pendingProduce{resp, req, writes, timeout - time.Since(began)}
}

// planProduce returns the response with the errors that the metadata and the client's permissions
// imply, and a write for each of the other partitions.
func (c *conn) planProduce(ctx context.Context, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, []partitionWrite) {
	resp := kmsg.NewPtrProduceResponse()
	resp.Topics = make([]kmsg.ProduceResponseTopic, len(req.Topics))
	var writes []partitionWrite
	transactionCode := c.checkTransactionalProduce(ctx, req.TransactionID)
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(reqTopic.Partitions))
		writes = slices.Grow(writes, len(reqTopic.Partitions))
		needed := onTopic(acl.Write, reqTopic.Topic)
		topic, code := unknownIfInvalid(c.authorizedTopic(ctx, needed))
		if code == 0 && cluster.CheckNotInternal(reqTopic.Topic) != nil {
			code = errcode.InvalidTopic
		}
		if transactionCode != 0 {
			code, needed = transactionCode, onTransaction(acl.Write, *req.TransactionID)
		}
		for k := range reqTopic.Partitions {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			respPart.BaseOffset = -1
			respPart.ErrorCode = partitionError(topic, reqPart.Partition, code)
			respPart.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{}
			if respPart.ErrorCode != 0 {
				respPart.ErrorMessage = c.denialMessage(needed)
				c.listener.failedBatches.record(reqTopic.Topic, reqPart.Partition, reqPart.Records, respPart.ErrorCode)
				continue
			}
			writes = append(writes, partitionWrite{whole: req, topic: &topic, req: reqPart, resp: respPart})
		}
	}
	for i := range writes {
		writes[i].maxRecordErrors = maxRecordErrors / len(writes)
	}
	return resp, writes
}

// startWrite validates one partition's batch, and appends it if the listener's own broker is the
// leader. It completes the write if the result is final.
func (c *conn) startWrite(ctx context.Context, req *kmsg.ProduceRequest, w *partitionWrite) {
	if w.batch, w.resp.ErrorCode, w.resp.ErrorMessage = validateBatch(req, w.req.Records); w.batch == nil {
		return
	}
	w.result.Code = partition.NotLeader // implies that nothing was written
	router, appendReq := c.listener.router, c.appendRequest(req, w)
	st, known := router.View.State(appendReq.ID)
	if !known || c.pipeline.metadataOutdated.Load() {
		return
	}
	if result, wait, ok := router.StartProduce(ctx, st, appendReq, w.batch); ok {
		if w.result, w.awaitAcks = result, wait; wait == nil && !w.shouldRetry() {
			c.completeWrite(ctx, w)
		}
	}
}

// finishProduce is the second step of a request that holds mem. It returns the response, or nil if
// the client expects none.
func (c *conn) finishProduce(ctx context.Context, p *pendingProduce, deadline *reusableDeadline, mem *requestMemory) kmsg.Response {
	if slices.ContainsFunc(p.writes, func(w partitionWrite) bool { return w.batch != nil }) {
		ctx = deadline.start(ctx, p.timeout)
		defer deadline.stop()
	}
	var unfinished []*partitionWrite
	timedOut, needsAttempt := false, p.needsAttempt()
	for i := range p.writes {
		w := &p.writes[i]
		if !needsAttempt { // otherwise this wait would delay the attempts, or use up their time
			c.awaitWrite(ctx, w)
		}
		if w.batch != nil {
			unfinished = append(unfinished, w)
		}
		timedOut = timedOut || w.result.Code == partition.TimedOut
	}
	mem.reusable = len(unfinished) == 0 && !timedOut // a transport may keep a forwarded batch, and a replica one that timed out
	if len(unfinished) > 0 {
		forEachWithWorkers(len(unfinished), produceParallelism, func(i int) { c.finishWrite(ctx, p.req, unfinished[i]) })
	}
	if p.req.Acks == 0 {
		if err := firstProduceError(p.ProduceResponse); err != nil && c.listener.shouldWarn("acks=0", c.clientID) {
			c.log(slog.LevelWarn, "records with acks=0 dropped", "error", err)
		}
		return nil // the client would mistake a response for that of its next request
	}
	return p.ProduceResponse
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

// acksByValue maps the valid values of the acks field.
var acksByValue = map[int16]partition.Acks{-1: partition.AcksAll, 0: partition.AcksNone, 1: partition.AcksLeader}

// appendRequest returns the request for the partition's leader.
func (c *conn) appendRequest(req *kmsg.ProduceRequest, w *partitionWrite) partition.ProduceRequest {
	out := partition.ProduceRequest{
		ID:    partition.ID{Topic: w.topic.ID, Partition: partition.PartitionID(w.req.Partition)},
		Epoch: log.NoEpoch, Acks: acksByValue[req.Acks], TimeoutMs: req.TimeoutMillis,
	}
	if w.batch.Transactional() {
		out.Transaction, out.Join, out.Acks = *req.TransactionID, usesSecondProtocol(req), partition.AcksAll
	}
	c.listener.allowResumption(&out, w)
	return out
}

// shouldRetry reports whether the latest attempt calls for another. That is so if the leader has
// changed or the transaction is not ready, and the batch has certainly not been appended. If the outcome
// is unknown, it is so only for an idempotent producer, whose duplicates the leader detects.
func (w *partitionWrite) shouldRetry() bool {
	code := w.result.Code
	return isLeaderChange(code) || code == partition.TransactionCompleting || code.OutcomeUnknown() && w.batch.ProducerID() >= 0
}

// awaitWrite waits for the acknowledgement of a batch that the first step has appended, if that is
// outstanding. It completes the write if it has succeeded.
func (c *conn) awaitWrite(ctx context.Context, w *partitionWrite) {
	if w.awaitAcks == nil {
		return
	}
	if w.result.Code, w.awaitAcks = w.awaitAcks(ctx), nil; w.result.Code == partition.OK {
		c.completeWrite(ctx, w)
	}
}

// finishWrite sends the batch to the partition's leader until the result is final or ctx is done,
// and completes the write.
func (c *conn) finishWrite(ctx context.Context, req *kmsg.ProduceRequest, w *partitionWrite) {
	if c.awaitWrite(ctx, w); w.batch == nil {
		return
	}
	router := c.listener.router
	expired := partition.NotLeader // the code if ctx ends; this one implies that nothing was written
	var changed <-chan struct{}
	for attempt := 0; w.shouldRetry(); attempt++ {
		if w.result.Code.OutcomeUnknown() {
			expired = partition.TimedOut
		} else if w.result.Code == partition.TransactionCompleting && expired != partition.TimedOut {
			expired = w.result.Code
		}
		if attempt > 0 && router.Pause(ctx, changed) != nil {
			w.result = partition.ProduceResponse{Code: expired}
			break
		}
		_, changed = router.View.Changed()
		var err error
		switch w.result, err = router.Produce(ctx, c.appendRequest(req, w), w.batch); {
		case errors.Is(err, produce.ErrNotSent):
			w.result.Code = partition.NotLeader
		case err != nil && w.result.Code != partition.Denied:
			w.result.Code = partition.TimedOut
		}
	}
	c.completeWrite(ctx, w)
}

// completeWrite fills in the partition's response from the final result.
func (c *conn) completeWrite(ctx context.Context, w *partitionWrite) {
	batch := w.batch
	c.listener.failedBatches.record(w.topic.Config.Name, w.req.Partition, batch, errcode.FromSamsaCode(w.result.Code))
	if w.batch = nil; w.result.Code != partition.OK {
		c.listener.reportRejection(ctx, w, batch, w.result.Code)
		c.warnIfKeysRejected(w)
		if w.result.Reason != "" {
			w.resp.ErrorMessage = new(w.result.Reason)
		}
		return
	}
	w.resp.BaseOffset, w.resp.LogStartOffset = int64(w.result.First), int64(w.result.Start)
	if w.result.AppendTime != 0 {
		w.resp.LogAppendTime = w.result.AppendTime
	}
	c.warnIfKeysMispartitioned(ctx, *w.topic, partition.PartitionID(w.req.Partition), batch)
}
