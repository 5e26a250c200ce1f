package history

import (
	"cmp"
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
)

// finalLogCheck checks a history against the final contents of the logs.
type finalLogCheck struct {
	history     *History
	logs        map[Log][]Record
	occurrences map[Record]int
	errs        []error
}

// CheckFinalLogs checks the history against the final contents of each log, starting at offset 0,
// and returns all violations in a deterministic order. Call it after all senders have stopped and
// every group has had time to read everything.
func (h *History) CheckFinalLogs(logs map[Log][]Record) []error {
	e := &finalLogCheck{history: h, logs: logs, occurrences: make(map[Record]int)}
	for _, l := range sortedLogs(logs) {
		for i, rec := range logs[l] {
			e.occurrences[rec]++
			e.addError(h.checkWasSent(Position{l, log.Offset(i)}, rec))
		}
	}
	order := slices.SortedFunc(maps.Keys(h.sends), compareRecords)
	for _, rec := range order {
		e.checkSendOutcome(rec, h.sends[rec])
	}
	e.checkSendOrder(order)
	e.checkReadRecordsRemainInLog()
	e.checkGroupsCaughtUp()
	e.checkReadsBelowHighWatermark()
	return e.errs
}

func (e *finalLogCheck) addError(err error) {
	if err != nil {
		e.errs = append(e.errs, err)
	}
}

// contains reports whether the final log has rec at the given position.
func (e *finalLogCheck) contains(at Position, rec Record) bool {
	all := e.logs[at.Log]
	return at.Offset < log.Offset(len(all)) && all[at.Offset] == rec
}

// checkSendOutcome checks the final logs against the outcome that was reported for one record.
func (e *finalLogCheck) checkSendOutcome(rec Record, s *sendState) {
	switch {
	case s.outcome == outcomePending:
		e.addError(violationf(SendNeverReturned, Position{}, "%v was sent", rec))
	case s.outcome == outcomeAcked && s.durable && s.ackedPosition.Offset >= log.Offset(len(e.logs[s.ackedPosition.Log])):
		e.addError(violationf(AckedRecordNotDelivered, s.ackedPosition, "%v was acknowledged, and the log ends at %d", rec, len(e.logs[s.ackedPosition.Log])))
	case s.outcome == outcomeAcked && s.durable && !e.contains(s.ackedPosition, rec):
		e.addError(violationf(AckedRecordLost, s.ackedPosition, "%v was acknowledged, and there stands %v", rec, e.logs[s.ackedPosition.Log][s.ackedPosition.Offset]))
	}
	if n := e.occurrences[rec]; n > s.maxAttempts && (s.outcome == outcomeAcked || s.outcome == outcomeUnknown) {
		e.addError(violationf(RecordDuplicated, s.ackedPosition, "%v stands %d times, and cannot have been tried more than %d times", rec, n, s.maxAttempts))
	}
}

// checkSendOrder checks that each sender's acknowledged records are in send order within each log.
// It ignores records with a non-durable acknowledgement that are no longer at their offset.
func (e *finalLogCheck) checkSendOrder(order []Record) {
	type senderLog struct {
		sender uint32
		log    Log
	}
	last := make(map[senderLog]Record)
	for _, rec := range order {
		s := e.history.sends[rec]
		if s.outcome != outcomeAcked || !s.durable && !e.contains(s.ackedPosition, rec) {
			continue
		}
		at := senderLog{rec.Sender, s.ackedPosition.Log}
		if before, ok := last[at]; ok && e.history.sends[before].ackedPosition.Offset >= s.ackedPosition.Offset {
			e.addError(violationf(RecordsOutOfOrder, s.ackedPosition, "%v was sent after %v, which stands at %v", rec, before, e.history.sends[before].ackedPosition))
		}
		last[at] = rec
	}
}

// checkReadRecordsRemainInLog checks that every record that was read is still at its offset.
func (e *finalLogCheck) checkReadRecordsRemainInLog() {
	var gone []Position
	for at, rec := range e.history.recordAt {
		if s := e.history.sends[rec]; s.outcome == outcomeAcked && s.durable && s.ackedPosition == at {
			continue // covered by checkSendOutcome
		}
		if !e.contains(at, rec) {
			gone = append(gone, at)
		}
	}
	slices.SortFunc(gone, func(a, b Position) int {
		return cmp.Or(compareLogs(a.Log, b.Log), cmp.Compare(a.Offset, b.Offset))
	})
	for _, at := range gone {
		e.addError(violationf(ConflictingObservations, at, "%v was read there, and is not there in the end", e.history.recordAt[at]))
	}
}

// checkGroupsCaughtUp checks that every group has processed all records.
func (e *finalLogCheck) checkGroupsCaughtUp() {
	for _, name := range slices.Sorted(maps.Keys(e.history.groups)) {
		for _, l := range sortedLogs(e.history.groups[name]) {
			if g, end := e.history.groups[name][l], log.Offset(len(e.logs[l])); g.processedEndOffset < end {
				e.addError(violationf(AckedRecordNotDelivered, Position{l, g.processedEndOffset}, "group %s has not processed it; the log ends at %d", name, end))
			}
		}
	}
}

// checkReadsBelowHighWatermark checks earlier reads against the high watermarks observed in the
// latest epoch. High watermarks of older epochs are ignored, because they may come from a deposed
// leader.
func (e *finalLogCheck) checkReadsBelowHighWatermark() {
	newest := make(map[Log]log.Epoch)
	for _, s := range e.history.highWatermarkSamples {
		newest[s.log] = max(newest[s.log], s.epoch)
	}
	for l, r := range e.history.offsetBounds {
		for epoch := range r.ackedEndOffset {
			newest[l] = max(newest[l], epoch)
		}
	}
	for _, s := range e.history.highWatermarkSamples {
		if s.epoch == newest[s.log] && s.highWatermark < s.readEndOffset {
			e.addError(violationf(AboveHighWatermark, Position{s.log, s.highWatermark}, "it is the high watermark of epoch %d, and all below %d had been read", s.epoch, s.readEndOffset))
		}
	}
}

func sortedLogs[V any](byLog map[Log]V) []Log {
	return slices.SortedFunc(maps.Keys(byLog), compareLogs)
}

func compareLogs(a, b Log) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
