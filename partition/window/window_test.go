package window

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

var testStartTime = time.Unix(1000, 0)

// newTestWindow returns a window that uses the producer IDs 1, 2 and so on, with the given number
// of ten-record batches in flight. The first attempt of each has begun.
func newTestWindow(batches int) (*Window, []*Flight) {
	id := int64(0)
	w := New(func() int64 { id++; return id })
	return &w, addBatches(&w, testStartTime, batches)
}

func addBatches(w *Window, now time.Time, batches int) []*Flight {
	var flights []*Flight
	for range batches {
		f := new(Flight)
		w.Add(now, f, 10)
		w.Begin(f)
		flights = append(flights, f)
	}
	return flights
}

func batchIDs(w *Window, flights []*Flight) []BatchID {
	var list []BatchID
	for _, f := range flights {
		list = append(list, w.Begin(f))
	}
	return list
}

func TestBatchesGetConsecutiveSequenceNumbers(t *testing.T) {
	w, f := newTestWindow(Limit)
	require.Equal(t, []BatchID{{1, 0, 0}, {1, 0, 10}, {1, 0, 20}, {1, 0, 30}, {1, 0, 40}}, batchIDs(w, f))
	require.Equal(t, BatchID{1, 0, 50}, w.Next())
	require.False(t, w.CanSend())
	require.Equal(t, Written, w.Answered(f[0], partition.OK))
	w.RemoveOldest(true)
	require.True(t, w.CanSend())
	require.Equal(t, BatchID{7, 1, 3}, BatchID{7, 1, math.MaxInt32 - 6}.After(10), "sequence numbers wrap around")
}

func TestBatchKeepsSequenceNumberUnlessCertainlyNotWritten(t *testing.T) {
	same, renumbered := []BatchID{{1, 0, 0}, {1, 0, 10}}, []BatchID{{1, 1, 0}, {1, 1, 10}}
	lost := partition.Code(-1)
	for _, tt := range []struct {
		name      string
		responses []partition.Code // responses to the attempts of the first batch
		verdict   Verdict
		inDoubt   bool
		ids       []BatchID
	}{
		{"no response", []partition.Code{lost}, Retry, true, same},
		{"retriable error", []partition.Code{partition.NotLeader}, Retry, false, same},
		{"unknown outcome", []partition.Code{partition.TimedOut}, Retry, true, same},
		{"retriable error after a lost response", []partition.Code{lost, partition.NotLeader}, Retry, true, same},
		{"sequence gap", []partition.Code{partition.OutOfSequence}, Retry, false, renumbered},
		{"unknown producer", []partition.Code{partition.UnknownProducer}, Retry, false, renumbered},
		{"producer ID taken by another producer", []partition.Code{partition.StaleProducer}, Retry, false, []BatchID{{2, 0, 0}, {2, 0, 10}}},
		{"sequence gap after a lost response", []partition.Code{lost, partition.OutOfSequence}, Refused, true, same},
		{"success after a lost response", []partition.Code{lost, partition.OK}, Written, true, same},
		{"permanent error", []partition.Code{partition.BatchTooLarge}, Refused, false, same},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w, f := newTestWindow(2)
			var got Verdict
			for _, code := range tt.responses {
				w.Begin(f[0])
				if code == lost {
					got = w.Lost(f[0])
				} else {
					got = w.Answered(f[0], code)
				}
			}
			require.Equal(t, tt.verdict, got)
			require.Equal(t, tt.inDoubt, f[0].InDoubt())
			require.Equal(t, tt.ids, batchIDs(w, f))
		})
	}
}

