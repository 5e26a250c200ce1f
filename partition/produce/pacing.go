package produce

import (
	"cmp"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/partition/window"
)

// warningLogInterval is the minimum time between two timeout warnings, and the period over which
// failed sends are aggregated for logging.
const warningLogInterval = time.Minute

// A roundTrip is the size and duration of an acknowledged attempt. The zero value means that the
// speed of the link is unknown.
type roundTrip struct {
	bytes int
	took  time.Duration
}

// predictsWithin reports whether a batch of the given size should be acknowledged within limit.
func (r roundTrip) predictsWithin(bytes int, limit time.Duration) bool {
	return r.bytes > 0 && float64(r.took)*max(1, float64(bytes)/float64(r.bytes)) <= float64(limit)
}

// maxTransactionBacklog is the time by which the small batches for a topic with KeyHistory may delay a
// transaction. Other sends can afford to wait, but a transaction would time out on a distant link.
const maxTransactionBacklog = time.Second

// noteTransactionBacklog ends the small batches for the rest of b's transaction if the sealed ones need
// more than maxTransactionBacklog at b's round trip. The caller holds mu.
func (q *partitionQueue) noteTransactionBacklog(b *batch, roundTrip time.Duration) {
	rounds := time.Duration(len(q.sealedBatches) / q.maxWindow())
	if rounds*roundTrip > maxTransactionBacklog {
		q.backloggedTransaction = b.transaction
	}
}

// isTransactionBacklogged requires mu.
func (q *partitionQueue) isTransactionBacklogged() bool {
	return q.backloggedTransaction != nil && q.backloggedTransaction == q.producer.transaction.Load()
}

// attemptTimeout returns the timeout for the first attempt of b as the oldest batch.
func (q *partitionQueue) attemptTimeout(b *batch) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.attemptTimeoutLocked(b) + busy.Slack()
}

// attemptTimeoutLocked returns the time after which an attempt of b counts as lost. A transport need
// not report a lost request, so a quarter of the delivery timeout is reserved for a retry, provided
// that the link has been fast enough for one. The caller holds mu.
func (q *partitionQueue) attemptTimeoutLocked(b *batch) time.Duration {
	timeout, total := q.sizeAndTimeoutTuner.Limit(), q.producer.cfg.DeliveryTimeout
	if reserve := total / 4; q.lastRoundTrip.predictsWithin(b.reservedBytes, reserve) {
		return min(timeout, total-reserve)
	}
	return timeout
}

// recordAck updates the pace after b was acknowledged by an attempt that took the given time.
func (q *partitionQueue) recordAck(now time.Time, b *batch, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastRoundTrip = roundTrip{bytes: b.reservedBytes, took: took}
	size := b.builder.Size()
	full := min(q.sizeAndTimeoutTuner.Bytes(), cmp.Or(b.topicLimit, q.topicBatchLimit()))
	if size < full { // extrapolate to a full batch
		took = time.Duration(float64(took) * float64(full) / float64(size))
	}
	if 2*size >= full { // the tuner would ignore the batch if the topic's limit is far below its own
		size = max(size, q.sizeAndTimeoutTuner.Bytes())
	}
	q.sizeAndTimeoutTuner.Arrived(size, took)
	q.lastAck = now
	q.canPipeline = !q.sizeAndTimeoutTuner.Slow() && 4*window.Limit*took <= q.sizeAndTimeoutTuner.Limit()
	q.adaptWindow()
	q.noteTransactionBacklog(b, q.lastRoundTrip.took)
}

// adaptWindow moves the limit on the batches in flight by one after an acknowledgement. Under a backlog, the limit
// thus doubles with each round trip, until the batches queue on the link for too long. The caller holds mu.
func (q *partitionQueue) adaptWindow() {
	limit := q.inFlightWindow.Limit()
	if q.canPipeline && len(q.sealedBatches) > 0 {
		limit++
	} else {
		limit--
	}
	q.inFlightWindow.SetLimit(min(limit, q.maxWindow()))
}

// maxWindow returns the number of small batches that have as many bytes as an ordinary window. The caller holds mu.
func (q *partitionQueue) maxWindow() int {
	if !q.topic.hasDeepWindow.Load() || !q.canPipeline {
		return window.Limit
	}
	return min(max(window.Limit*defaultBatchBytes/q.batchSizeLimit(), window.Limit), window.DeepLimit)
}

// A deliverySpeed classifies a written batch by the part of its delivery timeout that it has used.
type deliverySpeed int

const (
	deliveryFast   deliverySpeed = iota // nothing suggests a slow link
	deliveryPrompt                      // up to twice as many queued records would also arrive in time
	deliveryLate
)

// deliverySpeedOf classifies a batch that was written at the given age.
func (q *partitionQueue) deliverySpeedOf(age time.Duration) deliverySpeed {
	switch cfg := &q.producer.cfg; {
	case age > cfg.DeliveryTimeout/6:
		return deliveryLate
	case age > cfg.Linger+cfg.DeliveryTimeout/30:
		return deliveryPrompt
	}
	return deliveryFast
}

// recordQueueTimeout handles a batch that timed out before its first attempt. If earlier batches
// were written in the meantime, more records are queued than the cluster can accept in time, so the
// limit on pending bytes shrinks.
func (q *partitionQueue) recordQueueTimeout(b *batch) {
	p := q.producer
	opened := b.deadline.Add(-p.cfg.DeliveryTimeout)
	q.mu.Lock()
	progressing := q.lastAck.After(opened)
	q.mu.Unlock()
	if progressing && p.memoryBudget.halvePendingBytesLimit(opened) && p.timeoutLog.Allow(warningLogInterval) {
		p.cfg.Logger.Warn("records timed out behind others, fewer may wait", "topic", q.topic.name, "partition", q.id.Partition)
	}
}

// recordAttemptTimeout handles an attempt of b that timed out, which suggests a slow link. The
// partition's next batches get smaller, and after that get longer timeouts.
func (q *partitionQueue) recordAttemptTimeout(b *batch, after time.Duration) {
	q.mu.Lock()
	healthy := !q.sizeAndTimeoutTuner.Slow()
	q.sizeAndTimeoutTuner.TimedOut()
	q.canPipeline, q.lastRoundTrip = false, roundTrip{}
	next := q.sizeAndTimeoutTuner.Bytes()
	q.mu.Unlock()
	if !healthy || !q.producer.timeoutLog.Allow(warningLogInterval) {
		return
	}
	q.producer.cfg.Logger.Warn("batch timed out, next ones smaller", "topic", q.topic.name, "partition", q.id.Partition,
		"limit", after, "bytes", b.builder.Size(), "next_bytes", next)
}
