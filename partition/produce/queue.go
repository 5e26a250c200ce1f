package produce

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// A partitionQueue accumulates the records of one partition. It has no permanent goroutine. At most
// one goroutine at a time is the queue's sender, which delivers its batches. A caller that adds a
// record to a queue without a sender claims that role, and either sends the batch itself or starts
// a goroutine that remains the sender until the queue is empty. The role may also pass to the
// producer's dispatcher and back.
type partitionQueue struct {
	producer *Producer
	topic    *topic
	id       partition.ID

	account          budgetAccount // guarded by the budget's mutex
	skippedByKeyless atomic.Bool   // the partition was unavailable at the topic's last refresh

	mu                        sync.Mutex // guards the fields below; never held while blocking
	hasSender                 bool
	topicDeleted              bool     // the topic was deleted, and the producer has dropped this queue
	flushing                  bool     // a flush is waiting, so the sender must not linger
	lastOpenedBatchNumber     uint64   // number of the most recently opened batch
	lastDispatchedBatchNumber uint64   // number of the most recently dispatched batch
	currentBatch              *batch   // the batch that accepts records; nil if there is none
	sealedBatches             []*batch // batches that accept no more records and await dispatch, oldest first
	senderWakeup              chan struct{}
	sizeHint                  batchSizeHint // preallocation for the next batch
	sizeAndTimeoutTuner       pace.Pace     // adapts batch size and timeout to the link to the leader
	canPipeline               bool          // the link is fast enough for several batches in flight
	lastAck                   time.Time     // when the last batch was acknowledged
	lastRoundTrip             roundTrip     // of that batch; zero if an attempt has timed out since
	backloggedTransaction     *transaction  // see noteTransactionBacklog

	inFlight        []*batch // oldest first; the sender is working on the first
	inFlightWindow  window.Window
	expectedBatchID window.BatchID // the ID that the current batch will probably get

	lastConditionalID window.BatchID  // the ID of the latest batch from SendIf
	unresolvedSends   unresolvedSends // has its own lock

	nextKeyCallID      window.BatchID // the ID for the next batch from SendIfUnchanged; zero before the first
	keyCalls           int            // the number of such calls that are delivering their batch
	idleKeyContexts    []*attemptContextCache
	unresolvedKeySends unresolvedSends // has its own lock

	attemptContexts  attemptContextCache // for the sender's attempts and backoffs
	reusableAttempts []*pipelinedAttempt // for reuse by later pipelined batches
}

// An enqueueResult describes the work that adding records leaves for the caller to do after
// releasing the queue's lock.
type enqueueResult struct {
	batchNumber        uint64         // number of the batch that holds the records
	becameSender       bool           // the caller has claimed the sender role
	batchToDeliver     *batch         // batch that the caller must deliver, if it set now; may be nil
	batchToEncodeEarly *batch         // full batch that the caller must encode; may be nil
	expectedBatchID    window.BatchID // the ID that batchToEncodeEarly will probably get
	batchToPipeline    *batch         // batch that the caller must pass to sendPipelinedBatch; may be nil
}

// encodeFullBatchEarly encodes the batch that the caller found full, if any. It runs without the
// queue's lock, so that other callers can fill the next batch meanwhile.
func (res *enqueueResult) encodeFullBatchEarly(c log.Compression) {
	if res.batchToEncodeEarly != nil {
		res.batchToEncodeEarly.encodeEarly(res.expectedBatchID, c)
	}
}

// add appends an validated record and fills in res, which must be zero. If now is set and the queue
// has no sender, the caller becomes the sender and the record's batch is dispatched immediately.
func (q *partitionQueue) add(ctx context.Context, rec *Record, size int, done Receiver, now bool, res *enqueueResult) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.ensureBatchHasSpace(size, res); err != nil {
		return err
	}
	q.currentBatch.add(ctx, rec, size, done)
	q.sealIfFullAndPlanSends(res)
	if res.becameSender && now {
		res.batchToDeliver = q.dispatchOldestBatch()
	}
	return nil
}

// batchSizeLimit returns the size at which a batch is full. The caller holds mu.
func (q *partitionQueue) batchSizeLimit() int {
	return min(q.sizeAndTimeoutTuner.Bytes(), q.topicBatchLimit())
}

// topicBatchLimit is the part of batchSizeLimit that depends on the topic. The caller holds mu.
func (q *partitionQueue) topicBatchLimit() int {
	limit := int(q.topic.maxBatchBytes.Load())
	if q.topic.hasKeyHistory.Load() && !q.isTransactionBacklogged() {
		return min(limit, q.producer.keyHistoryBatchBytes)
	}
	return limit
}

