package window

import "github.com/samsalog/samsa"

const (
	freeCrashes = 3   // owners that may end without handing over before records run alone
	maxSuspects = 300 // keys
)

// A guard finds records that end the process, for example because they use all of its memory.
type guard struct {
	owners int          // as in state
	from   samsa.Offset // the committed offset when this owner began; -1: none
	blame  samsa.Offset // records below it may have ended the last owner
}

// alone reports whether a record must run alone. An attempt that came back clears the record.
func (g *guard) alone(it *Item) bool {
	return g.owners > freeCrashes && it.offset < g.blame && !it.tried
}

// moved notes the offset that is committed next. If it has moved on, this owner got further than
// the one before.
func (g *guard) moved(to samsa.Offset) {
	if g.owners > 1 && to > g.from && (g.owners <= freeCrashes || to >= g.blame) {
		g.owners = 1
	}
}

// Isolating reports whether so many owners have crashed that records run alone.
func (w *Window) Isolating() bool { return w.guard.owners > freeCrashes }

// LimitBlame clears the records from end on, which were written after the last crash.
func (w *Window) LimitBlame(end samsa.Offset) { w.guard.blame = min(w.guard.blame, end) }

// Charge sets whether the attempt of a record that runs alone counts if the process ends now.
// [Window.Start] charges it; a caller that first waits for other partitions suspends the charge.
func (w *Window) Charge(it *Item, counts bool) {
	it.failed = it.Attempt - 1
	if counts {
		it.failed++
	}
	w.version++
}

// Suspects are keys. The last record of each has used up its attempts. The value is the number of
// records that had succeeded by then.
type suspects struct {
	succeeded int
	keys      map[string]int
}

func (s *suspects) success(it *Item) {
	s.succeeded++
	delete(s.keys, string(it.Record.Key))
}

// KeySucceeded gives the records of a key all their attempts again, after its dead letter was sent
// back and handled.
func (w *Window) KeySucceeded(key []byte) { delete(w.suspects.keys, string(key)) }

func (s *suspects) add(it *Item) {
	if it.Record.Key == nil {
		return
	}
	if s.keys == nil || len(s.keys) >= maxSuspects {
		s.keys = make(map[string]int)
	}
	s.keys[string(it.Record.Key)] = s.succeeded
}

// has reports whether a record of that key gets only one attempt. While nothing else succeeds, the
// fault is not that of the key.
func (s *suspects) has(it *Item) bool {
	before, ok := s.keys[string(it.Record.Key)]
	return ok && it.Record.Key != nil && s.succeeded > before
}
