package history

import "github.com/samsalog/samsa/log"

// sendState tracks the send of one record.
type sendState struct {
	durable       bool // an acknowledgement guarantees that the record is never lost
	outcome       sendOutcome
	ackedPosition Position // set if acknowledged
	maxAttempts   int      // maximum number of times that the record may appear
}

type sendOutcome int

const (
	outcomePending sendOutcome = iota
	outcomeAcked
	outcomeFailed
	outcomeUnknown
)

// RecordSend reports that a sender is about to send rec, after all of its earlier records. If
// durable is true, an acknowledgement guarantees that the record is never lost.
func (h *History) RecordSend(rec Record, durable bool) { h.sends[rec] = &sendState{durable: durable} }

// RecordAck reports that rec was acknowledged at a position and in a leader epoch, after at most
// the given number of attempts.
func (h *History) RecordAck(rec Record, at Position, epoch log.Epoch, attempts int) error {
	s, err := h.setOutcome(rec, outcomeAcked, at, attempts)
	if err != nil {
		return err
	}
	s.ackedPosition = at
	if !s.durable {
		return nil // another record may end up at this offset
	}
	h.boundsOf(at.Log).observeAck(epoch, at.Offset)
	return h.observeRecord(at, rec, "acknowledged")
}

// RecordFailure reports that the send of rec definitely failed. The record must never appear in a
// log.
func (h *History) RecordFailure(rec Record) error {
	_, err := h.setOutcome(rec, outcomeFailed, Position{}, 0)
	return err
}

// RecordUnknownOutcome reports that the outcome of the send of rec is unknown. The record may
// appear in the log, now or later, up to attempts times.
func (h *History) RecordUnknownOutcome(rec Record, attempts int) error {
	_, err := h.setOutcome(rec, outcomeUnknown, Position{}, attempts)
	return err
}

func (h *History) setOutcome(rec Record, out sendOutcome, at Position, attempts int) (*sendState, error) {
	s := h.sends[rec]
	if s == nil {
		return nil, violationf(UnsentRecordInLog, at, "%v has an outcome, and was not sent", rec)
	}
	if s.outcome != outcomePending {
		return nil, violationf(ConflictingObservations, at, "%v has an outcome for the second time", rec)
	}
	s.outcome, s.maxAttempts = out, attempts
	return s, nil
}

// SendCounts returns the number of records that were sent, and how many of them were acknowledged,
// definitely failed, or have an unknown outcome.
func (h *History) SendCounts() (sent, acked, failed, unknown int) {
	for _, s := range h.sends {
		switch s.outcome {
		case outcomeAcked:
			acked++
		case outcomeFailed:
			failed++
		case outcomeUnknown:
			unknown++
		case outcomePending:
		}
	}
	return len(h.sends), acked, failed, unknown
}
