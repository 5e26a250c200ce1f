package log

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log/batchheader"
)

// [Log.CheckProducer] rejects a batch with one of these errors, wrapped in a message that
// identifies the producer.
var (
	// ErrStaleProducer means that the producer ID is in use with a newer epoch. The sender has been
	// fenced and must stop.
	ErrStaleProducer = errors.New("log: stale producer")
	// ErrOutOfSequence means that the producer's previous batch is not in the log, although it may
	// still be in flight. The producer should resend both in order.
	ErrOutOfSequence = errors.New("log: out of sequence")
	// ErrUnknownProducer means that the log has no state for the producer, and the batch does not
	// start at sequence 0. The state may have been discarded, so the log cannot tell whether it
	// contains the earlier batches.
	ErrUnknownProducer = errors.New("log: unknown producer")
)

const (
	noProducerID = -1

	// recentBatchesPerProducer is the number of batches per producer that are remembered to detect
	// duplicates. A producer with more in flight relies on [Log.FindOriginal].
	recentBatchesPerProducer = 5

	// maxProducers limits the producer table to about 2 MB. Beyond it, the least recently active
	// producer is evicted, unless a transaction needs it.
	maxProducers = 10_000

	// maxEvictionSteps limits the producers that one insertion examines for eviction.
	maxEvictionSteps = 16
)

// A producerBatch describes a recent batch of a producer. Sequences and offsets advance together,
// so the first offset can be derived.
type producerBatch struct {
	firstSequence, lastSequence int32
	lastOffset                  Offset
	timestamp                   int64 // maximum timestamp of the batch
}

// firstOffset returns the offset of the first record.
func (p producerBatch) firstOffset() Offset {
	return p.lastOffset - Offset((p.lastSequence-p.firstSequence)&math.MaxInt32)
}

// A producerEntry is the state of one producer ID.
type producerEntry struct {
	id             int64
	epoch          int16
	batchCount     uint8                                   // number of valid elements in batches
	batches        [recentBatchesPerProducer]producerBatch // most recent batches of this epoch, oldest first
	lastAppendTime int64                                   // time of the last append, in Unix milliseconds

	coordinatorEpoch int32  // part of the snapshot format; Samsa leaves it at -1
	txnFirstOffset   Offset // first offset of the open transaction, or -1

	lruOlder, lruNewer int32 // neighbors in the LRU list, as indexes into the table, or -1
}

// newestBatch returns the producer's last batch in this epoch. If it returns nil, the next batch
// must start at sequence 0.
func (p *producerEntry) newestBatch() *producerBatch {
	if p.batchCount == 0 {
		return nil
	}
	return &p.batches[p.batchCount-1]
}

// A producerTable tracks the idempotent producers of a log, to detect duplicate batches (KIP-98).
// It is derived from the log's batches and their append times, so every replica has it and recovery
// can rebuild it. Replicas differ only in which producers they have expired or evicted.
//
// It is safe for concurrent use. An append allocates nothing for a known producer, and does not
// take the lock for a batch without a producer ID.
type producerTable struct {
	mu               sync.Mutex      // guards the fields below; never held during I/O
	indexByID        map[int64]int32 // producer ID to index in entries
	entries          []producerEntry
	lruOldest        int32 // least recently active producer, or -1
	lruNewest        int32
	mayMissProducers bool  // some producers in the log may be missing from the table
	forgottenUntil   int64 // no missing producer has appended after this time, in Unix milliseconds

	transactions *transactionState // nil until the first transactional batch
	account      producerAccount

	// These fields outlive a rebuild of the table, because a reader may still hold older batches.
	sawTransaction atomic.Bool // transactions is or has been non-nil; may be read without mu
	resolvedBelow  Offset      // compaction has left no transactional records below this offset
}

func newProducerTable() *producerTable {
	return &producerTable{indexByID: map[int64]int32{}, lruOldest: -1, lruNewest: -1}
}

