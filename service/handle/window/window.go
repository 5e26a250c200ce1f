package window

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// Limit is the maximum number of open records in a partition.
const Limit = 300

// An Item is one open record. The caller sets Record, Returns and Bytes; the window sets the other
// fields.
type Item struct {
	Record  samsa.Record // the record as it is passed to the handler
	Returns int          // number of times the record was requeued from the dead-letter topic
	Bytes   int          // size that the caller has charged to its memory budget
	Attempt int          // number of the current attempt, starting at 1
	Alone   bool         // the record is a crash suspect; commit the position before calling the handler

	offset         samsa.Offset // offset in this partition; differs from Record.Offset for a requeued dead letter
	failedAttempts int          // attempts that count toward the limit
	nextAttempt    time.Time    // earliest time of the next attempt
	sentAt         time.Time    // Record.Time, or the time of reading if that is missing or in the future
	survived       bool         // an attempt under this owner ended without a crash
}

// copyRecordData copies the key, value and headers of rec out of its batch. Otherwise one small
// record per partition could pin a decompressed batch of 64 MiB in memory.
func copyRecordData(rec *samsa.Record) {
	size := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		size += len(h.Value)
	}
	buf := make([]byte, 0, size)
	clone := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		buf = append(buf, b...)
		return slices.Clip(buf[len(buf)-len(b):])
	}
	rec.Key, rec.Value = clone(rec.Key), clone(rec.Value)
	rec.Headers = slices.Clip(slices.Clone(rec.Headers))
	for i, h := range rec.Headers {
		rec.Headers[i] = samsa.Header{Key: strings.Clone(h.Key), Value: clone(h.Value)}
	}
}

// A Window holds the open records of one partition. It is not safe for concurrent use.
type Window struct {
	partition      samsa.TopicPartition
	maxAttempts    int          // attempts per record, or -1 for no limit
	nextOffset     samsa.Offset // all lower offsets have been read; -1 if nothing was read or committed
	epoch          samsa.Epoch  // leader epoch of the last record read
	inheritedEnd   samsa.Offset // records below this offset are finished unless they are in inherited
	inherited      []openEntry  // open records of earlier owners that this owner has not read yet
	open           []*Item      // sorted by offset
	running        int
	suspectRunning bool // a crash suspect is running, so no other record may start
	full           bool
	version        int

	schedule    schedule
	crashGuard  crashGuard
	failingKeys failingKeys
}

// New returns the window for a newly assigned partition, resuming from the group's committed
// position. Each record gets the given number of attempts; -1 means no limit.
func New(committed samsa.Position, attempts int) *Window {
	w := &Window{partition: committed.TopicPartition, maxAttempts: attempts, nextOffset: committed.Offset, epoch: committed.Epoch}
	w.inheritedEnd = committed.Offset
	s, ok := decodeState(committed.Metadata, committed.Offset)
	if ok {
		w.inheritedEnd, w.inherited = s.next, s.open
	}
	w.crashGuard = crashGuard{owners: s.owners + 1, startOffset: committed.Offset, suspectEnd: w.inheritedEnd + Limit}
	return w
}

// Accepts reports whether offset lies after every record read so far. If it does not, the partition
// has lost records or the consumer has been rewound.
func (w *Window) Accepts(offset samsa.Offset) bool { return offset >= w.nextOffset }

// Take adds the next record of the partition, unless an earlier owner has finished it. The offset
// and epoch are those in this partition, and may differ from those in it.Record. Take returns the
// number of inherited open records that the partition no longer contains.
func (w *Window) Take(now time.Time, offset samsa.Offset, epoch samsa.Epoch, it *Item) (expired int) {
	if w.nextOffset < 0 {
		w.crashGuard.startOffset, w.crashGuard.suspectEnd = offset, offset+Limit
	}
	w.nextOffset, w.epoch = offset+1, epoch
	w.version++
	expired = len(w.Expire(offset))
	it.offset, it.sentAt = offset, it.Record.Time
	if it.sentAt.After(now) || it.sentAt.UnixMilli() <= 0 {
		it.sentAt = now
	}
	if offset < w.inheritedEnd {
		if len(w.inherited) == 0 || w.inherited[0].offset > offset {
			return expired // an earlier owner finished this record
		}
		it.failedAttempts, it.nextAttempt = w.inherited[0].attempts, w.inherited[0].due
		w.inherited = w.inherited[1:]
	}
	copyRecordData(&it.Record)
	w.open = append(w.open, it)
	w.schedule.add(now, it)
	return expired
}

// FirstUnread returns the offset of the first open record that this owner has inherited but not
// read yet, if there is one.
func (w *Window) FirstUnread() (offset samsa.Offset, ok bool) {
	if len(w.inherited) == 0 {
		return -1, false
	}
	return w.inherited[0].offset, true
}

// Expire drops the inherited, unread open records below the given offset and returns their offsets.
// Call it when the partition no longer contains those records.
func (w *Window) Expire(before samsa.Offset) (expired []samsa.Offset) {
	for len(w.inherited) > 0 && w.inherited[0].offset < before {
		expired = append(expired, w.inherited[0].offset)
		w.inherited = w.inherited[1:]
		w.version++
	}
	return expired
}

