package log

import "time"

// settleTime is how long a system takes to write most of what a process has written to a file.
// After that a sync costs little.
const settleTime = 20 * time.Second

// A lastCheckpoint is what a log remembers of a checkpoint.
type lastCheckpoint struct {
	at   time.Time
	full Offset // all segments before the one that holds it were full
}

// Checkpoint writes and syncs the record of the flushed end. [Log.Flush] syncs that record at
// most once a second, so call Checkpoint when appends have stopped. After an error that does
// not match [ErrFailed] the older record remains, and a later attempt may succeed.
//
// If the log is never flushed, call Checkpoint about twice a minute. It syncs the segments that
// were full at an earlier call, at least 20 s ago. Most systems have written them by then. So
// after the death of the process [Open] need not read them.
func (l *Log) Checkpoint() error {
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	if l.slots == nil {
		return nil
	}
	if now, last := l.cfg.Now(), l.checkpoint; now.Sub(last.at) >= settleTime {
		if err := l.flush(func() flushPlace { return l.takeFull(last.full) }); err != nil {
			return err
		}
		l.checkpoint = lastCheckpoint{now, l.ActiveBase()}
	}
	if err := l.mark(false); err != nil {
		return err
	}
	return l.syncSlots()
}

// ActiveBase returns the first offset of the newest segment. It may overlap all other calls.
func (l *Log) ActiveBase() Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.state.segments); n > 0 {
		return l.state.segments[n-1].base
	}
	return 0
}

// takeFull is takeDirty for the segments before the one that holds full. They are flushed
// already, or full.
func (l *Log) takeFull(full Offset) flushPlace {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.flushing
	w.dirty, w.files = w.dirty[:0], w.files[:0]
	i := findSegment(l.state.segments, full)
	if i < 1 || l.state.segments[i].base <= l.Flushed() {
		return flushPlace{}
	}
	for _, s := range l.state.segments[:i] {
		if s.dirty {
			s.dirty = false
			s.pin()
			w.dirty, w.files = append(w.dirty, s), append(w.files, s.file)
		}
	}
	return startOf(l.state.segments, i)
}