// checkSequence implements [Log.CheckProducer]. The error matches [ErrStaleProducer],
// [ErrOutOfSequence], [ErrUnknownProducer] or [ErrOpenTransaction], or [ErrCorrupt] if the producer
// fields are invalid.
func (t *producerTable) checkSequence(b Batch) (first Offset, duplicate bool, err error) {
	if len(b) < BatchOverhead {
		return 0, false, corruptBatchError("length")
	}
	if b.ProducerID() == noProducerID {
		return 0, false, nil
	}
	if b.ProducerID() < 0 || b.ProducerEpoch() < 0 || b.BaseSequence() < 0 {
		return 0, false, corruptBatchError("producer")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.indexOf(b.ProducerID())
	if !known {
		return 0, false, t.checkUnknownProducer(b)
	}
	p := &t.entries[i]
	if p.batchCount == 0 && p.txnFirstOffset < 0 && b.ProducerEpoch() >= p.epoch {
		return 0, false, t.checkUnknownProducer(b) // a marker says nothing about the producer's batches
	}
	return p.checkSequence(b)
}

// indexOf returns the index of a producer in t.entries. Consecutive batches usually come from the
// same producer, which avoids the map lookup. t.mu must be held.
func (t *producerTable) indexOf(id int64) (i int32, known bool) {
	if i = t.lruNewest; i >= 0 && t.entries[i].id == id {
		return i, true
	}
	i, known = t.indexByID[id]
	return i, known
}

// checkUnknownProducer accepts a batch from an unknown producer only if it starts at sequence 0.
// Accepting a later batch would hide the loss of the first one (KAFKA-15591).
func (t *producerTable) checkUnknownProducer(b Batch) error {
	switch {
	case b.BaseSequence() == 0:
		return nil
	case t.mayMissProducers:
		return fmt.Errorf("%w: %d, at sequence %d", ErrUnknownProducer, b.ProducerID(), b.BaseSequence())
	}
	return fmt.Errorf("%w: producer %d begins at sequence %d", ErrOutOfSequence, b.ProducerID(), b.BaseSequence())
}

func (p *producerEntry) checkSequence(b Batch) (first Offset, duplicate bool, err error) {
	next := int32(0)
	switch epoch := b.ProducerEpoch(); {
	case epoch < p.epoch:
		return 0, false, fmt.Errorf("%w: producer %d epoch %d after %d", ErrStaleProducer, p.id, epoch, p.epoch)
	case epoch == p.epoch:
		if original := p.findOriginal(b); original != nil {
			return original.firstOffset(), true, nil
		}
		if newest := p.newestBatch(); newest != nil {
			next = addSequence(newest.lastSequence, 1)
		}
	}
	if p.txnFirstOffset >= 0 && (!b.Transactional() || b.ProducerEpoch() != p.epoch) {
		return 0, false, fmt.Errorf("%w: producer %d epoch %d, since offset %d", ErrOpenTransaction, p.id, p.epoch, p.txnFirstOffset)
	}
	if b.BaseSequence() != next {
		return 0, false, fmt.Errorf("%w: producer %d epoch %d at sequence %d where %d follows",
			ErrOutOfSequence, p.id, b.ProducerEpoch(), b.BaseSequence(), next)
	}
	return 0, false, nil
}

// findOriginal returns the recent batch that b repeats, or nil.
func (p *producerEntry) findOriginal(b Batch) *producerBatch {
	last := addSequence(b.BaseSequence(), b.lastOffsetDelta())
	for i := int(p.batchCount) - 1; i >= 0 && b.ProducerEpoch() == p.epoch; i-- {
		if batch := &p.batches[i]; batch.firstSequence == b.BaseSequence() && batch.lastSequence == last {
			return batch
		}
	}
	return nil
}

// addSequence returns s+n, wrapping from 2^31-1 to 0.
func addSequence(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// applyBatch applies an appended batch without validating it. now is the append time in Unix
// milliseconds. Recovery does not know that time and passes the current one, so producers expire
// too late rather than too early. Unless b is a control batch, its header is enough.
func (t *producerTable) applyBatch(b Batch, now int64) {
	if b.ProducerID() < 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.indexOf(b.ProducerID())
	if !known {
		t.evictBeyondLimit(now)
		i = t.insert(producerEntry{id: b.ProducerID(), epoch: b.ProducerEpoch(), coordinatorEpoch: -1, txnFirstOffset: -1})
	}
	t.markRecentlyActive(i)
	p := &t.entries[i]
	p.lastAppendTime = now
	if epoch := b.ProducerEpoch(); epoch > p.epoch || epoch < p.epoch && !b.Control() {
		p.epoch, p.batchCount = b.ProducerEpoch(), 0
	}
	switch attrs := b.Attributes(); {
	case attrs&batchheader.AttrControl != 0:
		t.transactionsForUpdate().applyControlBatch(p, b, now)
		return
	case attrs&batchheader.AttrTransactional != 0 && p.txnFirstOffset < 0:
		t.transactionsForUpdate().begin(p, b.First(), now)
	}
	p.addBatch(b)
}

// addBatch records b as the producer's newest batch, unless it has no sequence or is already
// recorded.
func (p *producerEntry) addBatch(b Batch) {
	if newest := p.newestBatch(); b.BaseSequence() < 0 || newest != nil && b.First() <= newest.lastOffset {
		return
	}
	if p.batchCount == recentBatchesPerProducer {
		copy(p.batches[:], p.batches[1:])
		p.batchCount--
	}
	p.batches[p.batchCount] = producerBatch{
		firstSequence: b.BaseSequence(), lastSequence: addSequence(b.BaseSequence(), b.lastOffsetDelta()),
		lastOffset: b.Last(), timestamp: b.MaxTimestamp(),
	}
	p.batchCount++
}

// isLastBatchOfProducer reports whether b is the last batch or the last marker of a producer in the
// table. Compaction must keep such a marker, and the header of such a batch.
func (t *producerTable) isLastBatchOfProducer(b Batch) bool {
	if b.ProducerID() < 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.indexOf(b.ProducerID())
	if !known {
		return false
	}
	if m, ok := b.Marker(); ok {
		last, marked := t.lastMarkerOf(m.ProducerID)
		return marked && last.serial == m.Serial
	}
	newest := t.entries[i].newestBatch()
	return newest != nil && newest.lastOffset == b.Last()
}

// truncateEnd removes the batches at or after end. exact is false if that leaves a producer without
// batches, because the log may hold earlier ones that the table no longer has, or if it removes
// a marker or the beginning of a transaction. The table must then be rebuilt from a snapshot at or
// below end and the batches after it.
func (t *producerTable) truncateEnd(end Offset) (exact bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.resolvedBelow = min(t.resolvedBelow, end)
	if t.transactions != nil && end < t.transactions.changedBelow {
		return false
	}
	exact = true
	for i := int32(0); i < int32(len(t.entries)); {
		p := &t.entries[i]
		had := p.batchCount
		for p.batchCount > 0 && p.batches[p.batchCount-1].lastOffset >= end {
			p.batchCount--
		}
		if t.transactions != nil && p.batchCount == 0 {
			exact = exact && had == 0 // the transaction state still refers to p
		} else if p.batchCount == 0 {
			t.forgetAt(i) // moves another producer to index i
			exact = false
			continue
		}
		i++
	}
	return exact
}

// restartIdleTime counts the idle time of p from now, because the clock has been set back since its last append.
func (t *producerTable) restartIdleTime(p *producerEntry, now int64) {
	p.lastAppendTime = now
	if m, marked := t.lastMarkerOf(p.id); marked && m.writtenAt > now {
		m.writtenAt = now
		t.transactionsForUpdate().lastMarkers[p.id] = m
	}
}

// expireIdleProducers removes the producers that have not appended for at least age milliseconds
// and that no transaction needs. It returns how many it removed.
func (t *producerTable) expireIdleProducers(now, age int64) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for i := int32(0); i < int32(len(t.entries)); {
		p := &t.entries[i]
		if p.lastAppendTime-now > age {
			t.restartIdleTime(p, now)
		}
		if p.lastAppendTime > now-age || t.mustRemember(p, now) {
			i++
			continue
		}
		t.forgetAt(i)
		n++
	}
	if n > 0 && len(t.entries) <= cap(t.entries)/4 { // neither a slice nor a map shrinks by itself
		t.entries, t.indexByID = append([]producerEntry(nil), t.entries...), maps.Collect(maps.All(t.indexByID))
	}
	return n
}

// markMayMissProducers records that producers may be missing from the table, for example because a
// log that was compacted or does not start at 0 has no snapshot.
func (t *producerTable) markMayMissProducers() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mayMissProducers = true
}

