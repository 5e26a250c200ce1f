package produce

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// A batch holds records for one partition that are sent in one request, and their receivers. Each
// record is encoded directly into the builder. The batch is owned by its queue until it is
// dispatched, and by the sender afterwards.
type batch struct {
	numberInQueue         uint64 // position in the queue's sequence of batches, from 1
	builder               log.Builder
	encoded               log.Batch     // the encoded batch; nil until it is built
	earlyEncodingDone     chan struct{} // closed when encodeEarly has finished; nil if it is not called
	callbackEntries       []callbackEntry
	recordCount           int             // total over all entries
	rejectedEntryErrors   map[int]error   // errors of the entries that are not sent, by index; nil if none
	rejectedRecordCount   int             // number of records in those entries
	recordContexts        []recordContext // the records' cancelable contexts, mostly deduplicated
	hasUncancelableRecord bool            // some record has a context that never ends
	needsRebuild          bool            // canceled records must be removed before sending
	expectedID            window.BatchID  // the ID that the batch will probably get
	encodedWithID         window.BatchID  // the ID in the header of the encoded batch
	reservedBytes         int             // charged to the memory budget
	chargedOverhead       int             // charged in addition; see overhead.go
	keptForResends        int             // charged while the callbacks of a failure run
	topicLimit            int             // when the batch was opened; zero for one of SendIfUnchanged
	deadline              time.Time
	openedAt              time.Duration // on the producer's timestampClock
	completed             chan struct{} // closed once all receivers are notified; created by flush
	bufferCapacity        int           // size that the builder's buffer is known to hold

	inFlightState    window.Flight // valid once the batch is dispatched, unless it has a condition
	condition        *condition    // nil unless the batch is from SendIf or SendIfUnchanged
	transaction      *transaction  // nil unless the batch is part of one
	retry            retryState
	pipelinedAttempt *pipelinedAttempt // nil unless the batch was dispatched while others were in flight
}

// A callbackEntry holds the receiver of one Send call, or of a run of records that were added
// together. Entries are kept in call order. The struct is small, because a batch of short records
// has thousands of them.
type callbackEntry struct {
	receiver     Receiver
	timestamp    int64 // timestamp of the first record
	contextIndex int32 // index into batch.recordContexts, or noContextIndex if it never ends
	recordCount  int32 // number of records
}

const noContextIndex = -1

// A recordContext is a cancelable context with its cached Done channel.
type recordContext struct {
	ctx  context.Context
	done <-chan struct{}
}

// A batchSizeHint is the expected final size of a batch, used for preallocation.
type batchSizeHint struct{ bytes, entries int }

// initEmpty initializes b, which may be new or recycled, as an empty batch preallocated according
// to hint.
func (b *batch) initEmpty(number uint64, deadline time.Time, hint batchSizeHint) {
	b.numberInQueue, b.deadline = number, deadline
	b.callbackEntries = slices.Grow(b.callbackEntries, hint.entries)
	if b.bufferCapacity >= hint.bytes {
		b.builder.Reset(nil)
		return
	}
	b.builder.Reset(make([]byte, 0, hint.bytes))
	b.bufferCapacity = hint.bytes
}

// add appends a record for which size bytes have been reserved.
func (b *batch) add(ctx context.Context, rec *Record, size int, done Receiver) {
	b.append(rec)
	b.addEntry(callbackEntry{done, rec.Timestamp, b.contextIndex(ctx), 1}, size)
}

// addEntry adds the entry for the records that were just appended, which have size bytes reserved.
func (b *batch) addEntry(e callbackEntry, size int) {
	b.reservedBytes += size
	b.recordCount += int(e.recordCount)
	if n := len(b.callbackEntries); n == cap(b.callbackEntries) {
		b.callbackEntries = slices.Grow(b.callbackEntries, max(n, 8)) // double it; append would grow it by only a quarter
	}
	b.callbackEntries = append(b.callbackEntries, e)
}

func (b *batch) append(rec *Record) {
	if len(rec.Headers) > 0 {
		b.appendWithHeaders(rec)
	} else {
		b.builder.Append(rec.Timestamp, rec.Key, rec.Value, nil)
	}
}

