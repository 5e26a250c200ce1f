package window

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	// Limit is the maximum number of batches in flight to one partition.
	Limit = 5

	// producerIDIdleTimeout is the idle time after which the window picks a new producer ID. It is
	// far shorter than the time after which a log expires a producer's state.
	producerIDIdleTimeout = 10 * time.Minute
)

// A Window tracks the batches in flight to one partition. Create it with [New].
type Window struct {
	newProducerID func() int64
	next          BatchID   // ID of the next batch; zero if a new producer ID is needed
	lastAdded     time.Time // when the most recent batch was added
	flights       []*Flight // oldest first
	drainUntil    *Flight   // newest batch at the last failure; if set, no batch may be added
}

// New returns an empty window. newProducerID must return a random ID greater than 0.
//
// If newProducerID is nil, idempotence is disabled: only one batch is in flight at a time, and a
// retried batch may be written twice.
func New(newProducerID func() int64) Window { return Window{newProducerID: newProducerID} }

// A Flight is the state of one batch in flight. The zero Flight is ready to be passed to
// [Window.Add].
type Flight struct {
	id        BatchID
	sentID    BatchID // ID with which the last attempt was sent
	count     int
	wasOldest bool // whether it was the oldest batch when the last attempt began
	inDoubt   bool
}

// InDoubt reports whether an attempt may have written the batch, or may still do so.
func (f *Flight) InDoubt() bool { return f.inDoubt }

// A Verdict classifies the result of one attempt to send a batch.
type Verdict int

// The possible verdicts.
const (
	Retry   Verdict = iota // resend the batch once it is the oldest
	Written                // the batch is in the log
	Refused                // no further attempt can succeed; if InDoubt, an earlier one may have
)

// Next returns the ID that the next batch is expected to get.
func (w *Window) Next() BatchID { return w.next }

// CanSend reports whether another batch may be sent in addition to those in flight.
func (w *Window) CanSend() bool {
	return len(w.flights) == 0 || w.newProducerID != nil && len(w.flights) < Limit && w.drainUntil == nil
}

// Add registers f as a new in-flight batch of count records, and assigns its ID.
func (w *Window) Add(now time.Time, f *Flight, count int) {
	if len(w.flights) == 0 && now.Sub(w.lastAdded) > producerIDIdleTimeout {
		w.next = BatchID{}
	}
	w.lastAdded = now
	*f = Flight{count: count}
	w.flights = append(w.flights, f)
	w.assignIDs(len(w.flights) - 1)
}

// assignIDs assigns consecutive IDs to the batches from index i on.
func (w *Window) assignIDs(i int) {
	if w.newProducerID == nil {
		return
	}
	if w.next.ID == 0 {
		w.next = BatchID{ID: w.newProducerID()}
	}
	for _, f := range w.flights[i:] {
		f.id = w.next
		w.next = w.next.After(f.count)
	}
}

// Begin records the start of an attempt, and returns the ID with which the batch must be sent.
func (w *Window) Begin(f *Flight) BatchID {
	f.sentID, f.wasOldest = f.id, w.flights[0] == f
	return f.id
}

// Lost records that an attempt got no response, so it may have written the batch or may still do
// so.
func (w *Window) Lost(f *Flight) Verdict {
	f.inDoubt = f.inDoubt || f.sentID == f.id // an attempt with a superseded ID is never written
	return w.retry()
}

// NotSent records that an attempt reached no broker.
func (w *Window) NotSent() Verdict { return w.retry() }

func (w *Window) retry() Verdict {
	w.drainUntil = w.flights[len(w.flights)-1]
	return Retry
}

// Answered classifies an attempt by the code in the leader's response.
func (w *Window) Answered(f *Flight, code partition.Code) Verdict {
	switch code {
	case partition.OK:
		return Written
	case partition.OutOfSequence, partition.UnknownProducer, partition.StaleProducer:
		switch {
		case !f.wasOldest: // the attempt may have overtaken an earlier batch
		case f.inDoubt:
			return Refused
		case code == partition.StaleProducer:
			w.renumber(BatchID{})
		default:
			w.renumber(w.next.nextEpoch())
		}
		return w.retry()
	default:
	}
	if code.OutcomeUnknown() {
		return w.Lost(f)
	}
	if code.Retriable() {
		return w.retry()
	}
	return Refused
}

// renumber assigns new IDs to all batches, starting with first. It requires that the oldest batch
// was certainly never written, which implies that none of the later ones was.
func (w *Window) renumber(first BatchID) {
	w.next = first
	for _, f := range w.flights {
		f.inDoubt = false
	}
	w.assignIDs(0)
}

// RemoveOldest removes the oldest batch once its result is final.
func (w *Window) RemoveOldest(written bool) {
	f := w.flights[0]
	w.flights = slices.Delete(w.flights, 0, 1)
	if w.drainUntil == f {
		w.drainUntil = nil
	}
	// If the batch is in doubt, the later batches keep their IDs: their responses will show whether
	// it was written.
	if !written && w.newProducerID != nil && (len(w.flights) == 0 || !f.inDoubt) {
		w.renumber(w.next.nextEpoch())
	}
}
