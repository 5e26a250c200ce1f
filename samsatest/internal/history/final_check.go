package history

import (
	"cmp"
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
)

// finalCheck checks a history against the final contents of the logs.
type finalCheck struct {
	h           *History
	logs        map[Log][]Record
	occurrences map[Record]int
	errs        []error
}

// End checks the history against the final contents of each log, starting at offset 0, and returns
// all violations in a deterministic order. Call it after all senders have stopped and every group
// has had time to read everything.
func (h *History) End(logs map[Log][]Record) []error {
	e := &finalCheck{h: h, logs: logs, occurrences: make(map[Record]int)}
	for _, l := range sortedLogs(logs) {
		for i, rec := range logs[l] {
			e.occurrences[rec]++
			e.addError(h.checkWasSent(Position{l, log.Offset(i)}, rec))
		}
	}
	order := slices.SortedFunc(maps.Keys(h.sends), compareRecords)
	for _, rec := range order {
		e.checkOutcome(rec, h.sends[rec])
	}
	e.checkSendOrder(order)
	e.checkReadsPersist()
	e.checkGroupsCaughtUp()
	e.checkReadsBelowHighWatermark()
	return e.errs
}

func (e *finalCheck) addError(err error) {
	if err != nil {
		e.errs = append(e.errs, err)
	}
}

// contains reports whether the final log has rec at the given position.
func (e *finalCheck) contains(at Position, rec Record) bool {
	all := e.logs[at.Log]
	return at.Offset < log.Offset(len(all)) && all[at.Offset] == rec
}

// checkOutcome checks the final logs against the outcome that was reported for one record.
func (e *finalCheck) checkOutcome(rec Record, s *sendState) {
	switch {
	case s.outcome == outcomePending:
		e.addError(violationf(Unanswered, Position{}, "%v was sent", rec))
	case s.outcome == outcomeAcked && s.durable && s.at.Offset >= log.Offset(len(e.logs[s.at.Log])):
		e.addError(violationf(Unseen, s.at, "%v was acknowledged, and the log ends at %d", rec, len(e.logs[s.at.Log])))
	case s.outcome == outcomeAcked && s.durable && !e.contains(s.at, rec):
		e.addError(violationf(Lost, s.at, "%v was acknowledged, and there stands %v", rec, e.logs[s.at.Log][s.at.Offset]))
	}
	if n := e.occurrences[rec]; n > s.attempts && (s.outcome == outcomeAcked || s.outcome == outcomeUnknown) {
		e.addError(violationf(Repeated, s.at, "%v stands %d times, and cannot have been tried more than %d times", rec, n, s.attempts))
	}
}

// checkSendOrder checks that each sender's acknowledged records are in send order within each log.
// It ignores records with a non-durable acknowledgement that are no longer at their offset.
func (e *finalCheck) checkSendOrder(order []Record) {
	type senderLog struct {
		sender uint32
		log    Log
	}
	last := make(map[senderLog]Record)
	for _, rec := range order {
		s := e.h.sends[rec]
		if s.outcome != outcomeAcked || !s.durable && !e.contains(s.at, rec) {
			continue
		}
		at := senderLog{rec.Sender, s.at.Log}
		if before, ok := last[at]; ok && e.h.sends[before].at.Offset >= s.at.Offset {
			e.addError(violationf(OutOfOrder, s.at, "%v was sent after %v, which stands at %v", rec, before, e.h.sends[before].at))
		}
		last[at] = rec
	}
}

// checkReadsPersist checks that every record that was read is still at its offset.
func (e *finalCheck) checkReadsPersist() {
	var gone []Position
	for at, rec := range e.h.recordAt {
		if s := e.h.sends[rec]; s.outcome == outcomeAcked && s.durable && s.at == at {
			continue // covered by checkOutcome
		}
		if !e.contains(at, rec) {
			gone = append(gone, at)
		}
	}
	slices.SortFunc(gone, func(a, b Position) int {
		return cmp.Or(compareLogs(a.Log, b.Log), cmp.Compare(a.Offset, b.Offset))
	})
	for _, at := range gone {
		e.addError(violationf(Inconsistent, at, "%v was read there, and is not there in the end", e.h.recordAt[at]))
	}
}

// checkGroupsCaughtUp checks that every group has processed all records.
func (e *finalCheck) checkGroupsCaughtUp() {
	for _, name := range slices.Sorted(maps.Keys(e.h.groups)) {
		for _, l := range sortedLogs(e.h.groups[name]) {
			if g, end := e.h.groups[name][l], log.Offset(len(e.logs[l])); g.processedEnd < end {
				e.addError(violationf(Unseen, Position{l, g.processedEnd}, "group %s has not processed it; the log ends at %d", name, end))
			}
		}
	}
}

// checkReadsBelowHighWatermark checks earlier reads against the high watermarks observed in the
// latest epoch. High watermarks of older epochs are ignored, because they may come from a deposed
// leader.
func (e *finalCheck) checkReadsBelowHighWatermark() {
	newest := make(map[Log]log.Epoch)
	for _, s := range e.h.watermarks {
		newest[s.log] = max(newest[s.log], s.epoch)
	}
	for l, r := range e.h.bounds {
		for epoch := range r.ackedEnd {
			newest[l] = max(newest[l], epoch)
		}
	}
	for _, s := range e.h.watermarks {
		if s.epoch == newest[s.log] && s.highWatermark < s.readEnd {
			e.addError(violationf(AboveHighWatermark, Position{s.log, s.highWatermark}, "it is the high watermark of epoch %d, and all below %d had been read", s.epoch, s.readEnd))
		}
	}
}

func sortedLogs[V any](byLog map[Log]V) []Log {
	return slices.SortedFunc(maps.Keys(byLog), compareLogs)
}

func compareLogs(a, b Log) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
