package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log/internal/fsutil"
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
	noProducer = -1

	// producerWindow is the number of batches per producer that are remembered to detect
	// duplicates. It equals the number that a producer may have in flight.
	producerWindow = 5

	// maxProducers limits the producer table to about 2 MB. Beyond it, the least recently active
	// producer is evicted.
	maxProducers = 10_000
)

// A producerBatch describes a recent batch of a producer. Sequences and offsets advance together,
// so the first offset can be derived.
type producerBatch struct {
	firstSequence, lastSequence int32
	last                        Offset
	timestamp                   int64 // maximum timestamp of the batch
}

// first returns the offset of the first record.
func (p producerBatch) first() Offset {
	return p.last - Offset((p.lastSequence-p.firstSequence)&math.MaxInt32)
}

// A producerEntry is the state of one producer ID.
type producerEntry struct {
	id             int64
	epoch          int16
	count          uint8                         // number of valid elements in batches
	batches        [producerWindow]producerBatch // most recent batches of this epoch, oldest first
	lastAppendTime int64                         // time of the last append, in Unix milliseconds

	coordinatorEpoch int32  // from the last transaction marker, or -1
	txnFirstOffset   Offset // first offset of the open transaction, or -1

	older, newer int32 // neighbors in the LRU list, as indexes into the table, or -1
}

// newest returns the producer's last batch in this epoch. If it returns nil, the next batch must
// start at sequence 0.
func (p *producerEntry) newest() *producerBatch {
	if p.count == 0 {
		return nil
	}
	return &p.batches[p.count-1]
}

// A producerTable tracks the idempotent producers of a log, to detect duplicate batches (KIP-98).
// It is derived from the log's batches and their append times, so every replica has it and recovery
// can rebuild it. Replicas differ only in which producers they have expired or evicted.
//
// It is safe for concurrent use. An append allocates nothing for a known producer, and does not
// take the lock for a batch without a producer ID.
type producerTable struct {
	mu         sync.Mutex      // guards the fields below; never held during I/O
	indexByID  map[int64]int32 // producer ID to index in entries
	entries    []producerEntry
	oldest     int32 // least recently active producer, or -1
	latest     int32
	incomplete bool // some producers in the log may be missing from the table
}

func newProducerTable() *producerTable {
	return &producerTable{indexByID: map[int64]int32{}, oldest: -1, latest: -1}
}

