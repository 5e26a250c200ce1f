package produce

import (
	"time"

	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// run sends one batch after another until the queue is empty. The caller has the
// role of the sender.
func (q *queue) run() {
	linger := q.producer.cfg.Linger > 0
	for {
		b := q.next(linger)
		if b == nil {
			return
		}
		q.deliver(b)
		linger = false // the batch before has been answered
	}
}

// handOver gives the role of the sender back, or to a goroutine if it is needed.
func (q *queue) handOver() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.open != nil || len(q.full) > 0 || len(q.flights) > 0 {
		go q.rest()
		return
	}
	q.active, q.hurry = false, false
	q.producer.senders.Done()
}

// rest is run for a queue with batches that have waited already.
func (q *queue) rest() {
	for b := q.next(false); b != nil; b = q.next(false) {
		q.deliver(b)
	}
}

// deliver sends b until its outcome is settled, and tells its senders. No other batch is older.
func (q *queue) deliver(b *batch) outcome {
	var out outcome
	if b.count() > 0 {
		out = q.send(b)
	}
	now := time.Now()
	prompt := q.prompt(q.count(now, b, out))
	q.producer.buffer.give(b.bytes, out.err == nil && prompt) // before the callbacks, which may send again
	q.producer.buffer.tell(b.bytes, func() { b.tell(q.topic.name, q.id, out) })
	q.landed(b, out.err == nil)
	q.producer.recycle(b, b.trial.unclean)
	return out
}

// send makes one attempt after another. If an attempt times out, the next one gets twice as
// long.
func (q *queue) send(b *batch) outcome {
	if a := b.beside; a != nil {
		<-a.done
		if a.verdict != window.Again {
			return q.outcome(b, &a.attempt)
		}
	}
	limit := q.limit()
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		now := time.Now()
		if reason := q.over(now, b); reason != nil {
			if reason == ErrTimeout && b.trial.last == nil {
				q.expired(b)
			}
			return q.fail(b, reason)
		}
		a := attempt{limit: min(limit, b.deadline.Sub(now))}
		q.try(&q.waits, b, &a)
		if a.verdict != window.Again {
			return q.outcome(b, &a)
		}
		if a.late {
			q.timedOut(b, a.limit)
			limit = max(limit, min(2*limit, pace.Longest))
		}
		q.pause(b, backoff)
	}
}

// outcome returns what a final attempt has brought.
func (q *queue) outcome(b *batch, a *attempt) outcome {
	if a.verdict == window.Refused {
		return q.fail(b, nil)
	}
	return outcome{first: a.resp.First, epoch: a.resp.Epoch}
}

// over returns why there may be no further attempt, or nil.
func (q *queue) over(now time.Time, b *batch) error {
	switch {
	case q.producer.ctx.Err() != nil:
		return ErrClosed
	case b.unwanted():
		return b.contexts[0].ctx.Err()
	case !now.Before(b.deadline):
		return ErrTimeout
	}
	return nil
}

// pause waits before the next attempt.
func (q *queue) pause(b *batch, backoff time.Duration) {
	if limit := min(backoff, time.Until(b.deadline)); limit > 0 {
		<-q.waits.begin(b, limit).Done()
		q.waits.end()
	}
}
