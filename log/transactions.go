package log

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"
)

// ErrOpenTransaction means that [Log.CheckProducer] has rejected a batch because its producer has
// an open transaction to which the batch does not belong.
var ErrOpenTransaction = errors.New("log: the producer has an open transaction")

const (
	// markerMemory is how long a producer is exempt from eviction and expiry after a marker, so that
	// the marker's serial can reject a late batch of its transaction.
	markerMemory = 15 * time.Minute

	// maxUnconfirmed limits the length of transactionState.unconfirmed.
	maxUnconfirmed = 1024
)

// A ProducerTransaction describes the transactions of one producer ID in a log.
type ProducerTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	// First is the first offset of the open transaction, or -1 if none is open.
	First Offset
	// LastSerial is the greatest serial of the producer's markers, or 0 if the log knows of none.
	LastSerial int64
	// Opened is when this replica appended the first batch of the open transaction, or a later time
	// if it has recovered that batch. It is zero if no transaction is open.
	Opened time.Time
}

// A transactionState is the part of a producerTable that exists only after the log's first
// transactional batch. The table's mutex guards it.
type transactionState struct {
	open        []openTransaction    // by first offset
	lastMarkers map[int64]lastMarker // by producer ID, for producers in the table
	aborted     abortList

	// unconfirmed lists the transactions whose marker is not known to be below the high watermark.
	// Both offsets increase along the list: a transaction that lies within another one is omitted,
	// because it never determines the stable offset.
	unconfirmed []transactionSpan

	// changedBelow is above the offset of every marker, and of every transaction's first batch.
	changedBelow Offset
}

// An openTransaction has batches in the log, but no marker.
type openTransaction struct {
	producerID int64
	first      Offset
	openedAt   int64 // Unix milliseconds
}

// A lastMarker summarizes the markers of one producer.
type lastMarker struct {
	serial    int64
	writtenAt int64 // Unix milliseconds
}

// A transactionSpan holds the offsets of a transaction's first batch and of its marker.
type transactionSpan struct{ first, marker Offset }

func newTransactionState() *transactionState {
	return &transactionState{lastMarkers: map[int64]lastMarker{}}
}

// transactionsForUpdate returns t.transactions, which it creates if necessary. t.mu must be held.
func (t *producerTable) transactionsForUpdate() *transactionState {
	if t.transactions == nil {
		t.transactions = newTransactionState()
		t.sawTransaction.Store(true)
	}
	return t.transactions
}

// begin opens a transaction of p at the offset first.
func (s *transactionState) begin(p *producerEntry, first Offset, now int64) {
	p.txnFirstOffset, s.changedBelow = first, first+1
	s.open = append(s.open, openTransaction{producerID: p.id, first: first, openedAt: now})
}

// applyControlBatch ends the open transaction of p, if b is a marker. It ignores the marker's epoch
// and serial, so that the outcome does not depend on which producers a replica has evicted.
func (s *transactionState) applyControlBatch(p *producerEntry, b Batch, now int64) {
	s.changedBelow = b.Next()
	m, ok := b.Marker()
	if !ok {
		return
	}
	// A replica that catches up or replays must not take old markers for recent ones.
	s.lastMarkers[p.id] = lastMarker{serial: max(m.Serial, s.lastMarkers[p.id].serial), writtenAt: min(now, b.MaxTimestamp())}
	if p.txnFirstOffset < 0 {
		return
	}
	span := transactionSpan{first: p.txnFirstOffset, marker: b.First()}
	i := s.indexOfOpen(span.first)
	s.open, p.txnFirstOffset = slices.Delete(s.open, i, i+1), -1
	s.addUnconfirmed(span)
	if !m.Commit {
		s.aborted.add(abortedTransaction{p.id, span})
	}
}

// indexOfOpen returns the index in s.open of the transaction that begins at first.
func (s *transactionState) indexOfOpen(first Offset) int {
	i, _ := slices.BinarySearchFunc(s.open, first, func(o openTransaction, first Offset) int { return cmp.Compare(o.first, first) })
	return i
}