// ensureBatchHasSpace makes sure that the current batch can take size more bytes, sealing it and
// opening another if it is too full or too old. The caller holds mu.
func (q *partitionQueue) ensureBatchHasSpace(size int, res *enqueueResult) error {
	if q.producer.closed.Load() {
		return ErrClosed
	}
	if q.topicDeleted {
		return partition.TopicDeleted
	}
	if q.currentBatch != nil && q.currentBatch.builder.Count() > 0 && (q.currentBatch.builder.Size()+size > q.batchSizeLimit() || q.currentBatchTooOld()) {
		res.batchToEncodeEarly, res.expectedBatchID = q.currentBatch, q.expectedBatchID
		res.batchToEncodeEarly.earlyEncodingDone = make(chan struct{})
		q.sealCurrentBatch()
	}
	res.batchNumber = q.getOrCreateCurrentBatch().numberInQueue
	return nil
}

// currentBatchTooOld reports whether the current batch has been queued behind others for more than
// an eighth of the delivery timeout. A record added to it would get only the remaining time. The
// caller holds mu.
func (q *partitionQueue) currentBatchTooOld() bool {
	if len(q.inFlight)+len(q.sealedBatches) == 0 {
		return false
	}
	clock := &q.producer.clock
	if n := q.currentBatch.builder.Count(); n < 16 || n%16 == 0 {
		clock.timestamp(Now) // records with explicit timestamps do not advance the clock
	}
	return clock.coarseElapsed()-q.currentBatch.openedAt > q.producer.cfg.DeliveryTimeout/8
}

// sealIfFullAndPlanSends seals the current batch if it is full, and records in res which sends the
// caller must start. The caller holds mu.
func (q *partitionQueue) sealIfFullAndPlanSends(res *enqueueResult) {
	if q.currentBatch.builder.Size() >= q.batchSizeLimit() {
		q.sealCurrentBatch()
	} else {
		q.chargeOverhead(overheadStep)
	}
	res.batchToPipeline = q.nextBatchToPipeline()
	res.becameSender = q.tryBecomeSender()
}

// failRecordsInSendOrder reports err for n records to done, after the results of all earlier
// records. If the queue is idle, it does so before returning.
func (q *partitionQueue) failRecordsInSendOrder(err error, n int, done Receiver) {
	q.mu.Lock()
	active := q.hasSender
	if active {
		q.getOrCreateCurrentBatch().addRejectedRecords(err, n, done)
		q.chargeOverhead(overheadStep)
	}
	q.mu.Unlock()
	if !active {
		q.topic.counts.failed.Add(int64(n))
		q.producer.notifyRejection(done, q.id.Partition, err)
	}
}

// isSending reports whether any goroutine is delivering batches of q. The caller holds mu.
func (q *partitionQueue) isSending() bool { return q.hasSender || q.keyCalls > 0 }

// tryBecomeSender claims the sender role and reports whether it was free. The caller holds mu.
func (q *partitionQueue) tryBecomeSender() bool {
	if q.hasSender {
		return false
	}
	q.hasSender = true
	q.producer.senders.Add(1)
	return true
}

// getOrCreateCurrentBatch returns the current batch, creating it if necessary. The caller holds mu.
func (q *partitionQueue) getOrCreateCurrentBatch() *batch {
	if q.currentBatch == nil {
		q.lastOpenedBatchNumber++
		q.currentBatch = q.producer.newBatch(q.lastOpenedBatchNumber, q.sizeHint)
		q.currentBatch.topicLimit = q.topicBatchLimit()
	}
	return q.currentBatch
}

// sealCurrentBatch closes the current batch, and moves records without a key on to the next
// partition. The caller holds mu.
func (q *partitionQueue) sealCurrentBatch() {
	q.chargeOverhead(0)
	q.sealedBatches = append(q.sealedBatches, q.currentBatch)
	q.currentBatch.expectedID = q.expectedBatchID
	q.expectedBatchID = q.expectedBatchID.After(q.currentBatch.builder.Count())
	// After a full batch, the next one is likely to fill up too.
	q.sizeHint = batchSizeHint{min(q.currentBatch.builder.Size(), q.producer.cfg.BatchBytes), len(q.currentBatch.callbackEntries)}
	q.currentBatch = nil
	q.topic.advanceStickyPartition(q.id.Partition)
	q.wakeSender()
}

// wakeSender interrupts the sender if it is lingering. The caller holds mu.
func (q *partitionQueue) wakeSender() { chans.Notify(q.senderWakeup) }