// Offsets returns the offsets of the open records that this owner has read, in ascending order.
func (w *Window) Offsets() []samsa.Offset {
	offsets := make([]samsa.Offset, len(w.open))
	for i, it := range w.open {
		offsets[i] = it.offset
	}
	return offsets
}

// Full reports whether the caller should stop reading the partition. It becomes true at Limit/2
// open records and stays true until there are fewer than Limit/4.
func (w *Window) Full() bool {
	switch n := len(w.open); {
	case n >= Limit/2:
		w.full = true
	case n < Limit/4:
		w.full = false
	}
	return w.full
}

// Start begins an attempt for the next runnable record and returns that record, or nil if none may
// run now.
func (w *Window) Start(now time.Time) *Item {
	w.schedule.promoteDue(now)
	if len(w.schedule.ready) == 0 || w.suspectRunning {
		return nil
	}
	it := w.schedule.ready[0]
	alone := w.crashGuard.mustIsolate(it)
	if alone && w.running > 0 {
		return nil
	}
	w.schedule.ready = w.schedule.ready[1:]
	w.running++
	it.Attempt, it.Alone, it.nextAttempt = it.failedAttempts+1, alone, time.Time{}
	if alone {
		w.suspectRunning = true
		it.failedAttempts = it.Attempt // count the attempt in advance, because the process may crash
		w.version++
	}
	return it
}

// Due returns the time of the earliest pending retry, or the zero time if there is none.
func (w *Window) Due() time.Time { return w.schedule.earliestDue }

// Running returns the number of attempts in progress.
func (w *Window) Running() int { return w.running }

// Open returns the number of open records that this owner has read, and the timestamp of the one
// with the lowest offset.
func (w *Window) Open() (n int, oldest time.Time) {
	if len(w.open) > 0 {
		oldest = w.open[0].sentAt
	}
	return len(w.open), oldest
}

// Crashed reports whether a record returned by [Window.Start] has exhausted its attempts by
// crashing the process. If so, the caller must not call the handler.
func (w *Window) Crashed(it *Item) bool {
	return it.Alone && w.maxAttempts > 0 && it.Attempt > w.maxAttempts
}

// Exhausted reports whether a record whose attempt has just failed has no attempts left.
func (w *Window) Exhausted(it *Item) bool {
	return w.maxAttempts > 0 && (it.Attempt >= w.maxAttempts || w.failingKeys.limitsAttempts(it))
}

// Handled completes a record whose attempt has succeeded.
func (w *Window) Handled(now time.Time, it *Item) {
	w.failingKeys.recordSuccess(it)
	w.complete(now, it)
}

// DeadLettered completes a record that has been written to the dead-letter topic. If exhausted is
// true, the record used up its attempts, and its key is marked as failing.
func (w *Window) DeadLettered(now time.Time, it *Item, exhausted bool) {
	if exhausted {
		w.failingKeys.add(it)
	}
	w.complete(now, it)
}

// Failed counts the current attempt as failed and schedules a retry after wait.
func (w *Window) Failed(now time.Time, it *Item, wait time.Duration) {
	it.failedAttempts = it.Attempt
	w.scheduleRetry(now, it, wait)
}

// Postponed schedules a retry after wait without counting the current attempt.
func (w *Window) Postponed(now time.Time, it *Item, wait time.Duration) {
	it.failedAttempts = it.Attempt - 1
	w.scheduleRetry(now, it, wait)
}

func (w *Window) scheduleRetry(now time.Time, it *Item, wait time.Duration) {
	w.endAttempt(it)
	it.nextAttempt = now.Add(wait)
	w.schedule.enqueue(now, it)
}

func (w *Window) complete(now time.Time, it *Item) {
	w.endAttempt(it)
	at, _ := slices.BinarySearchFunc(w.open, it.offset, func(it *Item, at samsa.Offset) int { return cmp.Compare(it.offset, at) })
	w.open = slices.Delete(w.open, at, at+1)
	w.schedule.remove(now, it)
}

// endAttempt records that the running attempt for an item has ended.
func (w *Window) endAttempt(it *Item) {
	w.version++
	w.running--
	w.suspectRunning = w.suspectRunning && !it.Alone
	it.survived = true
}

// Release marks a clean handover of the partition, which resets the crash count in the next
// committed position.
func (w *Window) Release() {
	w.crashGuard.owners = 0
	w.version++
}

// Version returns a counter that increases whenever the position to commit may have changed.
func (w *Window) Version() int { return w.version }

// Position returns the position to commit. Its offset is -1, and there is nothing to commit, if the
// partition had no committed offset and no record has been read.
func (w *Window) Position(now time.Time) samsa.Position {
	s := commitState{next: max(w.nextOffset, w.inheritedEnd), time: now, open: make([]openEntry, 0, len(w.open)+len(w.inherited))}
	for _, it := range w.open {
		s.open = append(s.open, openEntry{it.offset, it.failedAttempts, it.nextAttempt})
	}
	s.open = append(s.open, w.inherited...)
	offset := s.next
	if len(s.open) > 0 {
		offset = s.open[0].offset
	}
	w.crashGuard.recordProgress(offset)
	s.owners = w.crashGuard.owners
	return samsa.Position{TopicPartition: w.partition, Offset: offset, Epoch: w.epoch, Metadata: s.encode(offset)}
}