// hasState reports whether the table differs from a new one, and so needs a snapshot.
func (t *producerTable) hasState() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries) > 0 || t.mayMissProducers
}

// replaceWith takes over the contents of o, which must not be used elsewhere.
func (t *producerTable) replaceWith(o *producerTable, now func() time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.indexByID, t.entries, t.lruOldest, t.lruNewest, t.mayMissProducers = o.indexByID, o.entries, o.lruOldest, o.lruNewest, o.mayMissProducers
	if t.mayMissProducers { // a snapshot does not say when they were active
		t.forgottenUntil = max(t.forgottenUntil, now().UnixMilli())
	}
	if t.transactions = o.transactions; t.transactions != nil {
		t.sawTransaction.Store(true)
	}
	t.account.set(len(t.entries))
}

// count returns the number of producers in the table.
func (t *producerTable) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries)
}

// The methods from insert to setLRUPredecessor maintain an LRU list that is linked by indexes into
// t.entries, so that eviction finds the least recently active producer without a search. They
// require t.mu to be held.

// insert adds p as the most recently active producer and returns its index.
func (t *producerTable) insert(p producerEntry) int32 {
	i := int32(len(t.entries))
	t.entries = append(t.entries, p)
	t.account.set(len(t.entries))
	t.indexByID[p.id] = i
	t.appendToLRU(i)
	return i
}

