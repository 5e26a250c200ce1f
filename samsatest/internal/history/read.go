package history

import "github.com/samsalog/samsa/log"

// A Reader is a consumer, with or without a group.
type Reader struct {
	Name  string
	Group string // empty if the reader has no group
}

func (r Reader) String() string { return r.Name }

// readerState tracks a reader's position in one log. The position is unknown until the reader
// receives its first record.
type readerState struct {
	started  bool
	next     log.Offset // if started: the offset that must be delivered next
	minStart log.Offset // if not started: the group's committed offset at assignment
}

// groupProgress tracks a group's progress in one log.
type groupProgress struct {
	processed    map[log.Offset]bool // processed offsets above processedEnd
	processedEnd log.Offset          // all lower offsets have been processed
	committed    log.Offset          // the highest accepted commit
}

// Assigned reports that a reader starts to read a log. A reader in a group must not start below the
// group's committed offset. Any other reader may start anywhere.
func (h *History) Assigned(r Reader, l Log) {
	p := &readerState{}
	if r.Group != "" {
		p.minStart = h.progressOf(r.Group, l).committed
	}
	h.readerStates(r)[l] = p
}

// Read reports that a reader has received rec. The reader's next record must be the same one again,
// unless [History.Done] is called first.
func (h *History) Read(r Reader, at Position, rec Record) error {
	h.boundsOf(at.Log).observeRead(at.Offset)
	if err := h.checkWasSent(at, rec); err != nil {
		return err
	}
	if err := h.observeRecord(at, rec, "read"); err != nil {
		return err
	}
	return h.advanceReader(r, at)
}

// checkWasSent checks that rec was sent and did not definitely fail, which is required for it to be
// in a log.
func (h *History) checkWasSent(at Position, rec Record) error {
	switch s := h.sends[rec]; {
	case s == nil:
		return violationf(Unsent, at, "%v stands there, and nobody has sent it", rec)
	case s.outcome == outcomeFailed:
		return violationf(Unsent, at, "%v stands there, and its send had failed for certain", rec)
	}
	return nil
}

// advanceReader moves a reader to the given position, and checks that it neither skipped records
// nor went back.
func (h *History) advanceReader(r Reader, at Position) error {
	p := h.readerStates(r)[at.Log]
	if p == nil {
		p = &readerState{}
		h.readerStates(r)[at.Log] = p
	}
	was := *p
	p.started, p.next = true, at.Offset
	switch {
	case was.started && at.Offset > was.next:
		return violationf(Skipped, at, "%v should have been given %d", r, was.next)
	case was.started && at.Offset < was.next:
		return violationf(Rewound, at, "%v should have been given %d", r, was.next)
	case at.Offset < was.minStart:
		return violationf(Rewound, at, "%v begins there, and its group had committed up to %d", r, was.minStart)
	}
	if r.Group == "" {
		return nil
	}
	if g := h.progressOf(r.Group, at.Log); at.Offset > g.processedEnd {
		return violationf(Skipped, at, "%v was given it, and its group has processed up to %d", r, g.processedEnd)
	}
	return nil
}

// Done reports that a reader has processed the record that it received last.
func (h *History) Done(r Reader, at Position) {
	if p := h.readerStates(r)[at.Log]; p != nil && p.started && p.next == at.Offset {
		p.next++
	}
	if r.Group == "" {
		return
	}
	g := h.progressOf(r.Group, at.Log)
	if at.Offset < g.processedEnd {
		return
	}
	g.processed[at.Offset] = true
	for g.processed[g.processedEnd] {
		delete(g.processed, g.processedEnd)
		g.processedEnd++
	}
}

// Commit reports that a group's commit was accepted. The commit covers the record at the given
// position and all earlier records of that log.
func (h *History) Commit(group string, at Position) {
	g := h.progressOf(group, at.Log)
	g.committed = max(g.committed, at.Offset+1)
}

// Processed returns the offset below which a group has processed every record of a log.
func (h *History) Processed(group string, l Log) log.Offset {
	return h.progressOf(group, l).processedEnd
}

func (h *History) readerStates(r Reader) map[Log]*readerState {
	if h.readers[r] == nil {
		h.readers[r] = make(map[Log]*readerState)
	}
	return h.readers[r]
}

func (h *History) progressOf(group string, l Log) *groupProgress {
	if h.groups[group] == nil {
		h.groups[group] = make(map[Log]*groupProgress)
	}
	g := h.groups[group][l]
	if g == nil {
		g = &groupProgress{processed: make(map[log.Offset]bool)}
		h.groups[group][l] = g
	}
	return g
}
