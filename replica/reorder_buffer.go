package replica

import (
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/window"
)

const (
	// ReorderTimeout is how long an out-of-order batch may wait for its producer's preceding batch.
	ReorderTimeout = 100 * time.Millisecond

	maxOutOfOrderBatchesPerProducer = window.DeepLimit - 1 // the missing batch is in flight as well
)

// A ReorderBuffer holds the callers whose batch reached the leader before an earlier batch of the
// same producer. Requests can be reordered on every transport. The zero value is an empty buffer.
type ReorderBuffer[W comparable] struct{ list []outOfOrderBatch[W] }

type outOfOrderBatch[W comparable] struct {
	producerID   int64
	baseSequence int32 // sequence number of the batch's first record
	waiter       W
}

// Wait adds a caller whose batch b must wait for its predecessor. It returns false if too many
// batches of that producer are already waiting. The caller may give up after [ReorderTimeout].
func (e *ReorderBuffer[W]) Wait(b log.Batch, caller W) bool {
	n := 0
	for _, entry := range e.list {
		if entry.producerID == b.ProducerID() {
			n++
		}
	}
	if n == maxOutOfOrderBatchesPerProducer {
		return false
	}
	e.list = append(e.list, outOfOrderBatch[W]{b.ProducerID(), b.BaseSequence(), caller})
	return true
}

// Next removes and returns the caller whose batch follows b, which has just been appended.
func (e *ReorderBuffer[W]) Next(b log.Batch) (caller W, ok bool) {
	if len(e.list) == 0 {
		return caller, false
	}
	next := int32((int64(b.BaseSequence()) + int64(b.Count())) & math.MaxInt32)
	for i, entry := range e.list {
		if entry.producerID == b.ProducerID() && entry.baseSequence == next {
			e.list = slices.Delete(e.list, i, i+1)
			return entry.waiter, true
		}
	}
	return caller, false
}

// Leave removes a caller, and reports whether it was still waiting.
func (e *ReorderBuffer[W]) Leave(caller W) bool {
	before := len(e.list)
	e.list = slices.DeleteFunc(e.list, func(entry outOfOrderBatch[W]) bool { return entry.waiter == caller })
	return len(e.list) < before
}

// All removes and returns all callers.
func (e *ReorderBuffer[W]) All() []W {
	var all []W
	for _, entry := range e.list {
		all = append(all, entry.waiter)
	}
	e.list = nil
	return all
}
