package produce

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/diskfull"
	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// A sendAttempt is one call of [Cluster.Produce].
type sendAttempt struct {
	timeout     time.Duration
	resultClass window.Verdict
	resp        partition.ProduceResponse
	timedOut    bool // the attempt or the leader's wait for the ISR timed out
	failedEarly bool // the leader was unreachable or responded with an error, before any timeout
}

// A pipelinedAttempt is an attempt of a batch that is sent while older batches are in
// flight. It is reused for later batches.
type pipelinedAttempt struct {
	sendAttempt
	contextCache attemptContextCache
	done         chan struct{} // buffered; signals the end of the attempt to the sender
}

// runSendAttempt makes one attempt to send b. It runs on the calling goroutine, because a handoff
// would double the cost of sending a single record. It therefore relies on [Cluster.Produce] to
// return when its context ends.
func (q *partitionQueue) runSendAttempt(w *attemptContextCache, b *batch, a *sendAttempt) {
	data := b.encode(q.beginAttempt(b), q.producer.cfg.Compression)
	began := q.producer.clock.now()
	ctx := w.acquireContext(b, a.timeout)
	resp, verdict, err := q.sendAndClassify(ctx, b, q.newRequest(b, a.timeout), data)
	w.releaseContext()
	a.resp = resp
	a.resultClass = verdict
	q.endAttempt(b, a, began, err)
}

// newRequest returns the request for an attempt of b, which must be encoded.
func (q *partitionQueue) newRequest(b *batch, timeout time.Duration) partition.ProduceRequest {
	return partition.ProduceRequest{
		ID: q.id, Epoch: log.NoEpoch, Acks: q.producer.cfg.Acks,
		TimeoutMs: int32(leaderTimeout(timeout).Milliseconds()),
		Built:     b.sizeIfValidationSkippable(),
	}
}

// leaderTimeout returns the leader's timeout for an attempt. It is slightly shorter, so that a
// TimedOut response arrives in time.
func leaderTimeout(timeout time.Duration) time.Duration {
	return min(max(1, (timeout-timeout/16)/time.Millisecond), math.MaxInt32) * time.Millisecond
}

// hasTimedOut reports whether a, which ended with err, has used up its time. The code alone does not
// show that: the client's own broker also responds with TimedOut if its wait is canceled, as it is
// when the leader changes.
func (a *sendAttempt) hasTimedOut(took time.Duration, err error) bool {
	if a.resp.Code == partition.TimedOut {
		limit := leaderTimeout(a.timeout)
		return took >= limit-limit/16 // the leader's clock may be faster
	}
	return err != nil && took >= a.timeout && !errors.Is(err, ErrNotSent)
}

// endAttempt completes a, whose response and class are set, and adapts the queue's pace to it.
func (q *partitionQueue) endAttempt(b *batch, a *sendAttempt, began time.Time, err error) {
	ended, code := q.producer.clock.now(), a.resp.Code
	took := ended.Sub(began)
	if err == nil && (code == partition.UnknownTopic || code == partition.TopicDeleted) {
		q.producer.invalidateTopic(q.topic)
	}
	a.timedOut = a.hasTimedOut(took, err)
	a.failedEarly = code != partition.TimedOut && took < a.timeout && (errors.Is(err, ErrNotSent) || code != partition.OK)
	if a.resultClass == window.Written {
		q.recordAck(ended, b, took)
	}
}

// sendAndClassify sends the bytes of b once, records the result in b, and classifies it.
func (q *partitionQueue) sendAndClassify(ctx context.Context, b *batch, req partition.ProduceRequest, data log.Batch) (partition.ProduceResponse, window.Verdict, error) {
	if b.condition != nil {
		return q.sendIfAndClassify(ctx, b, req, data)
	}
	if b.transaction != nil {
		req.Transaction, req.Join, req.DeferJoin = b.transaction.name, true, b.transaction.wrote != nil
	}
	resp, err := q.produce(ctx, req, data)
	return resp, q.recordResponse(b, resp, err), err
}