// A later batch may overtake an earlier one. Its rejection says nothing about the earlier batches.
func TestFailedPipelinedBatchBlocksNewBatches(t *testing.T) {
	w, f := newTestWindow(3)
	require.Equal(t, Retry, w.Answered(f[1], partition.OutOfSequence))
	require.Equal(t, Retry, w.Lost(f[2]))
	require.False(t, w.CanSend(), "a new batch would be out of sequence too")
	w.RemoveOldest(true)
	w.RemoveOldest(true)
	require.Equal(t, []BatchID{{1, 0, 20}}, batchIDs(w, f[2:]))
	w.RemoveOldest(true)
	require.True(t, w.CanSend())
	addBatches(w, testStartTime, 1)
	require.True(t, w.CanSend(), "pipelining resumes once the window has drained")
}

func TestBatchesAfterRejectedBatchGetNewSequenceNumbers(t *testing.T) {
	w, f := newTestWindow(3)
	w.Lost(f[2])
	require.Equal(t, Refused, w.Answered(f[0], partition.BatchTooLarge))
	w.RemoveOldest(false)
	require.False(t, f[2].InDoubt(), "the log could accept it only after the rejected batch")
	w.Lost(f[1]) // an attempt with the old ID
	require.False(t, f[1].InDoubt())
	require.Equal(t, []BatchID{{1, 1, 0}, {1, 1, 10}}, batchIDs(w, f[1:]))
}

// The response to the next batch shows whether the abandoned batch was written.
func TestBatchesAfterUnknownOutcomeKeepTheirSequenceNumbers(t *testing.T) {
	w, f := newTestWindow(2)
	w.Lost(f[0])
	w.RemoveOldest(false)
	require.Equal(t, []BatchID{{1, 0, 10}}, batchIDs(w, f[1:]))
	require.Equal(t, Retry, w.Answered(f[1], partition.OutOfSequence))
	require.Equal(t, []BatchID{{1, 1, 0}}, batchIDs(w, f[1:]))

	w.Lost(f[1])
	w.RemoveOldest(false)
	require.Equal(t, BatchID{1, 2, 0}, w.Next(), "without a later batch, a new epoch starts immediately")
}

func TestProducerIDIsReplacedOnEpochOverflowOrIdleTimeout(t *testing.T) {
	w, f := newTestWindow(1)
	w.nextBatchID.Epoch, f[0].batchID.Epoch = math.MaxInt16, math.MaxInt16
	require.Equal(t, Retry, w.Answered(f[0], partition.OutOfSequence))
	require.Equal(t, []BatchID{{2, 0, 0}}, batchIDs(w, f))
	w.RemoveOldest(true)
	require.Equal(t, []BatchID{{2, 0, 10}}, batchIDs(w, addBatches(w, testStartTime.Add(producerIDIdleTimeout), 1)))
	require.Equal(t, []BatchID{{2, 0, 20}}, batchIDs(w, addBatches(w, testStartTime.Add(3*producerIDIdleTimeout), 1)), "the producer ID is kept while a batch is in flight")
	w.RemoveOldest(true)
	w.RemoveOldest(true)
	require.Equal(t, []BatchID{{3, 0, 0}}, batchIDs(w, addBatches(w, testStartTime.Add(5*producerIDIdleTimeout), 1)))
}

func TestNonIdempotentProducerHasOneBatchInFlight(t *testing.T) {
	w := New(nil)
	f := addBatches(&w, testStartTime, 1)
	require.False(t, w.CanSend())
	require.Equal(t, []BatchID{{}}, batchIDs(&w, f))
	require.Equal(t, Refused, w.Answered(f[0], partition.MissingKey))
	w.RemoveOldest(false)
	require.Equal(t, BatchID{}, w.Next())
	require.True(t, w.CanSend())
}

func TestUnsequencedBatchIDsReuseProducerIDUntilEpochsAreExhausted(t *testing.T) {
	draw := func() int64 { return 9 }
	require.Equal(t, BatchID{ID: 9}, BatchID{}.NextUnsequenced(draw))
	require.Equal(t, BatchID{ID: 7, Epoch: 4}, BatchID{ID: 7, Epoch: 3}.NextUnsequenced(draw))
	require.Equal(t, BatchID{ID: 9}, BatchID{ID: 7, Epoch: 1<<15 - 1}.NextUnsequenced(draw))
}