// evictBeyondLimit removes the least recently active producers to make space for a new one. A
// producer that a transaction needs moves to the other end of the list instead, so that later calls
// do not examine it again. The table exceeds its limit while most producers are of that kind.
func (t *producerTable) evictBeyondLimit(now int64) {
	capacity := t.account.capacity()
	for step := 0; step < maxEvictionSteps && len(t.entries) >= capacity; step++ {
		switch i := t.lruOldest; {
		case t.mustRemember(&t.entries[i], now):
			t.markRecentlyActive(i)
		case t.account.spares(&t.entries[i], now):
			return
		default:
			t.forgetAt(i)
		}
	}
}

// markRecentlyActive makes the producer at index i the most recently active one.
func (t *producerTable) markRecentlyActive(i int32) {
	if t.lruNewest != i {
		t.removeFromLRU(i)
		t.appendToLRU(i)
	}
}

// removeAt deletes the producer at index i, and moves the last entry into the gap.
func (t *producerTable) removeAt(i int32) {
	t.removeFromLRU(i)
	delete(t.indexByID, t.entries[i].id)
	if t.transactions != nil {
		delete(t.transactions.lastMarkers, t.entries[i].id)
	}
	last := int32(len(t.entries) - 1)
	if i != last {
		p := t.entries[last]
		t.entries[i] = p
		t.indexByID[p.id] = i
		t.setLRUSuccessor(p.lruOlder, i)
		t.setLRUPredecessor(p.lruNewer, i)
	}
	t.entries = t.entries[:last]
	t.account.set(len(t.entries))
}

func (t *producerTable) appendToLRU(i int32) {
	t.entries[i].lruOlder, t.entries[i].lruNewer = t.lruNewest, -1
	t.setLRUSuccessor(t.lruNewest, i)
	t.lruNewest = i
}

func (t *producerTable) removeFromLRU(i int32) {
	p := &t.entries[i]
	t.setLRUSuccessor(p.lruOlder, p.lruNewer)
	t.setLRUPredecessor(p.lruNewer, p.lruOlder)
}

// setLRUSuccessor makes i the successor of older, or the head of the list if older is -1.
func (t *producerTable) setLRUSuccessor(older, i int32) {
	if older < 0 {
		t.lruOldest = i
		return
	}
	t.entries[older].lruNewer = i
}

// setLRUPredecessor makes i the predecessor of newer, or the tail of the list if newer is -1.
func (t *producerTable) setLRUPredecessor(newer, i int32) {
	if newer < 0 {
		t.lruNewest = i
		return
	}
	t.entries[newer].lruOlder = i
}

// CheckProducer checks that a batch from an idempotent producer follows that producer's previous
// batch. Only the writer may call it, and it must append nothing else before passing b to
// [Log.Append].
//
// If b repeats one of the producer's last five batches, duplicate is true and first is the offset
// of the original. Do not append it again, and acknowledge it once the high watermark has passed
// the original.
//
// If b must be rejected, the error matches [ErrStaleProducer], [ErrOutOfSequence],
// [ErrUnknownProducer] or [ErrOpenTransaction]. A batch without a producer ID is always accepted.
// Sequences continue across markers, and restart only with a new producer epoch.
func (l *Log) CheckProducer(b Batch) (first Offset, duplicate bool, err error) {
	return l.producers.checkSequence(b)
}

// ExpireProducers discards the state of the idempotent producers that have not appended for at
// least the duration idle, and returns their number. It spares a producer with an open transaction,
// or with a marker from the last 15 minutes. It is safe for concurrent use.
func (l *Log) ExpireProducers(now time.Time, idle time.Duration) int {
	return l.producers.expireIdleProducers(now.UnixMilli(), idle.Milliseconds())
}
