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

// The reasons for which [Log.CheckProducer] refuses a batch. The text of the error names the
// producer. Nothing was written.
var (
	// ErrStaleProducer: the producer's id is in use with a newer epoch. Another producer has
	// replaced the sender of this batch. The sender must stop.
	ErrStaleProducer = errors.New("log: stale producer")
	// ErrOutOfSequence: the producer's previous batch is missing here. It may still be on its
	// way. Send both again, in order.
	ErrOutOfSequence = errors.New("log: out of sequence")
	// ErrUnknownProducer: the log does not know the producer, and the batch is not its first
	// one. The log may have forgotten the producer. So it cannot say if earlier batches are in
	// the log.
	ErrUnknownProducer = errors.New("log: unknown producer")
)

const (
	noProducer = -1

	// producerWindow is how many batches of a producer are told from new ones
	// when they come again: as many as it may have under way at a time.
	producerWindow = 5

	// maxProducers bounds what a log remembers, to about 2 MB. One producer more
	// costs the one that has been silent the longest.
	maxProducers = 10_000
)

// A producerBatch is what is remembered of a batch. Its sequences and its offsets
// run side by side, so that the first offset need not be kept.
type producerBatch struct {
	firstSequence, lastSequence int32
	last                        Offset
	timestamp                   int64 // the latest of its records
}

// first returns the offset of the first record.
func (p producerBatch) first() Offset {
	return p.last - Offset((p.lastSequence-p.firstSequence)&math.MaxInt32)
}

// A producer is what a log remembers of a producer id.
type producer struct {
	id       int64
	epoch    int16
	count    uint8                         // of batches
	batches  [producerWindow]producerBatch // of this epoch, oldest first
	appended int64                         // when the last batch was, in milliseconds since the Unix epoch

	coordinatorEpoch int32  // of the last end of a transaction; -1: none
	transaction      Offset // first offset of the transaction under way; -1: none

	older, newer int32 // its neighbours in the order of use; -1: none
}

// newest returns the last batch of the epoch; nil if there is none, and the next
// one begins at 0.
func (p *producer) newest() *producerBatch {
	if p.count == 0 {
		return nil
	}
	return &p.batches[p.count-1]
}

// A producers remembers the idempotent producers of a log, so that the log recognizes a batch
// that is sent again (KIP-98). Its state follows from the batches of the log and the times at
// which they came. So every replica has it, and recovery can rebuild it. Replicas differ only
// in what they have forgotten.
//
// Its calls may overlap. A call that appends allocates nothing for a known producer, and
// touches nothing for a batch without a producer.
type producers struct {
	mu         sync.Mutex      // guards all that follows; held for no I/O
	at         map[int64]int32 // where an id is in all
	all        []producer
	oldest     int32 // the one silent the longest; -1: none
	latest     int32
	incomplete bool // producers may have been forgotten
}

func newProducers() *producers {
	return &producers{at: map[int64]int32{}, oldest: -1, latest: -1}
}

// check judges a client's batch. If it is one of the last ones of its producer,
// it is a duplicate, first is where it is, and it must not be appended again;
// it is acknowledged as soon as the high watermark covers it there.
//
// An error matches [ErrStaleProducer], [ErrOutOfSequence], [ErrUnknownProducer],
// or [ErrCorrupt] for a batch that no producer makes.
func (t *producers) check(b Batch) (first Offset, duplicate bool, err error) {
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
	return t.all[i].check(b)
}

// find returns where a producer is in all. Most batches come from the producer of the batch before,
// which needs no search. The caller holds mu.
func (t *producers) find(id int64) (i int32, known bool) {
	if i = t.latest; i >= 0 && t.all[i].id == id {
		return i, true
	}
	i, known = t.at[id]
	return i, known
}

// checkUnknown takes the first batch of a producer alone. A later one would hide
// that the first is missing (KAFKA-15591).
func (t *producers) checkUnknown(b Batch) error {
	switch {
	case b.BaseSequence() == 0:
		return nil
	case t.incomplete:
		return fmt.Errorf("%w: %d, at sequence %d", ErrUnknownProducer, b.ProducerID(), b.BaseSequence())
	}
	return fmt.Errorf("%w: producer %d begins at sequence %d", ErrOutOfSequence, b.ProducerID(), b.BaseSequence())
}

