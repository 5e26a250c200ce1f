package produce

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// A queue accumulates the records of one partition. It has no permanent goroutine. At most one
// goroutine at a time is the queue's sender, which delivers its batches. A caller that adds a
// record to a queue without a sender claims that role, and either sends the batch itself or starts
// a goroutine that remains the sender until the queue is empty.
type queue struct {
	producer *Producer
	topic    *topic
	id       partition.ID

	mu             sync.Mutex // guards the fields below; never held while blocking
	hasSender      bool
	retired        bool     // the topic was deleted, and the producer has dropped this queue
	flushing       bool     // a flush is waiting, so the sender must not linger
	lastOpened     uint64   // number of the most recently opened batch
	lastDispatched uint64   // number of the most recently dispatched batch
	open           *batch   // the batch that accepts records; nil if there is none
	sealed         []*batch // batches that accept no more records and await dispatch, oldest first
	wake           chan struct{}
	sizeHint       batchSizeHint // preallocation for the next batch
	pace           pace.Pace     // adapts batch size and timeout to the link to the leader
	canPipeline    bool          // the link is fast enough for several batches in flight
	lastAck        time.Time     // when the last batch was acknowledged

	inFlight   []*batch // oldest first; the sender is working on the first
	window     window.Window
	expectedID window.BatchID // the ID that the open batch will probably get

	contexts     contextCache        // for the sender's attempts and backoffs
	idleAttempts []*pipelinedAttempt // for reuse by later pipelined batches
}

// An addResult describes the work that adding records leaves for the caller to do after releasing
// the queue's lock.
type addResult struct {
	batchNumber  uint64         // number of the batch that holds the records
	becameSender bool           // the caller has claimed the sender role
	toDeliver    *batch         // batch that the caller must deliver, if it asked to; may be nil
	toPrebuild   *batch         // full batch that the caller must prebuild; may be nil
	expectedID   window.BatchID // the ID that toPrebuild will probably get
	pipelined    *batch         // batch that the caller must pass to sendPipelined; may be nil
}

// prebuild prebuilds the batch that the caller found full, if any. It runs without the queue's
// lock, so that other callers can fill the next batch meanwhile.
func (res *addResult) prebuild(c log.Compression) {
	if res.toPrebuild != nil {
		res.toPrebuild.prebuild(res.expectedID, c)
	}
}

// add appends an admitted record and fills in res, which must be zero. If now is set and the queue
// has no sender, the caller becomes the sender and the record's batch is dispatched immediately.
func (q *queue) add(ctx context.Context, rec *Record, size int, done Receiver, now bool, res *addResult) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.ensureSpace(size, res); err != nil {
		return err
	}
	q.open.add(ctx, rec, size, done)
	q.afterAdd(res)
	if res.becameSender && now {
		res.toDeliver = q.dispatch()
	}
	return nil
}

// batchLimit returns the size at which a batch is full. The caller holds mu.
func (q *queue) batchLimit() int { return min(q.pace.Bytes(), int(q.topic.maxBatchBytes.Load())) }

// ensureSpace makes sure that the open batch can take size more bytes, sealing it and opening
// another if it is too full or too old. The caller holds mu.
func (q *queue) ensureSpace(size int, res *addResult) error {
	if q.producer.closed.Load() {
		return ErrClosed
	}
	if q.retired {
		return partition.TopicDeleted
	}
	if q.open != nil && q.open.builder.Count() > 0 && (q.open.builder.Size()+size > q.batchLimit() || q.openBatchTooOld()) {
		res.toPrebuild, res.expectedID = q.open, q.expectedID
		res.toPrebuild.prebuildDone = make(chan struct{})
		q.seal()
	}
	res.batchNumber = q.openBatch().number
	return nil
}

// openBatchTooOld reports whether the open batch has been queued behind others for more than an
// eighth of the delivery timeout. A record added to it would get only the remaining time. The
// caller holds mu.
func (q *queue) openBatchTooOld() bool {
	if len(q.inFlight)+len(q.sealed) == 0 {
		return false
	}
	clock := &q.producer.clock
	if n := q.open.builder.Count(); n < 16 || n%16 == 0 {
		clock.timestamp(Now) // records with explicit timestamps do not advance the clock
	}
	return clock.coarseElapsed()-q.open.openedAt > q.producer.cfg.DeliveryTimeout/8
}

// afterAdd seals the open batch if it is full, and records in res which sends the caller must
// start. The caller holds mu.
func (q *queue) afterAdd(res *addResult) {
	if q.open.builder.Size() >= q.batchLimit() {
		q.seal()
	}
	res.pipelined = q.nextPipelined()
	res.becameSender = q.claimSender()
}

// rejectInOrder reports err for n records to done, after the results of all earlier records. If the
// queue is idle, it does so before returning.
func (q *queue) rejectInOrder(err error, n int, done Receiver) {
	q.mu.Lock()
	active := q.hasSender
	if active {
		q.openBatch().addRejected(err, n, done)
	}
	q.mu.Unlock()
	if !active {
		q.topic.counts.failed.Add(int64(n))
		done.Receive(RecordMetadata{Partition: q.id.Partition}, err)
	}
}

