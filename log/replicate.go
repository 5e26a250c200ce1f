package log

import "fmt"

// Replicate appends batches fetched from the leader, unchanged, and returns the new end of the log.
// It validates all batches first, and writes nothing unless they are intact, follow the end of the
// log without gaps, and have non-decreasing epochs. An empty slice is a no-op.
//
// The caller must never modify batches afterwards, even if the call fails, because the log may
// retain the slice in its cache.
func (l *Log) Replicate(batches []byte) (end Offset, err error) {
	return l.replicate(batches, Batch.Check)
}

// ReplicateChecked is like [Log.Replicate] for batches that have just passed [Batch.Check], and
// avoids computing their checksums twice. It still checks their offsets and epochs.
func (l *Log) ReplicateChecked(batches []byte) (end Offset, err error) {
	return l.replicate(batches, func(Batch) error { return nil })
}

func (l *Log) replicate(batches []byte, check func(Batch) error) (end Offset, err error) {
	end = l.End()
	var startsBuf [1]epochStart // avoids an allocation in the common case of one epoch
	starts, next, err := l.validateReplicatedBatches(startsBuf[:0], batches, end, check)
	if err != nil || len(batches) == 0 {
		return end, err
	}
	before := l.state.epochs
	for len(batches) > 0 {
		// Issue one write per segment. A batch that does not fit starts the next segment.
		run := l.batchesFittingOneSegment(batches)
		last := Batch(nil)
		for rest := run; len(rest) > 0; {
			last, rest, _ = SplitBatch(rest)
		}
		if err = l.prepareAppend(starts, run, last.Last()); err == nil {
			err = l.writeBatches(run, l.End(), last.Next(), keepAssignedEpochs, true)
		}
		if err != nil {
			l.rollBackEpochs(before, starts)
			return l.End(), err
		}
		batches = batches[len(run):]
	}
	return next, nil
}

// rollBackEpochs removes the epochs that begin in batches that could not be written. They may
// remain in the epoch checkpoint, where epochs without batches are harmless.
func (l *Log) rollBackEpochs(before, starts epochCache) {
	for _, s := range starts {
		if s.startOffset < l.End() {
			before = before.assign(s.epoch, s.startOffset)
		}
	}
	l.setEpochs(before)
}

// validateReplicatedBatches validates batches that are to be appended at offset end. It appends to
// starts an entry for the first batch and for each change of epoch.
func (l *Log) validateReplicatedBatches(starts epochCache, batches []byte, end Offset, check func(Batch) error) (_ epochCache, next Offset, err error) {
	last, _ := l.epochs().epochAt(end - 1) // known even if that record has been deleted
	next = end
	for rest := batches; len(rest) > 0; {
		var b Batch
		if b, rest, err = SplitBatch(rest); err != nil {
			return nil, 0, err
		}
		if err := check(b); err != nil {
			return nil, 0, err
		}
		switch {
		case b.First() != next:
			return nil, 0, fmt.Errorf("%w: offset %d where %d follows", ErrOutOfOrder, b.First(), next)
		case b.Epoch() < last || b.Epoch() < 0:
			return nil, 0, fmt.Errorf("%w: epoch %d after %d", ErrOutOfOrder, b.Epoch(), last)
		}
		if b.Epoch() != last || len(starts) == 0 {
			starts = append(starts, epochStart{b.Epoch(), next})
			last = b.Epoch()
		}
		next = b.Next()
	}
	return starts, next, nil
}

// batchesFittingOneSegment returns the leading batches that fit into the active segment, or into a
// new segment if the first batch does not fit into the active one.
func (l *Log) batchesFittingOneSegment(batches []byte) []byte {
	base, size := l.End(), int64(0)
	if a := l.activeSegment; a != nil {
		base, size = a.baseOffset, a.size
	}
	n := int64(0)
	for rest := batches; len(rest) > 0; {
		var b Batch
		b, rest, _ = SplitBatch(rest)
		if !l.fitsSegment(base, size, len(b), b.Last()) {
			if n > 0 {
				return batches[:n]
			}
			base, size = b.First(), 0
		}
		n += int64(len(b))
		size += int64(len(b))
	}
	return batches
}
