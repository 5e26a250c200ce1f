package journal

import (
	"errors"
	"time"
)

// WriteDelay is how long after a member has buffered its first byte [Journal.WriteBuffers] should be
// called. It leaves as much time again for the writes, so that no byte stays in memory for more than a second.
const WriteDelay = 500 * time.Millisecond

// A Pledger is a file system that can promise disk space to bytes that are written later. Logs buffer
// appends only on such a file system. See replica/internal/diskspace.
type Pledger interface {
	// Pledge promises n bytes, and reports whether it could. It does no I/O.
	Pledge(n int64) bool
	// Unpledge ends a promise of n bytes. It does no I/O.
	Unpledge(n int64)
	// Redeem repeats a write that has failed with err because the disk is full, after releasing the n
	// bytes that were pledged to it, and if need be the given share of the remaining reserve.
	Redeem(err error, n int64, share float64, write func() error) error
}

// BufferingLog is the part of a [Log] that keeps its newest batches in memory instead of writing its segment.
type BufferingLog interface {
	// WriteBuffer writes the buffered batches to the segment. After a transient error it keeps them, and
	// calls [Member.ScheduleWrite] again. It is safe for concurrent use.
	WriteBuffer() error

	// Buffering reports whether small appends currently go to memory. It is safe for concurrent use.
	Buffering() bool

	// ReserveAppend reports whether the next append, of up to n bytes in the given leader epoch, is
	// certain to do no I/O. If so, the writer must call EndAppend afterwards, even if it appends nothing.
	ReserveAppend(epoch int32, n int) bool
	EndAppend()
}

// Buffering calls that method of the log. It returns false if m is nil.
func (m *Member) Buffering() bool { return m != nil && m.log.Buffering() }

// ReserveAppend calls that method of the log, whose writer the caller must be. It returns false if m is nil.
func (m *Member) ReserveAppend(epoch int32, n int) bool {
	return m != nil && m.log.ReserveAppend(epoch, n)
}

// EndAppend calls that method of the log.
func (m *Member) EndAppend() { m.log.EndAppend() }

// UseWriteScheduler sets the function that arranges a call of [Journal.WriteBuffers] after [WriteDelay].
// It must not block. UseWriteScheduler must be called before Enable.
func (j *Journal) UseWriteScheduler(schedule func()) { j.scheduleWrites = schedule }

// ScheduleWrite has the log's buffer written by the next call of [Journal.WriteBuffers]. It is safe for
// concurrent use.
func (m *Member) ScheduleWrite() {
	j := m.journal
	j.mu.Lock()
	j.buffering = append(j.buffering, m.log)
	first := len(j.buffering) == 1
	j.mu.Unlock()
	if first && j.scheduleWrites != nil {
		j.scheduleWrites()
	}
}

// WriteBuffers writes the buffers of all logs to their segments. Calls may overlap, so a segment that
// hangs delays no other log. The error is transient if all failures are.
func (j *Journal) WriteBuffers() error {
	j.mu.Lock()
	logs := j.buffering
	j.buffering = nil
	j.mu.Unlock()
	errs := make([]error, len(logs))
	j.cfg.Each(len(logs), func(i int) { errs[i] = logs[i].WriteBuffer() })
	return errors.Join(errs...)
}

// Members returns the number of logs that have joined the journal.
func (j *Journal) Members() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.members
}