func (p *producer) check(b Batch) (first Offset, duplicate bool, err error) {
	next := int32(0)
	switch epoch := b.ProducerEpoch(); {
	case epoch < p.epoch:
		return 0, false, fmt.Errorf("%w: producer %d epoch %d after %d", ErrStaleProducer, p.id, epoch, p.epoch)
	case epoch == p.epoch:
		last := addSequence(b.BaseSequence(), b.lastDelta())
		for i := int(p.count) - 1; i >= 0; i-- {
			if have := &p.batches[i]; have.firstSequence == b.BaseSequence() && have.lastSequence == last {
				return have.first(), true, nil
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

// addSequence returns the sequence that is n behind s: 0 follows 2^31-1.
func addSequence(s, n int32) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

// update notes a batch that was appended, at a time in milliseconds since the
// Unix epoch. Recovery, which cannot know that time, gives the present: a
// producer is remembered for too long rather than not long enough. Nothing is
// judged.
func (t *producers) update(b Batch, now int64) {
	if b.ProducerID() < 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.find(b.ProducerID())
	if !known {
		i = t.insert(producer{id: b.ProducerID(), epoch: b.ProducerEpoch(), coordinatorEpoch: -1, transaction: -1})
	}
	t.use(i)
	p := &t.all[i]
	p.appended = now
	if p.epoch != b.ProducerEpoch() {
		p.epoch, p.count = b.ProducerEpoch(), 0
	}
	switch attrs := b.Attributes(); {
	case attrs&attrControl != 0:
		p.endTransaction(b)
		return
	case attrs&attrTransactional != 0 && p.transaction < 0:
		p.transaction = b.First()
	}
	p.note(b)
}

// note puts a batch behind the others, unless it is there.
func (p *producer) note(b Batch) {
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

// endTransaction notes the end of a transaction: the next batch begins at 0.
func (p *producer) endTransaction(b Batch) {
	p.count, p.transaction = 0, -1
	if b.Compression() != NoCompression {
		return // no writer compresses one, and readers would wait while it is inflated
	}
	for r, err := range b.Records() {
		if err == nil && len(r.Value) >= 6 { // its version, then the coordinator's epoch
			p.coordinatorEpoch = int32(binary.BigEndian.Uint32(r.Value[2:]))
		}
	}
}

// holdsLast tells whether b is the last batch of a producer that is remembered,
// which compaction must keep.
func (t *producers) holdsLast(b Batch) bool {
	if b.ProducerID() < 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.find(b.ProducerID())
	if !known {
		return false
	}
	newest := t.all[i].newest()
	return newest != nil && newest.last == b.Last()
}

// truncateEnd forgets the batches from end on. If a producer has no other batch left, exact is
// false, because its earlier batches are not remembered here. Then the table must be rebuilt
// from a snapshot at or below end, and the batches after it.
func (t *producers) truncateEnd(end Offset) (exact bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	exact = true
	for i := int32(0); i < int32(len(t.all)); {
		p := &t.all[i]
		if p.transaction >= end {
			p.transaction = -1
		}
		for p.count > 0 && p.batches[p.count-1].last >= end {
			p.count--
		}
		if p.count == 0 {
			t.remove(i) // another is at i now
			t.incomplete, exact = true, false
			continue
		}
		i++
	}
	return exact
}

// expire forgets the producers that appended their last batch age milliseconds ago or earlier.
// It keeps a producer with an open transaction. It returns the number of forgotten producers.
func (t *producers) expire(now, age int64) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for i := int32(0); i < int32(len(t.all)); {
		p := &t.all[i]
		if p.transaction >= 0 || p.appended > now-age {
			i++
			continue
		}
		t.remove(i)
		t.incomplete = true
		n++
	}
	return n
}

// setIncomplete says that producers may have been forgotten: such as when a log
// that does not begin at 0, or was compacted, has no snapshot.
func (t *producers) setIncomplete() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.incomplete = true
}

// known tells whether there is anything to keep.
func (t *producers) known() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.all) > 0 || t.incomplete
}

// become takes over the contents of o, which no other call may use.
func (t *producers) become(o *producers) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at, t.all, t.oldest, t.latest, t.incomplete = o.at, o.all, o.oldest, o.latest, o.incomplete
}