// dispatchOldestBatch moves the oldest waiting batch to inFlight and returns it, or returns nil if
// there is none. Records whose contexts have ended are excluded from the batch. The caller holds
// mu.
func (q *partitionQueue) dispatchOldestBatch() *batch {
	var b *batch
	switch {
	case len(q.sealedBatches) > 0:
		b = q.sealedBatches[0]
		n := copy(q.sealedBatches, q.sealedBatches[1:])
		q.sealedBatches[n] = nil
		q.sealedBatches = q.sealedBatches[:n]
	case q.currentBatch != nil:
		b, q.currentBatch, q.sizeHint = q.currentBatch, nil, batchSizeHint{}
		q.topic.advanceStickyPartition(q.id.Partition)
	default:
		return nil
	}
	b.needsRebuild = b.rejectCanceledRecords(q.wrapError)
	if b.isInWindow() {
		if tx := b.transaction; tx != nil {
			q.inFlightWindow.UseIdentity(tx.id, tx.epoch)
		}
		q.inFlightWindow.Add(q.producer.clock.now(), &b.inFlightState, b.sendableRecordCount())
		q.updateExpectedBatchIDs(q.inFlightWindow.Next())
	}
	q.inFlight, q.lastDispatchedBatchNumber = append(q.inFlight, b), b.numberInQueue
	return b
}

// dispatchIfSoleRecord dispatches the batch with the given number, which must be the oldest, if it
// is still open and has a single record. Otherwise it returns nil.
func (q *partitionQueue) dispatchIfSoleRecord(number uint64) *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if b := q.currentBatch; b == nil || b.numberInQueue != number || b.recordCount > 1 {
		return nil
	}
	return q.dispatchOldestBatch()
}

// updateExpectedBatchIDs recomputes the expected IDs of the waiting batches, given the ID that the
// next one will get.
func (q *partitionQueue) updateExpectedBatchIDs(id window.BatchID) {
	if len(q.sealedBatches) > 0 && q.sealedBatches[0].expectedID == id {
		return // already up to date
	}
	for _, b := range q.sealedBatches {
		b.expectedID = id
		id = id.After(b.builder.Count())
	}
	q.expectedBatchID = id
}

// nextBatch returns the next batch for the sender to deliver. If there is none, it releases the
// sender role and returns nil. If linger is set, it first waits for more records on an idle queue.
func (q *partitionQueue) nextBatch(linger bool) *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if linger && len(q.sealedBatches) == 0 && len(q.inFlight) == 0 && !q.flushing {
		select {
		case <-q.senderWakeup: // discard a wakeup meant for an earlier batch
		default:
		}
		q.mu.Unlock()
		q.linger()
		q.mu.Lock()
	}
	var b *batch
	if len(q.inFlight) > 0 {
		b = q.inFlight[0]
	} else if b = q.dispatchOldestBatch(); b == nil {
		q.hasSender, q.flushing = false, false
		q.producer.senders.Done()
		return nil
	}
	for other := q.nextBatchToPipeline(); other != nil; other = q.nextBatchToPipeline() {
		go q.sendPipelinedBatch(other)
	}
	return b
}

// linger waits for more records. It ends early once none can be added, because the batch or the buffer
// is full, and for a flush.
func (q *partitionQueue) linger() {
	exhausted, isExhausted := q.producer.memoryBudget.whenExhausted()
	if isExhausted {
		return
	}
	timer := time.NewTimer(q.producer.cfg.Linger)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-q.senderWakeup:
	case <-exhausted:
	case <-q.producer.ctx.Done():
	}
}

// completeBatch removes b, the oldest batch in flight, after its receivers have been notified.
func (q *partitionQueue) completeBatch(b *batch, written bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inFlight = slices.Delete(q.inFlight, 0, 1)
	if b.isInWindow() {
		q.inFlightWindow.RemoveOldest(written)
	}
	if b.pipelinedAttempt != nil {
		q.reusableAttempts = append(q.reusableAttempts, b.pipelinedAttempt)
	}
	if b.completed != nil {
		close(b.completed)
	}
}

// isDispatched reports whether the batch with the given number has been dispatched. If it has not,
// its records whose contexts have already ended will never be sent.
func (q *partitionQueue) isDispatched(number uint64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return number <= q.lastDispatchedBatchNumber
}

// flush stops lingering, and returns a channel that is closed once the receivers of all queued
// records have been notified. It returns nil if the queue is empty.
func (q *partitionQueue) flush() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	var last *batch
	switch {
	case q.currentBatch != nil:
		last = q.currentBatch
	case len(q.sealedBatches) > 0:
		last = q.sealedBatches[len(q.sealedBatches)-1]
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
func (q *partitionQueue) closeContexts() {
	q.attemptContexts.close()
	for _, s := range q.reusableAttempts {
		s.contextCache.close()
	}
	for _, contexts := range q.idleKeyContexts {
		contexts.close()
	}
}

// recordSize returns an upper bound for the bytes that rec adds to a batch.
func recordSize(rec *Record) int { return log.RecordSize(rec.Key, rec.Value, rec.Headers) }
