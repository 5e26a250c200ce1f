package window

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	// Limit is the number of batches in flight to one partition whose repetition every leader detects.
	Limit = 5

	// DeepLimit applies instead to the small batches of a topic with KeyHistory, from
	// [partition.LevelOfDeepWindows] on. Its leaders search their logs for the older batches.
	DeepLimit = 80

	// producerIDIdleTimeout is the idle time after which the window picks a new producer ID. It is
	// far shorter than the time after which a log expires a producer's state.
	producerIDIdleTimeout = 10 * time.Minute
)

// A Window tracks the batches in flight to one partition. Create it with [New].
type Window struct {
	newProducerID    func() int64
	nextBatchID      BatchID   // ID of the next batch; zero if a new producer ID is needed
	lastBatchAddedAt time.Time // when the most recent batch was added
	inFlightBatches  []*Flight // oldest first
	lastBatchToDrain *Flight   // newest batch at the last failure; if set, no batch may be added
	limit            int       // see SetLimit
	transactional    bool      // the producer ID and epoch are given; see UseIdentity
}

// New returns an empty window. newProducerID must return a random ID greater than 0.
//
// If newProducerID is nil, idempotence is disabled: only one batch is in flight at a time, and a
// retried batch may be written twice.
func New(newProducerID func() int64) Window { return Window{newProducerID: newProducerID} }

// UseIdentity gives the following batches the producer ID and epoch of a transaction. If those
// change, no batch may be in flight. The window never changes them itself: where it would, it
// refuses the batch.
func (w *Window) UseIdentity(id int64, epoch int16) {
	if w.transactional = true; w.nextBatchID.ID != id || w.nextBatchID.Epoch != epoch {
		w.nextBatchID = BatchID{ID: id, Epoch: epoch}
	}
}

// A Flight is the state of one batch in flight. The zero Flight is ready to be passed to
// [Window.Add].
type Flight struct {
	batchID            BatchID
	lastSentBatchID    BatchID // ID with which the last attempt was sent
	recordCount        int
	wasOldestWhenSent  bool // whether it was the oldest batch when the last attempt began
	mayHaveBeenWritten bool
}

// InDoubt reports whether an attempt may have written the batch, or may still do so.
func (f *Flight) InDoubt() bool { return f.mayHaveBeenWritten }

// A Verdict classifies the result of one attempt to send a batch.
type Verdict int

// The possible verdicts.
const (
	Retry   Verdict = iota // resend the batch once it is the oldest
	Written                // the batch is in the log
	Refused                // no further attempt can succeed; if InDoubt, an earlier one may have
)

// Next returns the ID that the next batch is expected to get.
func (w *Window) Next() BatchID { return w.nextBatchID }

// Limit returns the number of batches that may be in flight.
func (w *Window) Limit() int { return max(w.limit, Limit) }

// SetLimit changes that number, within the range from [Limit] to [DeepLimit]. Batches in flight are not affected.
func (w *Window) SetLimit(n int) { w.limit = min(n, DeepLimit) }

// CanSend reports whether another batch may be sent in addition to those in flight.
func (w *Window) CanSend() bool {
	return len(w.inFlightBatches) == 0 || w.newProducerID != nil && len(w.inFlightBatches) < w.Limit() && w.lastBatchToDrain == nil
}

// Add registers f as a new in-flight batch of count records, and assigns its ID.
func (w *Window) Add(now time.Time, f *Flight, count int) {
	if !w.transactional && len(w.inFlightBatches) == 0 && now.Sub(w.lastBatchAddedAt) > producerIDIdleTimeout {
		w.nextBatchID = BatchID{}
	}
	w.lastBatchAddedAt = now
	*f = Flight{recordCount: count}
	w.inFlightBatches = append(w.inFlightBatches, f)
	w.assignBatchIDsFrom(len(w.inFlightBatches) - 1)
}

// assignBatchIDsFrom assigns consecutive IDs to the batches from index i on.
func (w *Window) assignBatchIDsFrom(i int) {
	if w.newProducerID == nil {
		return
	}
	if w.nextBatchID.ID == 0 {
		w.nextBatchID = BatchID{ID: w.newProducerID()}
	}
	for _, f := range w.inFlightBatches[i:] {
		f.batchID = w.nextBatchID
		w.nextBatchID = w.nextBatchID.After(f.recordCount)
	}
}

// Begin records the start of an attempt, and returns the ID with which the batch must be sent.
func (w *Window) Begin(f *Flight) BatchID {
	f.lastSentBatchID, f.wasOldestWhenSent = f.batchID, w.inFlightBatches[0] == f
	return f.batchID
}

// Lost records that an attempt got no response, so it may have written the batch or may still do
// so.
func (w *Window) Lost(f *Flight) Verdict {
	f.mayHaveBeenWritten = f.mayHaveBeenWritten || f.lastSentBatchID == f.batchID // an attempt with a superseded ID is never written
	return w.blockNewBatchesAndRetry()
}

// NotSent records that an attempt reached no broker.
func (w *Window) NotSent() Verdict { return w.blockNewBatchesAndRetry() }

func (w *Window) blockNewBatchesAndRetry() Verdict {
	w.lastBatchToDrain = w.inFlightBatches[len(w.inFlightBatches)-1]
	return Retry
}

// Answered classifies an attempt by the code in the leader's response.
func (w *Window) Answered(f *Flight, code partition.Code) Verdict {
	switch code {
	case partition.OK:
		return Written
	case partition.OutOfSequence, partition.UnknownProducer, partition.StaleProducer:
		switch {
		case !f.wasOldestWhenSent: // the attempt may have overtaken an earlier batch
		case f.mayHaveBeenWritten, w.transactional:
			return Refused
		case code == partition.StaleProducer:
			w.renumberBatches(BatchID{})
		default:
			w.renumberBatches(w.nextBatchID.nextEpoch())
		}
		return w.blockNewBatchesAndRetry()
	default:
	}
	if code.OutcomeUnknown() {
		return w.Lost(f)
	}
	if code.Retriable() {
		return w.blockNewBatchesAndRetry()
	}
	return Refused
}

// renumberBatches assigns new IDs to all batches, starting with first. It requires that the oldest
// batch was certainly never written, which implies that none of the later ones was.
func (w *Window) renumberBatches(first BatchID) {
	w.nextBatchID = first
	for _, f := range w.inFlightBatches {
		f.mayHaveBeenWritten = false
	}
	w.assignBatchIDsFrom(0)
}

// RemoveOldest removes the oldest batch once its result is final.
func (w *Window) RemoveOldest(written bool) {
	f := w.inFlightBatches[0]
	w.inFlightBatches = slices.Delete(w.inFlightBatches, 0, 1)
	if w.lastBatchToDrain == f {
		w.lastBatchToDrain = nil
	}
	// If the batch is in doubt, the later batches keep their IDs: their responses will show whether
	// it was written.
	if !written && !w.transactional && w.newProducerID != nil && (len(w.inFlightBatches) == 0 || !f.mayHaveBeenWritten) {
		w.renumberBatches(w.nextBatchID.nextEpoch())
	}
}
