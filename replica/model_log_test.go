package replica

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"

	"github.com/samsalog/samsa/log"
)

// modelLog is a minimal in-memory implementation of the contract of package log.
type modelLog struct {
	batches       []modelBatch
	epochs        []epochStart
	flushedOffset log.Offset
}

// modelBatch is a batch with a running hash of the log up to the batch's end.
type modelBatch struct {
	log.Batch
	hash uint64
}

type epochStart struct {
	epoch log.Epoch
	start log.Offset
}

func (l *modelLog) endOffset() log.Offset {
	if len(l.batches) == 0 {
		return 0
	}
	return l.batches[len(l.batches)-1].Next()
}

func (l *modelLog) lastEpoch() log.Epoch {
	if len(l.epochs) == 0 {
		return log.NoEpoch
	}
	return l.epochs[len(l.epochs)-1].epoch
}

// endOffsetForEpoch returns the latest epoch at or below q and its end offset, like log.Log.EndOf.
func (l *modelLog) endOffsetForEpoch(q log.Epoch) (log.Epoch, log.Offset, bool) {
	switch last := l.lastEpoch(); {
	case q == last:
		return q, l.endOffset(), true
	case q > last:
		return log.NoEpoch, 0, false
	}
	above := slices.IndexFunc(l.epochs, func(e epochStart) bool { return e.epoch > q })
	if above == 0 {
		return q, l.epochs[0].start, true
	}
	return l.epochs[above-1].epoch, l.epochs[above].start, true
}

// startEpoch records the start offset of an epoch, and drops conflicting entries (KAFKA-7415).
func (l *modelLog) startEpoch(epoch log.Epoch, start log.Offset) {
	if epoch == l.lastEpoch() {
		return
	}
	l.epochs = slices.DeleteFunc(l.epochs, func(e epochStart) bool { return e.epoch >= epoch || e.start >= start })
	l.epochs = append(l.epochs, epochStart{epoch, start})
}

func (l *modelLog) append(b log.Batch) error {
	if b.First() != l.endOffset() || b.Epoch() < l.lastEpoch() {
		return fmt.Errorf("batch of offset %d, epoch %d, at the end %d, epoch %d", b.First(), b.Epoch(), l.endOffset(), l.lastEpoch())
	}
	l.startEpoch(b.Epoch(), b.First())
	h := fnv.New64a()
	h.Write(binary.BigEndian.AppendUint64(nil, l.prefixHash(l.endOffset())))
	h.Write(b)
	l.batches = append(l.batches, modelBatch{b, h.Sum64()})
	return nil
}

func (l *modelLog) truncate(end log.Offset) {
	l.batches = slices.DeleteFunc(l.batches, func(b modelBatch) bool { return b.Next() > end })
	l.epochs = slices.DeleteFunc(l.epochs, func(e epochStart) bool { return e.start >= end })
	l.flushedOffset = min(l.flushedOffset, l.endOffset())
}

// simulatePowerFailure discards a random suffix of the unflushed batches.
func (l *modelLog) simulatePowerFailure(rng *rand.Rand) {
	kept := l.flushedOffset
	for _, b := range l.batches {
		if b.First() >= kept && rng.IntN(2) == 0 {
			break
		}
		kept = max(kept, b.Next())
	}
	epochs := slices.Clone(l.epochs)
	l.truncate(kept)
	// An epoch without a batch may or may not have reached the checkpoint.
	l.epochs = slices.DeleteFunc(epochs, func(e epochStart) bool {
		return e.start > kept || e.start == kept && rng.IntN(2) == 0
	})
	l.flushedOffset = l.endOffset()
}

// read returns up to maxBatches batches in [from, upTo).
func (l *modelLog) read(from, upTo log.Offset, maxBatches int) []byte {
	var data []byte
	for _, b := range l.batches {
		if b.First() >= from && b.Next() <= upTo && maxBatches > 0 {
			data = append(data, b.Batch...)
			maxBatches--
		}
	}
	return data
}

// prefixHash returns a hash of all batches below end. Logs with equal hashes are identical up to
// there.
func (l *modelLog) prefixHash(end log.Offset) uint64 {
	for _, v := range slices.Backward(l.batches) {
		if v.Next() <= end {
			return v.hash
		}
	}
	return 0
}

// checkLogMatching returns an error unless the two logs are identical up to below, as far as both
// reach, and up to the last batch that has the same offset and epoch in both (the log matching
// property).
func (l *modelLog) checkLogMatching(o *modelLog, below log.Offset) error {
	if end := min(below, l.endOffset(), o.endOffset()); l.prefixHash(end) != o.prefixHash(end) {
		return fmt.Errorf("they part below %d", end)
	}
	for i := min(len(l.batches), len(o.batches)) - 1; i >= 0; i-- {
		if l.batches[i].First() == o.batches[i].First() && l.batches[i].Epoch() == o.batches[i].Epoch() {
			end := l.batches[i].Next()
			if l.batches[i].hash != o.batches[i].hash {
				return fmt.Errorf("they part below %d, where both have epoch %d", end, l.batches[i].Epoch())
			}
			break
		}
	}
	return nil
}
