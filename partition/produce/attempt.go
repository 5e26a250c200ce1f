package produce

import (
	"errors"
	"math"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// An attempt is one call of [Cluster.Produce].
type attempt struct {
	timeout  time.Duration
	verdict  window.Verdict
	resp     partition.ProduceResponse
	timedOut bool // the attempt or the leader's wait for the ISR timed out
}

// A pipelinedAttempt is the first attempt of a batch that is sent while older batches are in
// flight. It is reused for later batches.
type pipelinedAttempt struct {
	attempt
	contexts contextCache
	done     chan struct{} // buffered; signals the end of the attempt to the sender
}

// sendAttempt makes one attempt to send b. It runs on the calling goroutine, because a handoff
// would double the cost of sending a single record. It therefore relies on [Cluster.Produce] to
// return when its context ends.
func (q *queue) sendAttempt(w *contextCache, b *batch, a *attempt) {
	data := b.encode(q.beginAttempt(b), q.producer.cfg.Compression)
	began := time.Now()
	ctx := w.begin(b, a.timeout)
	resp, err := q.producer.cluster.Produce(ctx, partition.ProduceRequest{
		ID: q.id, Epoch: log.NoEpoch, Acks: q.producer.cfg.Acks,
		// The leader's timeout is slightly shorter, so that its TimedOut response arrives in time.
		TimeoutMs: int32(min(max(1, (a.timeout-a.timeout/16)/time.Millisecond), math.MaxInt32)),
		Built:     b.trustedSize(),
	}, data)
	w.end()
	ended := time.Now()
	took := ended.Sub(began)
	b.retry.recordAttempt(resp, err)
	if err == nil && (resp.Code == partition.UnknownTopic || resp.Code == partition.TopicDeleted) {
		q.producer.invalidateTopic(q.topic)
	}
	a.resp = resp
	a.timedOut = resp.Code == partition.TimedOut || err != nil && took >= a.timeout && !errors.Is(err, ErrNotSent)
	a.verdict = q.classifyAttempt(b, resp.Code, err)
	if a.verdict == window.Written {
		q.recordAck(ended, b, took)
	}
}

// beginAttempt records the start of an attempt in the window, and returns the ID to send b with.
func (q *queue) beginAttempt(b *batch) window.BatchID {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.window.Begin(&b.flight)
}

func (q *queue) classifyAttempt(b *batch, code partition.Code, err error) window.Verdict {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case errors.Is(err, ErrNotSent):
		return q.window.NotSent()
	case err != nil:
		return q.window.Lost(&b.flight)
	}
	return q.window.Answered(&b.flight, code)
}

// nextPipelined dispatches a sealed batch for sending alongside those in flight. It returns nil if
// there is none, if the window is full, or if the link is too slow for pipelining. The caller holds
// mu, and must pass the batch to sendPipelined.
func (q *queue) nextPipelined() *batch {
	if len(q.inFlight) == 0 || len(q.sealed) == 0 || !q.canPipeline || !q.window.CanSend() {
		return nil
	}
	b := q.dispatch()
	if b.count() == 0 {
		return nil
	}
	if n := len(q.idleAttempts); n > 0 {
		b.pipelined, q.idleAttempts = q.idleAttempts[n-1], q.idleAttempts[:n-1]
	} else {
		b.pipelined = &pipelinedAttempt{contexts: contextCache{parent: q.producer.ctx}, done: make(chan struct{}, 1)}
	}
	b.pipelined.attempt = attempt{timeout: min(q.pace.Limit(), time.Until(b.deadline))}
	return b
}

// sendPipelined makes the single attempt that a batch gets before it is the oldest.
func (q *queue) sendPipelined(b *batch) {
	q.sendAttempt(&b.pipelined.contexts, b, &b.pipelined.attempt)
	b.pipelined.done <- struct{}{}
}