// check implements [Log.CheckProducer]. The error matches [ErrStaleProducer], [ErrOutOfSequence] or
// [ErrUnknownProducer], or [ErrCorrupt] if the producer fields are invalid.
func (t *producerTable) check(b Batch) (first Offset, duplicate bool, err error) {
	if len(b) < BatchOverhead {
		return 0, false, badBatch("length")
	}
	if b.ProducerID() == noProducer {
		return 0, false, nil
	}
	if b.ProducerID() < 0 || b.ProducerEpoch() < 0 || b.BaseSequence() < 0 {
		return 0, false, badBatch("producer")
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.find(b.ProducerID())
	if !known {
		return 0, false, t.checkUnknown(b)
	}
	return t.entries[i].check(b)
}

// find returns the index of a producer in t.entries. Consecutive batches usually come from the same
// producer, which avoids the map lookup. t.mu must be held.
func (t *producerTable) find(id int64) (i int32, known bool) {
	if i = t.latest; i >= 0 && t.entries[i].id == id {
		return i, true
	}
	i, known = t.indexByID[id]
	return i, known
}

// checkUnknown accepts a batch from an unknown producer only if it starts at sequence 0. Accepting
// a later batch would hide the loss of the first one (KAFKA-15591).
func (t *producerTable) checkUnknown(b Batch) error {
	switch {
	case b.BaseSequence() == 0:
		return nil
	case t.incomplete:
		return fmt.Errorf("%w: %d, at sequence %d", ErrUnknownProducer, b.ProducerID(), b.BaseSequence())
	}
	return fmt.Errorf("%w: producer %d begins at sequence %d", ErrOutOfSequence, b.ProducerID(), b.BaseSequence())
}

func (p *producerEntry) check(b Batch) (first Offset, duplicate bool, err error) {
	next := int32(0)
	switch epoch := b.ProducerEpoch(); {
	case epoch < p.epoch:
		return 0, false, fmt.Errorf("%w: producer %d epoch %d after %d", ErrStaleProducer, p.id, epoch, p.epoch)
	case epoch == p.epoch:
		last := addSequence(b.BaseSequence(), b.lastDelta())
		for i := int(p.count) - 1; i >= 0; i-- {
			if batch := &p.batches[i]; batch.firstSequence == b.BaseSequence() && batch.lastSequence == last {
				return batch.first(), true, nil
			}
		}
		if newest := p.newest(); newest != nil {
			next = addSequence(newest.lastSequence, 1)
		}
	}
	if b.BaseSequence() != next {
		return 0, false, fmt.Errorf("%w: producer %d epoch %d at sequence %d where %d follows",
			ErrOutOfSequence, p.id, b.ProducerEpoch(), b.BaseSequence(), next)
	}
	return 0, false, nil
}

// addSequence returns s+n, wrapping from 2^31-1 to 0.
func addSequence(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// update applies an appended batch without validating it. now is the append time in Unix
// milliseconds. Recovery does not know that time and passes the current one, so producers expire
// too late rather than too early.
func (t *producerTable) update(b Batch, now int64) {
	if b.ProducerID() < 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.find(b.ProducerID())
	if !known {
		i = t.insert(producerEntry{id: b.ProducerID(), epoch: b.ProducerEpoch(), coordinatorEpoch: -1, txnFirstOffset: -1})
	}
	t.touch(i)
	p := &t.entries[i]
	p.lastAppendTime = now
	if p.epoch != b.ProducerEpoch() {
		p.epoch, p.count = b.ProducerEpoch(), 0
	}
	switch attrs := b.Attributes(); {
	case attrs&attrControl != 0:
		p.endTransaction(b)
		return
	case attrs&attrTransactional != 0 && p.txnFirstOffset < 0:
		p.txnFirstOffset = b.First()
	}
	p.addBatch(b)
}

// addBatch records b as the producer's newest batch, unless it has no sequence or is already
// recorded.
func (p *producerEntry) addBatch(b Batch) {
	if newest := p.newest(); b.BaseSequence() < 0 || newest != nil && b.First() <= newest.last {
		return
	}
	if p.count == producerWindow {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = producerBatch{
		firstSequence: b.BaseSequence(), lastSequence: addSequence(b.BaseSequence(), b.lastDelta()),
		last: b.Last(), timestamp: b.MaxTimestamp(),
	}
	p.count++
}

// endTransaction applies a transaction marker. The producer's next batch starts at sequence 0.
func (p *producerEntry) endTransaction(b Batch) {
	p.count, p.txnFirstOffset = 0, -1
	if b.Compression() != NoCompression {
		return // markers are never compressed, and decompressing under the lock would block readers
	}
	for r, err := range b.Records() {
		if err == nil && len(r.Value) >= 6 { // the value is a version followed by the coordinator epoch
			p.coordinatorEpoch = int32(binary.BigEndian.Uint32(r.Value[2:]))
		}
	}
}

// isLastBatch reports whether b is the last batch of a producer in the table. Compaction must keep
// the header of such a batch.
func (t *producerTable) isLastBatch(b Batch) bool {
	if b.ProducerID() < 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.find(b.ProducerID())
	if !known {
		return false
	}
	newest := t.entries[i].newest()
	return newest != nil && newest.last == b.Last()
}

// truncateEnd removes the batches at or after end. exact is false if that leaves a producer without
// batches, because the log may hold earlier ones that the table no longer has. The table must then
// be rebuilt from a snapshot at or below end and the batches after it.
func (t *producerTable) truncateEnd(end Offset) (exact bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	exact = true
	for i := int32(0); i < int32(len(t.entries)); {
		p := &t.entries[i]
		if p.txnFirstOffset >= end {
			p.txnFirstOffset = -1
		}
		for p.count > 0 && p.batches[p.count-1].last >= end {
			p.count--
		}
		if p.count == 0 {
			t.remove(i) // moves another producer to index i
			t.incomplete, exact = true, false
			continue
		}
		i++
	}
	return exact
}

// expire removes the producers that have not appended for at least age milliseconds and have no
// open transaction. It returns how many it removed.
func (t *producerTable) expire(now, age int64) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for i := int32(0); i < int32(len(t.entries)); {
		p := &t.entries[i]
		if p.txnFirstOffset >= 0 || p.lastAppendTime > now-age {
			i++
			continue
		}
		t.remove(i)
		t.incomplete = true
		n++
	}
	return n
}

// setIncomplete records that producers may be missing from the table, for example because a log
// that was compacted or does not start at 0 has no snapshot.
func (t *producerTable) setIncomplete() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.incomplete = true
}

// hasState reports whether the table differs from a new one, and so needs a snapshot.
func (t *producerTable) hasState() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries) > 0 || t.incomplete
}

