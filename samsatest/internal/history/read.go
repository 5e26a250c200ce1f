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
	started        bool
	nextOffset     log.Offset // if started: the offset that must be delivered next
	minStartOffset log.Offset // if not started: the group's committed offset at assignment
}

// groupProgress tracks a group's progress in one log.
type groupProgress struct {
	processedOffsets   map[log.Offset]bool // processed offsets above processedEndOffset
	processedEndOffset log.Offset          // all lower offsets have been processed
	committedOffset    log.Offset          // the highest accepted commit
}

// RecordAssignment reports that a reader starts to read a log. A reader in a group must not start
// below the group's committed offset. Any other reader may start anywhere.
func (h *History) RecordAssignment(r Reader, l Log) {
	p := &readerState{}
	if r.Group != "" {
		p.minStartOffset = h.progressOf(r.Group, l).committedOffset
	}
	h.readerStates(r)[l] = p
}

// RecordRead reports that a reader has received rec. The reader's next record must be the same one
// again, unless [History.RecordProcessed] is called first.
func (h *History) RecordRead(r Reader, at Position, rec Record) error {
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
		return violationf(UnsentRecordInLog, at, "%v stands there, and nobody has sent it", rec)
	case s.outcome == outcomeFailed:
		return violationf(UnsentRecordInLog, at, "%v stands there, and its send had failed for certain", rec)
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
	p.started, p.nextOffset = true, at.Offset
	switch {
	case was.started && at.Offset > was.nextOffset:
		return violationf(RecordsSkipped, at, "%v should have been given %d", r, was.nextOffset)
	case was.started && at.Offset < was.nextOffset:
		return violationf(OffsetMovedBackwards, at, "%v should have been given %d", r, was.nextOffset)
	case at.Offset < was.minStartOffset:
		return violationf(OffsetMovedBackwards, at, "%v begins there, and its group had committed up to %d", r, was.minStartOffset)
	}
	if r.Group == "" {
		return nil
	}
	if g := h.progressOf(r.Group, at.Log); at.Offset > g.processedEndOffset {
		return violationf(RecordsSkipped, at, "%v was given it, and its group has processed up to %d", r, g.processedEndOffset)
	}
	return nil
}

// RecordProcessed reports that a reader has processed the record that it received last.
func (h *History) RecordProcessed(r Reader, at Position) {
	if p := h.readerStates(r)[at.Log]; p != nil && p.started && p.nextOffset == at.Offset {
		p.nextOffset++
	}
	if r.Group == "" {
		return
	}
	g := h.progressOf(r.Group, at.Log)
	if at.Offset < g.processedEndOffset {
		return
	}
	g.processedOffsets[at.Offset] = true
	for g.processedOffsets[g.processedEndOffset] {
		delete(g.processedOffsets, g.processedEndOffset)
		g.processedEndOffset++
	}
}

// RecordCommit reports that a group's commit was accepted. The commit covers the record at the
// given position and all earlier records of that log.
func (h *History) RecordCommit(group string, at Position) {
	g := h.progressOf(group, at.Log)
	g.committedOffset = max(g.committedOffset, at.Offset+1)
}

// ProcessedEndOffset returns the offset below which a group has processed every record of a log.
func (h *History) ProcessedEndOffset(group string, l Log) log.Offset {
	return h.progressOf(group, l).processedEndOffset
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
		g = &groupProgress{processedOffsets: make(map[log.Offset]bool)}
		h.groups[group][l] = g
	}
	return g
}