// appendWithHeaders appends a record that has headers. It passes a copy of the header list, because
// the builder reads the lengths twice: a caller that modified them in between would corrupt the
// batch, which the leader may not validate.
func (b *batch) appendWithHeaders(rec *Record) {
	var buf [8]log.Header // avoids an allocation for most records
	b.builder.Append(rec.Timestamp, rec.Key, rec.Value, append(buf[:0], rec.Headers...))
}

// sizeIfValidationSkippable returns the value for ProduceRequest.Built: the uncompressed size on
// the first attempt, and 0 on retries, when a transport may have had access to the bytes.
func (b *batch) sizeIfValidationSkippable() int {
	if b.retry.attempted {
		return 0
	}
	return b.builder.Size()
}

// encodeEarly builds an uncompressed batch, which costs only a checksum, so that it is ready while
// the sender is still waiting for responses. It is called by the goroutine that found the batch
// full. Compression is left to the sender.
func (b *batch) encodeEarly(id window.BatchID, c log.Compression) {
	defer close(b.earlyEncodingDone)
	if c == log.NoCompression {
		b.build(id, c)
	}
}

// build encodes the header with the given ID, and compresses the batch.
func (b *batch) build(id window.BatchID, c log.Compression) {
	if id.ID != 0 {
		b.builder.Identify(id.ID, id.Epoch, id.First)
	}
	if b.transaction != nil {
		b.builder.SetTransactional()
	}
	b.encoded, b.encodedWithID = b.builder.Compress(c), id
}

// encode returns the bytes to send with the given ID. Repeated calls return the same bytes unless
// the ID has changed.
func (b *batch) encode(id window.BatchID, c log.Compression) log.Batch {
	if b.earlyEncodingDone != nil {
		<-b.earlyEncodingDone
	}
	if b.needsRebuild {
		b.rebuildWithoutCanceledRecords()
		b.encoded, b.needsRebuild = nil, false
	}
	if b.encoded != nil && b.encodedWithID != id && b.retry.transportMayHoldBytes {
		b.reencodeIntoNewBuffer()
	}
	if b.encoded == nil || b.encodedWithID != id {
		b.build(id, c)
	}
	return b.encoded
}

// addRejectedRecords adds a placeholder entry for n records that are not sent, so that their
// receiver is notified in order.
func (b *batch) addRejectedRecords(err error, n int, done Receiver) {
	b.addEntry(callbackEntry{receiver: done, contextIndex: noContextIndex, recordCount: int32(n)}, 0)
	b.rejectEntry(len(b.callbackEntries)-1, err)
}

func (b *batch) rejectEntry(i int, err error) {
	if b.rejectedEntryErrors == nil {
		b.rejectedEntryErrors = make(map[int]error)
	}
	b.rejectedEntryErrors[i] = err
	b.rejectedRecordCount += int(b.callbackEntries[i].recordCount)
}

// contextIndex returns the index of ctx in b.recordContexts, adding it if necessary. Contexts with
// the same Done channel are equivalent. Only the last four are searched, since most callers use one
// context for all records.
func (b *batch) contextIndex(ctx context.Context) int32 {
	done := ctx.Done()
	if done == nil {
		b.hasUncancelableRecord = true
		return noContextIndex
	}
	for i := len(b.recordContexts) - 1; i >= max(0, len(b.recordContexts)-4); i-- {
		if b.recordContexts[i].done == done {
			return int32(i)
		}
	}
	b.recordContexts = append(b.recordContexts, recordContext{ctx, done})
	return int32(len(b.recordContexts) - 1)
}

// sendableRecordCount returns the number of records that are sent.
func (b *batch) sendableRecordCount() int { return b.recordCount - b.rejectedRecordCount }

// isInWindow reports whether the queue's window tracks b while it is in flight.
func (b *batch) isInWindow() bool { return b.sendableRecordCount() > 0 && b.condition == nil }

// inDoubt reports whether an attempt may have written b, or may still do so.
func (b *batch) inDoubt() bool {
	return b.inFlightState.InDoubt() || b.condition != nil && b.condition.inDoubt
}