// replaceWith takes over the contents of o, which must not be used elsewhere.
func (t *producerTable) replaceWith(o *producerTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.indexByID, t.entries, t.oldest, t.latest, t.incomplete = o.indexByID, o.entries, o.oldest, o.latest, o.incomplete
}

// count returns the number of producers in the table.
func (t *producerTable) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.entries)
}

// The methods from insert to setOlderOf maintain an LRU list that is linked by indexes into
// t.entries, so that eviction finds the least recently active producer without a search. They
// require t.mu to be held.

// insert adds p as the most recently active producer and returns its index.
func (t *producerTable) insert(p producerEntry) int32 {
	if len(t.entries) >= maxProducers {
		t.evict()
	}
	i := int32(len(t.entries))
	t.entries = append(t.entries, p)
	t.indexByID[p.id] = i
	t.link(i)
	return i
}

// evict removes the least recently active producer. It skips producers with an open transaction,
// whose number the transaction coordinator limits.
func (t *producerTable) evict() {
	for i := t.oldest; i >= 0; i = t.entries[i].newer {
		if t.entries[i].txnFirstOffset < 0 {
			t.remove(i)
			t.incomplete = true
			return
		}
	}
}

// touch makes the producer at index i the most recently active one.
func (t *producerTable) touch(i int32) {
	if t.latest != i {
		t.unlink(i)
		t.link(i)
	}
}

// remove deletes the producer at index i, and moves the last entry into the gap.
func (t *producerTable) remove(i int32) {
	t.unlink(i)
	delete(t.indexByID, t.entries[i].id)
	last := int32(len(t.entries) - 1)
	if i != last {
		p := t.entries[last]
		t.entries[i] = p
		t.indexByID[p.id] = i
		t.setNewerOf(p.older, i)
		t.setOlderOf(p.newer, i)
	}
	t.entries = t.entries[:last]
}

func (t *producerTable) link(i int32) {
	t.entries[i].older, t.entries[i].newer = t.latest, -1
	t.setNewerOf(t.latest, i)
	t.latest = i
}

func (t *producerTable) unlink(i int32) {
	p := &t.entries[i]
	t.setNewerOf(p.older, p.newer)
	t.setOlderOf(p.newer, p.older)
}

// setNewerOf makes i the successor of older, or the head of the list if older is -1.
func (t *producerTable) setNewerOf(older, i int32) {
	if older < 0 {
		t.oldest = i
		return
	}
	t.entries[older].newer = i
}

// setOlderOf makes i the predecessor of newer, or the tail of the list if newer is -1.
func (t *producerTable) setOlderOf(newer, i int32) {
	if newer < 0 {
		t.latest = i
		return
	}
	t.entries[newer].older = i
}

// CheckProducer checks that a batch from an idempotent producer follows that producer's previous
// batch. Only the writer may call it, and it must append nothing else before passing b to
// [Log.Append].
//
// If b repeats one of the producer's last five batches, duplicate is true and first is the offset
// of the original. Do not append it again, and acknowledge it once the high watermark has passed
// the original.
//
// If b must be rejected, the error matches [ErrStaleProducer], [ErrOutOfSequence] or
// [ErrUnknownProducer]. A batch without a producer ID is always accepted.
func (l *Log) CheckProducer(b Batch) (first Offset, duplicate bool, err error) {
	return l.producers.check(b)
}

// ExpireProducers discards the state of the idempotent producers that have not appended for at
// least the duration idle, and returns their number. It is safe for concurrent use.
func (l *Log) ExpireProducers(now time.Time, idle time.Duration) int {
	return l.producers.expire(now.UnixMilli(), idle.Milliseconds())
}

// Producer state is persisted in snapshots. One is taken at the base offset of each new segment,
// and written durably by a later flush. Another is written, without a sync, whenever the recovery
// point moves. Recovery loads the newest intact snapshot and replays the batches after it.

// A pendingSnapshot is an encoded producer snapshot that has not been written yet.
type pendingSnapshot struct {
	at      Offset
	payload []byte
}

// queueSnapshot takes a producer snapshot at the base offset of a new segment. l.mu must be held.
func (l *Log) queueSnapshot() {
	if l.producers.hasState() {
		l.state.pendingSnapshots = append(l.state.pendingSnapshots, pendingSnapshot{l.End(), l.producers.encode(l.End())})
	}
}

