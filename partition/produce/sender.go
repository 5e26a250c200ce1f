package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// runSender delivers batches until the queue is empty. The caller must have claimed the sender
// role.
func (q *queue) runSender() {
	linger := q.producer.cfg.Linger > 0
	for {
		b := q.nextBatch(linger)
		if b == nil {
			return
		}
		q.deliver(b)
		linger = false // later records have already waited for the previous batch
	}
}

// releaseSender gives up the sender role, or passes it to a new goroutine if batches remain.
func (q *queue) releaseSender() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open != nil || len(q.sealed) > 0 || len(q.inFlight) > 0 {
		go q.drain()
		return
	}
	q.hasSender, q.flushing = false, false
	q.producer.senders.Done()
}

// drain is like runSender but never lingers, because the remaining batches have already waited.
func (q *queue) drain() {
	for b := q.nextBatch(false); b != nil; b = q.nextBatch(false) {
		q.deliver(b)
	}
}

// deliver sends b, the oldest batch in flight, until its outcome is final, and notifies its
// receivers.
func (q *queue) deliver(b *batch) outcome {
	var out outcome
	if b.count() > 0 {
		out = q.sendWithRetries(b)
	}
	now := time.Now()
	prompt := q.deliveredPromptly(q.countResults(now, b, out))
	q.producer.buffer.release(b.reservedBytes, out.err == nil && prompt) // before the callbacks, which may send more records
	q.producer.buffer.runCallbacks(b.reservedBytes, func() { b.notifyReceivers(q.topic.name, q.id, out) })
	q.completeBatch(b, out.err == nil)
	q.producer.recycleBatch(b, b.retry.bytesShared)
	return out
}

// sendWithRetries retries b until it is written, is rejected or must be abandoned. The attempt
// timeout doubles after each attempt that times out.
func (q *queue) sendWithRetries(b *batch) outcome {
	if a := b.pipelined; a != nil {
		<-a.done
		if a.verdict != window.Retry {
			return q.finalOutcome(b, &a.attempt)
		}
	}
	timeout := q.attemptTimeout()
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		now := time.Now()
		if reason := q.abandonReason(now, b); reason != nil {
			if reason == ErrTimeout && b.retry.lastErr == nil {
				q.recordQueueTimeout(b)
			}
			return q.failedOutcome(b, reason)
		}
		a := attempt{timeout: min(timeout, b.deadline.Sub(now))}
		q.sendAttempt(&q.contexts, b, &a)
		if a.verdict != window.Retry {
			return q.finalOutcome(b, &a)
		}
		if a.timedOut {
			q.recordAttemptTimeout(b, a.timeout)
			timeout = max(timeout, min(2*timeout, pace.Longest))
		}
		q.backOff(b, backoff)
	}
}

// finalOutcome converts the last attempt of b, which was written or rejected, to an outcome.
func (q *queue) finalOutcome(b *batch, a *attempt) outcome {
	if a.verdict == window.Refused {
		return q.failedOutcome(b, nil)
	}
	return outcome{first: a.resp.First, epoch: a.resp.Epoch}
}

// abandonReason returns the reason why b must not be attempted again, or nil.
func (q *queue) abandonReason(now time.Time, b *batch) error {
	switch {
	case q.producer.ctx.Err() != nil:
		return ErrClosed
	case b.allCanceled():
		return b.contexts[0].ctx.Err()
	case !now.Before(b.deadline):
		return ErrTimeout
	}
	return nil
}

// backOff waits before the next attempt.
func (q *queue) backOff(b *batch, backoff time.Duration) {
	if timeout := min(backoff, time.Until(b.deadline)); timeout > 0 {
		<-q.contexts.begin(b, timeout).Done()
		q.contexts.end()
	}
}

const (
	firstBackoff = 5 * time.Millisecond
	maxBackoff   = 250 * time.Millisecond
)

// An outcome is the final result of one batch.
type outcome struct {
	first log.Offset
	epoch log.Epoch
	err   *Error // nil if the batch was written at offset first
}

// A retryState summarizes the attempts made for one batch so far.
type retryState struct {
	attempted   bool  // at least one attempt was made
	bytesShared bool  // an attempt got no response, so a transport may still use the bytes
	lastErr     error // error of the last attempt
}

// recordAttempt updates the state with the result of one attempt.
func (t *retryState) recordAttempt(resp partition.ProduceResponse, err error) {
	switch {
	case errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded):
		t.lastErr = errNoResponse
	case err != nil:
		t.lastErr = err
	default:
		t.lastErr = resp.Code.Err()
	}
	t.attempted, t.bytesShared = true, t.bytesShared || err != nil
}

// failedOutcome returns the outcome of a batch that is abandoned for the given reason. If reason is
// nil, the batch failed with the error of its last attempt.
func (q *queue) failedOutcome(b *batch, reason error) outcome {
	err, last := reason, b.retry.lastErr
	switch {
	case reason == nil:
		err = last
	case last != nil:
		err = fmt.Errorf("%w: %w", reason, last)
	}
	return outcome{err: &Error{Topic: q.topic.name, Partition: q.id.Partition, Unknown: b.flight.InDoubt(), Err: err}}
}

// withCause returns an error like e that also matches reason.
func (e *Error) withCause(reason error) *Error {
	if errors.Is(e.Err, reason) {
		return e
	}
	return &Error{Topic: e.Topic, Partition: e.Partition, Unknown: e.Unknown, Err: fmt.Errorf("%w: %w", reason, e.Err)}
}
