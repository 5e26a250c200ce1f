package window

import "github.com/samsalog/samsa"

const (
	crashesBeforeIsolation = 3   // after this many owners crash in a row, records run one at a time
	maxFailingKeys         = 300 // the set of failing keys is cleared when it reaches this size
)

// A crashGuard identifies records that crash the process, for example by exhausting its memory.
type crashGuard struct {
	owners      int          // see commitState.owners
	startOffset samsa.Offset // committed offset when this owner took over, or -1 if unknown
	suspectEnd  samsa.Offset // records below this offset may have crashed the previous owner
}

// mustIsolate reports whether a record must run alone. A record is no longer a suspect once one of
// its attempts has ended without a crash.
func (g *crashGuard) mustIsolate(it *Item) bool {
	return g.owners > crashesBeforeIsolation && it.offset < g.suspectEnd && !it.survived
}

// recordProgress resets the crash count if the offset about to be committed shows that this owner
// got further than the previous one. During isolation, the offset must pass all suspects.
func (g *crashGuard) recordProgress(to samsa.Offset) {
	if g.owners > 1 && to > g.startOffset && (g.owners <= crashesBeforeIsolation || to >= g.suspectEnd) {
		g.owners = 1
	}
}

// Isolating reports whether so many owners have crashed that records run alone.
func (w *Window) Isolating() bool { return w.crashGuard.owners > crashesBeforeIsolation }

// LimitSuspects exempts the records at or after end from isolation, because they were written after
// the last crash.
func (w *Window) LimitSuspects(end samsa.Offset) {
	w.crashGuard.suspectEnd = min(w.crashGuard.suspectEnd, end)
}

// CountAttempt sets whether the current attempt of an isolated record counts if the process crashes
// now. [Window.Start] counts it; a caller that must first wait for other partitions can suspend
// that until the handler starts.
func (w *Window) CountAttempt(it *Item, counts bool) {
	it.failedAttempts = it.Attempt - 1
	if counts {
		it.failedAttempts++
	}
	w.version++
}

// failingKeys tracks the keys whose latest record exhausted its attempts. It maps each key to the
// number of records that had succeeded at that time.
type failingKeys struct {
	succeeded int
	keys      map[string]int
}

func (s *failingKeys) recordSuccess(it *Item) {
	s.succeeded++
	delete(s.keys, string(it.Record.Key))
}

// KeySucceeded restores the full number of attempts for the records of a key. Call it after a
// requeued dead letter with that key has been handled.
func (w *Window) KeySucceeded(key []byte) { delete(w.failingKeys.keys, string(key)) }

func (s *failingKeys) add(it *Item) {
	if it.Record.Key == nil {
		return
	}
	if s.keys == nil || len(s.keys) >= maxFailingKeys {
		s.keys = make(map[string]int)
	}
	s.keys[string(it.Record.Key)] = s.succeeded
}

// limitsAttempts reports whether a record gets only one attempt because its key is failing. If no
// other record has succeeded since the key failed, the cause is probably a general outage, and the
// limit does not apply.
func (s *failingKeys) limitsAttempts(it *Item) bool {
	before, ok := s.keys[string(it.Record.Key)]
	return ok && it.Record.Key != nil && s.succeeded > before
}