// rejectCanceledRecords marks the records whose contexts have ended as rejected. It reports whether
// there are any, in which case the batch must be rebuilt.
func (b *batch) rejectCanceledRecords(wrapError func(error) error) bool {
	dropped := false
	for c := range b.recordContexts {
		err := b.recordContexts[c].ctx.Err()
		if err == nil {
			continue
		}
		err = wrapError(err)
		for i := range b.callbackEntries {
			if b.callbackEntries[i].contextIndex == int32(c) && b.rejectedEntryErrors[i] == nil {
				b.rejectEntry(i, err)
				dropped = true
			}
		}
	}
	return dropped
}

// rebuildWithoutCanceledRecords re-encodes the batch without the records that rejectCanceledRecords
// has marked. Placeholder entries, which are rejected and have no context, have no records in the
// builder.
func (b *batch) rebuildWithoutCanceledRecords() {
	if b.builder.Count() == 0 {
		return
	}
	var fresh log.Builder
	fresh.Reset(nil)
	at, left := -1, int32(0) // the current entry's index and its number of remaining records
	for rec := range b.builderRecords() {
		for left == 0 {
			if at++; b.rejectedEntryErrors[at] == nil || b.callbackEntries[at].contextIndex != noContextIndex {
				left = b.callbackEntries[at].recordCount
			}
		}
		left--
		if b.rejectedEntryErrors[at] == nil {
			fresh.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		}
	}
	b.builder = fresh
}

// reencodeIntoNewBuffer re-encodes the batch into new memory, because a transport may still be
// using the old bytes.
func (b *batch) reencodeIntoNewBuffer() {
	var fresh log.Builder
	fresh.Reset(make([]byte, 0, b.builder.Size()))
	for rec, err := range b.encoded.Records() { // read b.encoded, since building again would modify the shared bytes
		if err != nil {
			return // unreachable: a batch built here always parses
		}
		fresh.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	}
	b.builder = fresh
}

func (b *batch) builderRecords() func(func(log.Record) bool) {
	return func(yield func(log.Record) bool) {
		for rec, err := range b.builder.Build().Records() {
			if err != nil || !yield(rec) {
				return // a batch built here always parses
			}
		}
	}
}

// notifyReceivers reports the result to each entry's receiver, in order, and advances at.
func (b *batch) notifyReceivers(at *notifyCursor, topic string, id partition.ID, out batchOutcome) {
	for i := at.entry; i < len(b.callbackEntries); i++ {
		at.entry = i + 1
		e := &b.callbackEntries[i]
		meta, err := RecordMetadata{Topic: topic, TopicID: id.Topic, Partition: id.Partition}, b.rejectedEntryErrors[i]
		switch {
		case err != nil:
		case out.err != nil:
			err = b.entryError(e, out)
		default:
			meta.Offset, meta.Epoch, meta.Timestamp = out.baseOffset+at.offset, out.epoch, e.timestamp
			if out.appendTime != 0 {
				meta.Timestamp, meta.LogAppendTime = out.appendTime, true
			}
			at.offset += log.Offset(e.recordCount)
		}
		e.receiver.Receive(meta, err)
	}
}

// entryError returns the batch's error for entry e. If the entry's context has ended, the error
// also matches that of the context.
func (b *batch) entryError(e *callbackEntry, out batchOutcome) error {
	if e.contextIndex == noContextIndex {
		return out.err
	}
	err := b.recordContexts[e.contextIndex].ctx.Err()
	if err == nil {
		return out.err
	}
	return out.err.withCause(err)
}

// reset clears b for reuse. If shared is true, a transport may still be using the encoded bytes, so
// b drops its buffer.
func (b *batch) reset(shared bool) {
	clear(b.callbackEntries)
	clear(b.recordContexts)
	b.bufferCapacity = max(b.bufferCapacity, b.builder.Size())
	if shared {
		b.builder, b.bufferCapacity = log.Builder{}, 0
	}
	*b = batch{builder: b.builder, callbackEntries: b.callbackEntries[:0], recordContexts: b.recordContexts[:0], bufferCapacity: b.bufferCapacity}
}