// addUnconfirmed adds a transaction that has just ended.
//
// If the list is full, neighbors in its older half are merged, which can only delay the stable
// offset. The oldest span never grows, so the high watermark eventually passes it.
func (s *transactionState) addUnconfirmed(span transactionSpan) {
	u := s.unconfirmed
	for len(u) > 0 && u[len(u)-1].first >= span.first {
		u = u[:len(u)-1]
	}
	if len(u) >= maxUnconfirmed {
		const pairs = maxUnconfirmed / 4
		for i := 1; i <= pairs; i++ {
			u[i] = transactionSpan{first: u[2*i-1].first, marker: u[2*i].marker}
		}
		u = slices.Delete(u, pairs+1, 2*pairs+1)
	}
	s.unconfirmed = append(u, span)
}

// stable returns the stable offset for the high watermark high, and forgets the markers below it.
func (s *transactionState) stable(high Offset) Offset {
	n := 0
	for n < len(s.unconfirmed) && s.unconfirmed[n].marker < high {
		n++
	}
	if s.unconfirmed = slices.Delete(s.unconfirmed, 0, n); len(s.unconfirmed) > 0 {
		high = min(high, s.unconfirmed[0].first)
	}
	if len(s.open) > 0 {
		high = min(high, s.open[0].first)
	}
	return high
}

// mustRemember reports whether p is exempt from eviction and expiry. t.mu must be held.
func (t *producerTable) mustRemember(p *producerEntry, now int64) bool {
	m, marked := t.lastMarkerOf(p.id)
	return p.txnFirstOffset >= 0 || marked && m.writtenAt > now-markerMemory.Milliseconds()
}

// lastMarkerOf returns the summary of a producer's markers, if it has any. t.mu must be held.
func (t *producerTable) lastMarkerOf(id int64) (m lastMarker, ok bool) {
	if t.transactions != nil {
		m, ok = t.transactions.lastMarkers[id]
	}
	return m, ok
}

// describe returns the transaction state of p. t.mu must be held.
func (t *producerTable) describe(p *producerEntry) ProducerTransaction {
	m, _ := t.lastMarkerOf(p.id)
	d := ProducerTransaction{ProducerID: p.id, ProducerEpoch: p.epoch, First: p.txnFirstOffset, LastSerial: m.serial}
	if s := t.transactions; d.First >= 0 {
		d.Opened = time.UnixMilli(s.open[s.indexOfOpen(d.First)].openedAt)
	}
	return d
}

// HasTransactions reports whether the log has had a transactional batch since it was opened, or
// recovery has found transaction state. It is safe for concurrent use.
func (l *Log) HasTransactions() bool {
	if l.loadViewProducers != nil {
		l.loadViewProducers()
	}
	return l.producers.sawTransaction.Load()
}

// markAllUndecided makes the empty table t report every transaction as undecided.
func (t *producerTable) markAllUndecided() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.transactionsForUpdate().addUnconfirmed(transactionSpan{first: 0, marker: math.MaxInt64})
	t.resolvedBelow = math.MaxInt64
}

// Stable returns the stable offset, below which every transaction is decided. That is the least of
// high and the first offset of each transaction without a marker below high, but at least
// [Log.Start].
//
// high must be committed: pass the high watermark. A marker that was below it in one call counts in
// all later calls. While more than 512 markers await such a call, the result may be lower than
// necessary.
//
// Stable is safe for concurrent use, and takes no lock in a log without transactions.
func (l *Log) Stable(high Offset) Offset {
	if t := l.producers; l.HasTransactions() {
		t.mu.Lock()
		if t.transactions != nil {
			high = t.transactions.stable(high)
		}
		t.mu.Unlock()
	}
	return max(high, l.Start())
}

// TransactionOf returns the state of a producer ID, or false if the log has none. It reflects all
// appended batches, whether or not they are committed. It is safe for concurrent use.
func (l *Log) TransactionOf(producerID int64) (ProducerTransaction, bool) {
	if l.loadViewProducers != nil {
		l.loadViewProducers()
	}
	t := l.producers
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.indexOf(producerID)
	if !known {
		return ProducerTransaction{ProducerID: producerID, ProducerEpoch: -1, First: -1}, false
	}
	return t.describe(&t.entries[i]), true
}

// OpenTransactions lists the transactions that have no marker in the log, ordered by their first
// offset. It is safe for concurrent use.
func (l *Log) OpenTransactions() []ProducerTransaction {
	if !l.HasTransactions() {
		return nil
	}
	t := l.producers
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.transactions == nil {
		return nil
	}
	var all []ProducerTransaction
	for _, o := range t.transactions.open {
		all = append(all, t.describe(&t.entries[t.indexByID[o.producerID]]))
	}
	return all
}