// recordResponse records the result of an attempt in b and in the window, and classifies it.
func (q *partitionQueue) recordResponse(b *batch, resp partition.ProduceResponse, err error) window.Verdict {
	b.transaction.recordAttempt(q.id, resp.Code, err)
	b.retry.recordAttempt(resp, err)
	return q.classifyAttemptResult(b, resp.Code, err)
}

// beginAttempt records the start of an attempt in the window, and returns the ID to send b with.
func (q *partitionQueue) beginAttempt(b *batch) window.BatchID {
	if b.condition != nil {
		return b.condition.batchID
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inFlightWindow.Begin(&b.inFlightState)
}

func (q *partitionQueue) classifyAttemptResult(b *batch, code partition.Code, err error) window.Verdict {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch injected, ok := errors.AsType[injectedError](err); {
	case ok:
		if injected.outcomeUnknown {
			q.inFlightWindow.Lost(&b.inFlightState)
		}
		return window.Refused
	case errors.Is(err, ErrNotSent):
		return q.inFlightWindow.NotSent()
	case err != nil && code != partition.Denied: // the error of a denial only explains its code
		return q.inFlightWindow.Lost(&b.inFlightState)
	}
	if code == partition.DiskFull && b.failsOnFullDisk() {
		return window.Refused
	}
	return q.inFlightWindow.Answered(&b.inFlightState, code)
}

func (b *batch) failsOnFullDisk() bool {
	return slices.ContainsFunc(b.recordContexts, func(c recordContext) bool { return c.ctx.Err() == nil && diskfull.ForbidsRetry(c.ctx) })
}

// nextBatchToPipeline dispatches a sealed batch for sending alongside those in flight. It returns
// nil if there is none, if the window is full, if the link is too slow for pipelining, or if a
// conditional batch is involved. The caller holds mu, and must pass the batch to sendPipelinedBatch.
func (q *partitionQueue) nextBatchToPipeline() *batch {
	if len(q.inFlight) == 0 || len(q.sealedBatches) == 0 || !q.canPipeline || !q.inFlightWindow.CanSend() {
		return nil
	}
	if q.inFlight[0].condition != nil || q.sealedBatches[0].condition != nil {
		return nil
	}
	b := q.dispatchOldestBatch()
	if b.sendableRecordCount() == 0 {
		return nil
	}
	if n := len(q.reusableAttempts); n > 0 {
		b.pipelinedAttempt, q.reusableAttempts = q.reusableAttempts[n-1], q.reusableAttempts[:n-1]
	} else {
		b.pipelinedAttempt = &pipelinedAttempt{contextCache: attemptContextCache{parent: q.producer.ctx}, done: make(chan struct{}, 1)}
	}
	q.preparePipelinedAttempt(b)
	return b
}

// preparePipelinedAttempt requires mu.
func (q *partitionQueue) preparePipelinedAttempt(b *batch) {
	b.pipelinedAttempt.sendAttempt = sendAttempt{timeout: min(q.attemptTimeoutLocked(b), time.Until(b.deadline))}
}

// pipelineFailedBatches gives the later batches of a deep window another attempt, after the retry of the oldest
// has succeeded. One round trip for each would use up their delivery timeout. Only the sender may call it.
func (q *partitionQueue) pipelineFailedBatches() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.inFlight) <= window.Limit || !q.canPipeline {
		return
	}
	now := q.producer.clock.now()
	for _, b := range q.inFlight[1:] {
		a := b.pipelinedAttempt
		if a == nil || len(a.done) == 0 {
			continue
		}
		<-a.done
		if a.resultClass != window.Retry || q.abandonReason(now, b) != nil {
			a.done <- struct{}{} // for sendWithRetries
			continue
		}
		q.preparePipelinedAttempt(b)
		go q.sendPipelinedBatch(b)
	}
}

// sendPipelinedBatch makes an attempt for a batch that is not the oldest yet.
func (q *partitionQueue) sendPipelinedBatch(b *batch) {
	stack.Grow()
	q.runSendAttempt(&b.pipelinedAttempt.contextCache, b, &b.pipelinedAttempt.sendAttempt)
	b.pipelinedAttempt.done <- struct{}{}
}