// count returns how many producers are remembered.
func (t *producers) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.all)
}

// The producers of a log are in one slice. They are linked in the order of their last use, so
// that the one silent the longest is found at once when there is no room. t.mu is held during
// all calls below.

// insert adds a producer as the one used last, and returns where it is.
func (t *producers) insert(p producer) int32 {
	if len(t.all) >= maxProducers {
		t.evict()
	}
	i := int32(len(t.all))
	t.all = append(t.all, p)
	t.at[p.id] = i
	t.link(i)
	return i
}

// evict forgets the producer that was silent the longest. It skips producers with an open
// transaction, because the transaction coordinator limits their number.
func (t *producers) evict() {
	for i := t.oldest; i >= 0; i = t.all[i].newer {
		if t.all[i].transaction < 0 {
			t.remove(i)
			t.incomplete = true
			return
		}
	}
}

// use makes a producer the one used last.
func (t *producers) use(i int32) {
	if t.latest != i {
		t.unlink(i)
		t.link(i)
	}
}

// remove forgets the producer at i. The last one takes its place.
func (t *producers) remove(i int32) {
	t.unlink(i)
	delete(t.at, t.all[i].id)
	last := int32(len(t.all) - 1)
	if i != last {
		p := t.all[last]
		t.all[i] = p
		t.at[p.id] = i
		t.joinOlder(p.older, i)
		t.joinNewer(p.newer, i)
	}
	t.all = t.all[:last]
}

func (t *producers) link(i int32) {
	t.all[i].older, t.all[i].newer = t.latest, -1
	t.joinOlder(t.latest, i)
	t.latest = i
}

func (t *producers) unlink(i int32) {
	p := &t.all[i]
	t.joinOlder(p.older, p.newer)
	t.joinNewer(p.newer, p.older)
}

// joinOlder makes i come after older, which is -1 if i is the first.
func (t *producers) joinOlder(older, i int32) {
	if older < 0 {
		t.oldest = i
		return
	}
	t.all[older].newer = i
}

// joinNewer makes i come before newer, which is -1 if i is the last.
func (t *producers) joinNewer(newer, i int32) {
	if newer < 0 {
		t.latest = i
		return
	}
	t.all[newer].older = i
}

// CheckProducer checks if a batch of an idempotent producer follows the producer's previous
// batch. Only the writer may call it. It must append nothing between CheckProducer and
// [Log.Append].
//
// If the batch is one of the producer's last five, duplicate is true, and first is the offset
// at which the log has it. Do not append it again. Acknowledge it as soon as the high watermark
// has passed it there.
//
// If the batch must be refused, the error matches [ErrStaleProducer], [ErrOutOfSequence] or
// [ErrUnknownProducer]. A batch without an idempotent producer is always accepted.
func (l *Log) CheckProducer(b Batch) (first Offset, duplicate bool, err error) {
	return l.producers.check(b)
}

// ExpireProducers forgets the idempotent producers that have sent nothing for the duration
// silent. It returns their number. It may overlap all other calls.
func (l *Log) ExpireProducers(now time.Time, silent time.Duration) int {
	return l.producers.expire(now.UnixMilli(), silent.Milliseconds())
}

// What a log knows of its producers is kept in snapshots: one at the first offset of
// each segment, made when it began and synced by a later flush, and one at the
// recovery point, which is not synced. Recovery takes the newest one that is whole,
// and the batches behind it.

// A producersDue is a snapshot that is still to be written.
type producersDue struct {
	at      Offset
	payload []byte
}

// dueAtRoll takes a snapshot where a segment is about to begin; l.mu is held.
func (l *Log) dueAtRoll() {
	if l.producers.known() {
		l.state.due = append(l.state.due, producersDue{l.End(), l.producers.encode(l.End())})
	}
}