// claimSender claims the sender role and reports whether it was free. The caller holds mu.
func (q *queue) claimSender() bool {
	if q.hasSender {
		return false
	}
	q.hasSender = true
	q.producer.senders.Add(1)
	return true
}

// openBatch returns the open batch, creating it if necessary. The caller holds mu.
func (q *queue) openBatch() *batch {
	if q.open == nil {
		q.lastOpened++
		q.open = q.producer.newBatch(q.lastOpened, q.sizeHint)
	}
	return q.open
}

// seal closes the open batch, and moves records without a key on to the next partition. The caller
// holds mu.
func (q *queue) seal() {
	q.sealed = append(q.sealed, q.open)
	q.open.expectedID = q.expectedID
	q.expectedID = q.expectedID.After(q.open.builder.Count())
	// After a full batch, the next one is likely to fill up too.
	q.sizeHint = batchSizeHint{min(q.open.builder.Size(), q.producer.cfg.BatchBytes), len(q.open.entries)}
	q.open = nil
	q.topic.advanceSticky(q.id.Partition)
	q.wakeSender()
}

// wakeSender interrupts the sender if it is lingering. The caller holds mu.
func (q *queue) wakeSender() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// dispatch moves the oldest waiting batch to inFlight and returns it, or returns nil if there is
// none. Records whose contexts have ended are excluded from the batch. The caller holds mu.
func (q *queue) dispatch() *batch {
	var b *batch
	switch {
	case len(q.sealed) > 0:
		b = q.sealed[0]
		n := copy(q.sealed, q.sealed[1:])
		q.sealed[n] = nil
		q.sealed = q.sealed[:n]
	case q.open != nil:
		b, q.open, q.sizeHint = q.open, nil, batchSizeHint{}
		q.topic.advanceSticky(q.id.Partition)
	default:
		return nil
	}
	b.needsRebuild = b.rejectCanceled(q.wrapError)
	if n := b.count(); n > 0 {
		q.window.Add(time.Now(), &b.flight, n)
		q.updateExpectedIDs(q.window.Next())
	}
	q.inFlight, q.lastDispatched = append(q.inFlight, b), b.number
	return b
}

// updateExpectedIDs recomputes the expected IDs of the waiting batches, given the ID that the next
// one will get.
func (q *queue) updateExpectedIDs(id window.BatchID) {
	if len(q.sealed) > 0 && q.sealed[0].expectedID == id {
		return // already up to date
	}
	for _, b := range q.sealed {
		b.expectedID = id
		id = id.After(b.builder.Count())
	}
	q.expectedID = id
}

// nextBatch returns the next batch for the sender to deliver. If there is none, it releases the
// sender role and returns nil. If linger is set, it first waits for more records on an idle queue.
func (q *queue) nextBatch(linger bool) *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if linger && len(q.sealed) == 0 && len(q.inFlight) == 0 && !q.flushing {
		select {
		case <-q.wake: // discard a wakeup meant for an earlier batch
		default:
		}
		q.mu.Unlock()
		q.linger()
		q.mu.Lock()
	}
	var b *batch
	if len(q.inFlight) > 0 {
		b = q.inFlight[0]
	} else if b = q.dispatch(); b == nil {
		q.hasSender, q.flushing = false, false
		q.producer.senders.Done()
		return nil
	}
	for other := q.nextPipelined(); other != nil; other = q.nextPipelined() {
		go q.sendPipelined(other)
	}
	return b
}

// linger waits until Linger has passed, a batch is full, or a caller flushes.
func (q *queue) linger() {
	timer := time.NewTimer(q.producer.cfg.Linger)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-q.wake:
	case <-q.producer.ctx.Done():
	}
}

// completeBatch removes b, the oldest batch in flight, after its receivers have been notified.
func (q *queue) completeBatch(b *batch, written bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight = slices.Delete(q.inFlight, 0, 1)
	if b.count() > 0 {
		q.window.RemoveOldest(written)
	}
	if b.pipelined != nil {
		q.idleAttempts = append(q.idleAttempts, b.pipelined)
	}
	if b.completed != nil {
		close(b.completed)
	}
}

// isDispatched reports whether the batch with the given number has been dispatched. If it has not,
// its records whose contexts have already ended will never be sent.
func (q *queue) isDispatched(number uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return number <= q.lastDispatched
}

// flush stops lingering, and returns a channel that is closed once the receivers of all queued
// records have been notified. It returns nil if the queue is empty.
func (q *queue) flush() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	var last *batch
	switch {
	case q.open != nil:
		last = q.open
	case len(q.sealed) > 0:
		last = q.sealed[len(q.sealed)-1]
	case len(q.inFlight) > 0:
		last = q.inFlight[len(q.inFlight)-1]
	default:
		return nil
	}
	q.flushing = true
	q.wakeSender()
	if last.completed == nil {
		last.completed = make(chan struct{})
	}
	return last.completed
}

// closeContexts releases the contexts that q caches between attempts. q must have no sender.
func (q *queue) closeContexts() {
	q.contexts.close()
	for _, s := range q.idleAttempts {
		s.contexts.close()
	}
}

// recordSize returns an upper bound for the bytes that rec adds to a batch.
func recordSize(rec *Record) int { return log.RecordSize(rec.Key, rec.Value, rec.Headers) }