// saveProducers writes the pending snapshots and one of the current state, which is synced only if
// sync is true. It also removes obsolete snapshots. state.busy must be held.
//
// As long as the batches exist, snapshots only shorten recovery, so a failed write is ignored
// unless sync is true. A failed sync is always an error.
func (l *Log) saveProducers(sync bool) error {
	l.mu.Lock()
	pending := l.state.pendingSnapshots
	l.state.pendingSnapshots = nil
	current := pendingSnapshot{at: l.End()}
	if l.producers.hasState() && l.syncedSnapshot != current.at && (sync || !slices.Contains(l.snapshots, current.at)) {
		current.payload = l.producers.encode(current.at)
	}
	l.mu.Unlock()
	if sync && current.payload != nil {
		pending = append(pending, current)
	}
	for _, d := range pending {
		err := WriteFile(l.fsys, snapshotPath(l.dir, d.at), snapshotMagic, snapshotVersion, d.payload)
		switch {
		case fsutil.IsSyncError(err):
			return l.fail(err)
		case err == nil:
			l.snapshots, l.syncedSnapshot = append(l.snapshots, d.at), d.at
		case sync:
			return err
		}
	}
	if !sync && current.payload != nil {
		if err := writeUnsynced(l.fsys, snapshotPath(l.dir, current.at), snapshotMagic, snapshotVersion, current.payload); err == nil {
			l.snapshots = append(l.snapshots, current.at)
		}
	}
	l.pruneSnapshots()
	return nil
}

// pruneSnapshots removes the snapshots that are older than the newest one sure to survive a crash,
// except for those at the base offset of a segment.
func (l *Log) pruneSnapshots() {
	if len(l.snapshots) < 2 {
		return
	}
	slices.Sort(l.snapshots)
	l.mu.Lock()
	segments := l.state.segments
	l.mu.Unlock()
	newest := Offset(-1)
	if l.syncedSnapshot <= l.Flushed() {
		newest = l.syncedSnapshot
	}
	l.snapshots = slices.DeleteFunc(slices.Compact(l.snapshots), func(at Offset) bool {
		i := findSegment(segments, at)
		if at >= newest || i >= 0 && segments[i].base == at {
			return false
		}
		return ignoreNotExist(l.fsys.Remove(snapshotPath(l.dir, at))) == nil
	})
}

// removeSnapshotsAfter removes the snapshots above end. The directory is synced later, before the
// next batch is written.
func (l *Log) removeSnapshotsAfter(end Offset) error {
	l.mu.Lock()
	l.state.pendingSnapshots = slices.DeleteFunc(l.state.pendingSnapshots, func(d pendingSnapshot) bool { return d.at > end })
	l.mu.Unlock()
	for _, at := range l.snapshots {
		if at <= end {
			continue
		}
		l.dirDirty = true
		if err := ignoreNotExist(l.fsys.Remove(snapshotPath(l.dir, at))); err != nil {
			return err
		}
	}
	l.snapshots = slices.DeleteFunc(l.snapshots, func(at Offset) bool { return at > end })
	if l.syncedSnapshot > end {
		l.syncedSnapshot = -1
	}
	return nil
}

// rebuildProducers rebuilds the producer table from the newest usable snapshot and the batches
// after it. emptyAt is an offset at which the table is known to have been empty, or -1.
func (l *Log) rebuildProducers(emptyAt Offset) error {
	slices.Sort(l.snapshots)
	from, found := max(emptyAt, l.Start()), newProducerTable()
	if emptyAt < 0 && (from > 0 || l.bounds.compactedBelow > 0) {
		found.setIncomplete()
	}
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		at := l.snapshots[i]
		if at > l.End() || at < emptyAt {
			continue
		}
		t, err := l.readSnapshot(at)
		if err != nil {
			return err
		}
		if t != nil {
			from, found = max(at, l.Start()), t
			break
		}
	}
	if err := l.replayProducers(found, from); err != nil {
		return err
	}
	l.producers.replaceWith(found)
	return nil
}

// readSnapshot reads the producer snapshot at an offset. If it is corrupt or missing, readSnapshot
// removes it and returns nil.
func (l *Log) readSnapshot(at Offset) (*producerTable, error) {
	t, err := readProducers(l.fsys, l.dir, at)
	if errors.Is(err, ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return nil, ignoreNotExist(l.fsys.Remove(snapshotPath(l.dir, at)))
	}
	return t, err
}

// replayProducers applies the batches from the given offset to the end of the log to t.
func (l *Log) replayProducers(t *producerTable, from Offset) error {
	if from >= l.End() {
		return nil // common case, which needs no buffer
	}
	now := l.cfg.Now().UnixMilli()
	buf := make([]byte, scanBufferSize)
	for from < l.End() {
		data, err := l.ReadInto(buf, from, l.End())
		if err != nil {
			return err
		}
		for len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err != nil {
				return err
			}
			t.update(b, now)
			from = b.Next()
		}
	}
	return nil
}
