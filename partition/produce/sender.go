package produce

import (
	"time"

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
