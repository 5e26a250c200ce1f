package window

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// Limit is the number of open records that a partition may have.
const Limit = 300

// An Item is one open record. The caller fills in Record, Returns and Bytes, and the window all others.
type Item struct {
	Record  samsa.Record // as the handler gets it
	Returns int          // how often it has been a dead letter that was sent back
	Bytes   int          // that the caller has charged to its memory budget
	Attempt int          // the number of the present attempt; the first is 1
	Alone   bool         // the record may end the process: commit the position before the handler runs

	offset samsa.Offset // in the partition; that of Record may be another
	failed int          // attempts that count
	due    time.Time    // of the next attempt
	since  time.Time    // Record.Time, or the time of reading if that is in the future or missing
	tried  bool         // an attempt of this owner has come back
}

// detach copies a record out of its batch. Otherwise one small record of each partition could keep
// a decompressed batch of 64 MiB in memory.
func detach(rec *samsa.Record) {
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

// A Window has the open records of one partition. It is not safe for concurrent use.
type Window struct {
	place    samsa.TopicPartition
	attempts int          // that a record gets; -1: no limit
	next     samsa.Offset // all below it has been read; -1: nothing has
	epoch    samsa.Epoch  // of the last record read
	known    samsa.Offset // below it, saved says which records are open
	saved    []entry      // open records that this owner has still to read
	open     []*Item      // by rising offset
	running  int
	alone    bool // a record runs alone
	full     bool
	version  int

	schedule schedule
	guard    guard
	suspects suspects
}

// New returns the window of a member that begins with a partition. It continues with what the group
// has committed. A record gets so many attempts; -1 means no limit.
func New(committed samsa.Position, attempts int) *Window {
	w := &Window{place: committed.TopicPartition, attempts: attempts, next: committed.Offset, epoch: committed.Epoch}
	w.known = committed.Offset
	s, ok := decode(committed.Metadata, committed.Offset)
	if ok {
		w.known, w.saved = s.next, s.open
	}
	w.guard = guard{owners: s.owners + 1, from: committed.Offset, blame: w.known + Limit}
	return w
}

// Reads reports whether the record at an offset comes next. If not, the partition has lost records,
// or its reader has been moved back.
func (w *Window) Reads(offset samsa.Offset) bool { return offset >= w.next }

// Take takes in the next record of the partition. Its offset and epoch there may differ from those
// that the handler gets. Take returns the number of open records that are not in the partition any
// more.
func (w *Window) Take(now time.Time, offset samsa.Offset, epoch samsa.Epoch, it *Item) (expired int) {
	if w.next < 0 {
		w.guard.from, w.guard.blame = offset, offset+Limit
	}
	w.next, w.epoch = offset+1, epoch
	w.version++
	expired = len(w.Expire(offset))
	it.offset, it.since = offset, it.Record.Time
	if it.since.After(now) || it.since.UnixMilli() <= 0 {
		it.since = now
	}
	if offset < w.known {
		if len(w.saved) == 0 || w.saved[0].offset > offset {
			return expired // it was handled before
		}
		it.failed, it.due = w.saved[0].attempts, w.saved[0].due
		w.saved = w.saved[1:]
	}
	detach(&it.Record)
	w.open = append(w.open, it)
	w.schedule.add(now, it)
	return expired
}

// FirstUnread returns the first open record of the previous owner that this one has not read yet.
func (w *Window) FirstUnread() (offset samsa.Offset, ok bool) {
	if len(w.saved) == 0 {
		return -1, false
	}
	return w.saved[0].offset, true
}

// Expire drops the unread open records below an offset, which the partition no longer has, and
// returns their offsets.
func (w *Window) Expire(before samsa.Offset) (expired []samsa.Offset) {
	for len(w.saved) > 0 && w.saved[0].offset < before {
		expired = append(expired, w.saved[0].offset)
		w.saved = w.saved[1:]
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

// Full reports whether no more records may be read. It stays true until many records have ended.
func (w *Window) Full() bool {
	switch n := len(w.open); {
	case n >= Limit/2:
		w.full = true
	case n < Limit/4:
		w.full = false
	}
	return w.full
}

// Start returns a record that the handler gets now, or nil.
func (w *Window) Start(now time.Time) *Item {
	w.schedule.wake(now)
	if len(w.schedule.ready) == 0 || w.alone {
		return nil
	}
	it := w.schedule.ready[0]
	alone := w.guard.alone(it)
	if alone && w.running > 0 {
		return nil
	}
	w.schedule.ready = w.schedule.ready[1:]
	w.running++
	it.Attempt, it.Alone, it.due = it.failed+1, alone, time.Time{}
	if alone {
		w.alone = true
		it.failed = it.Attempt // it counts now, because the process may end
		w.version++
	}
	return it
}

// Due returns when the next waiting record is due. The zero time means that none waits.
func (w *Window) Due() time.Time { return w.schedule.soonest }

// Running returns the number of records that a handler has.
func (w *Window) Running() int { return w.running }

// Open returns the number of open records that this owner has read, and the time of the first one.
func (w *Window) Open() (n int, oldest time.Time) {
	if len(w.open) > 0 {
		oldest = w.open[0].since
	}
	return len(w.open), oldest
}

// Crashed reports whether each attempt of a record that [Window.Start] has returned has ended the
// process. Do not start another one.
func (w *Window) Crashed(it *Item) bool { return it.Alone && w.attempts > 0 && it.Attempt > w.attempts }

// Spent reports whether a record that has failed gets no more attempts.
func (w *Window) Spent(it *Item) bool {
	return w.attempts > 0 && (it.Attempt >= w.attempts || w.suspects.has(it))
}

// Handled ends a record that the handler has handled.
func (w *Window) Handled(now time.Time, it *Item) {
	w.suspects.success(it)
	w.end(now, it)
}

// Buried ends a record that is a dead letter now. Worn out means that it has used up its attempts.
func (w *Window) Buried(now time.Time, it *Item, wornOut bool) {
	if wornOut {
		w.suspects.add(it)
	}
	w.end(now, it)
}

// Failed has a record wait for its next attempt.
func (w *Window) Failed(now time.Time, it *Item, wait time.Duration) {
	it.failed = it.Attempt
	w.wait(now, it, wait)
}

// Postponed has a record wait. The present attempt does not count.
func (w *Window) Postponed(now time.Time, it *Item, wait time.Duration) {
	it.failed = it.Attempt - 1
	w.wait(now, it, wait)
}

func (w *Window) wait(now time.Time, it *Item, wait time.Duration) {
	w.back(it)
	it.due = now.Add(wait)
	w.schedule.put(now, it)
}

func (w *Window) end(now time.Time, it *Item) {
	w.back(it)
	at, _ := slices.BinarySearchFunc(w.open, it.offset, func(it *Item, at samsa.Offset) int { return cmp.Compare(it.offset, at) })
	w.open = slices.Delete(w.open, at, at+1)
	w.schedule.remove(now, it)
}

// back notes that the handler has come back.
func (w *Window) back(it *Item) {
	w.version++
	w.running--
	w.alone = w.alone && !it.Alone
	it.tried = true
}

// Release notes that this member hands the partition over in order.
func (w *Window) Release() {
	w.guard.owners = 0
	w.version++
}

// Version changes with the position.
func (w *Window) Version() int { return w.version }

// Position returns what the group has to commit. If nothing has been read of a partition without a
// commit, the offset is -1, and there is nothing to commit.
func (w *Window) Position(now time.Time) samsa.Position {
	s := state{next: max(w.next, w.known), time: now, open: make([]entry, 0, len(w.open)+len(w.saved))}
	for _, it := range w.open {
		s.open = append(s.open, entry{it.offset, it.failed, it.due})
	}
	s.open = append(s.open, w.saved...)
	offset := s.next
	if len(s.open) > 0 {
		offset = s.open[0].offset
	}
	w.guard.moved(offset)
	s.owners = w.guard.owners
	return samsa.Position{TopicPartition: w.place, Offset: offset, Epoch: w.epoch, Metadata: s.encode(offset)}
}