// saveProducers writes the snapshots that are due, and one of the present state. If sync is
// true, that one is synced. It also removes the snapshots that are no longer needed. state.busy
// is held.
//
// While the batches exist, snapshots are optional, like an index: without one, recovery reads
// more of the log. So only a failed sync is an error. If sync is true, every failed write is an
// error.
func (l *Log) saveProducers(sync bool) error {
	l.mu.Lock()
	due := l.state.due
	l.state.due = nil
	now := producersDue{at: l.End()}
	if l.producers.known() && l.synced != now.at && (sync || !slices.Contains(l.snapshots, now.at)) {
		now.payload = l.producers.encode(now.at)
	}
	l.mu.Unlock()
	if sync && now.payload != nil {
		due = append(due, now)
	}
	for _, d := range due {
		err := WriteFile(l.fsys, snapshotPath(l.dir, d.at), snapshotMagic, snapshotVersion, d.payload)
		switch {
		case fsutil.IsSyncError(err):
			return l.fail(err)
		case err == nil:
			l.snapshots, l.synced = append(l.snapshots, d.at), d.at
		case sync:
			return err
		}
	}
	if !sync && now.payload != nil {
		if err := writeUnsynced(l.fsys, snapshotPath(l.dir, now.at), snapshotMagic, snapshotVersion, now.payload); err == nil {
			l.snapshots = append(l.snapshots, now.at)
		}
	}
	l.pruneSnapshots()
	return nil
}

// pruneSnapshots removes those that are neither at the beginning of a segment nor the
// newest that a crash leaves.
func (l *Log) pruneSnapshots() {
	if len(l.snapshots) < 2 {
		return
	}
	slices.Sort(l.snapshots)
	l.mu.Lock()
	segments := l.state.segments
	l.mu.Unlock()
	newest := Offset(-1)
	if l.synced <= l.Flushed() {
		newest = l.synced
	}
	l.snapshots = slices.DeleteFunc(slices.Compact(l.snapshots), func(at Offset) bool {
		i := findSegment(segments, at)
		if at >= newest || i >= 0 && segments[i].base == at {
			return false
		}
		return ignoreAbsent(l.fsys.Remove(snapshotPath(l.dir, at))) == nil
	})
}

// cutSnapshots removes the snapshots behind an end; that is durable before the next
// batch is written.
func (l *Log) cutSnapshots(end Offset) error {
	l.mu.Lock()
	l.state.due = slices.DeleteFunc(l.state.due, func(d producersDue) bool { return d.at > end })
	l.mu.Unlock()
	for _, at := range l.snapshots {
		if at <= end {
			continue
		}
		l.unsynced = true
		if err := ignoreAbsent(l.fsys.Remove(snapshotPath(l.dir, at))); err != nil {
			return err
		}
	}
	l.snapshots = slices.DeleteFunc(l.snapshots, func(at Offset) bool { return at > end })
	if l.synced > end {
		l.synced = -1
	}
	return nil
}

// recallProducers rebuilds the state of the producers, up to the end of the log, from a
// snapshot and the batches after it. empty is an offset at which there was no producer, or -1
// if none is known.
func (l *Log) recallProducers(empty Offset) error {
	slices.Sort(l.snapshots)
	from, found := max(empty, l.Start()), newProducers()
	if empty < 0 && (from > 0 || l.bounds.cleaned > 0) {
		found.setIncomplete()
	}
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		at := l.snapshots[i]
		if at > l.End() || at < empty {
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
	l.producers.become(found)
	return nil
}

// readSnapshot returns nil for one that is damaged, which is removed.
func (l *Log) readSnapshot(at Offset) (*producers, error) {
	t, err := readProducers(l.fsys, l.dir, at)
	if errors.Is(err, ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return nil, ignoreAbsent(l.fsys.Remove(snapshotPath(l.dir, at)))
	}
	return t, err
}

// replayProducers notes the batches from an offset on.
func (l *Log) replayProducers(t *producers, from Offset) error {
	if from >= l.End() {
		return nil // as nearly always
	}
	now := l.cfg.Now().UnixMilli()
	buf := make([]byte, scanStep)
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
