package log

import "math"

const (
	// maxSearchedSequences exceeds the records that a producer can have in flight.
	maxSearchedSequences = 1 << 20

	// maxSearchedBytes limits the batches of other producers that one search reads.
	maxSearchedBytes = 64 << 20
	searchReadBytes  = 256 << 10
)

// FindOriginal returns the offset of the batch that b repeats, if that is older than the five that
// [Log.CheckProducer] knows. It reads the log, and gives up after 64 MiB or an error. Only the writer may call it.
func (l *Log) FindOriginal(b Batch) (first Offset, ok bool) {
	original := l.searchOriginal(b)
	if original == nil {
		return 0, false
	}
	return original.First(), true
}

// searchOriginal reads ever longer ranges before the latest offset that the original of b can have.
func (l *Log) searchOriginal(b Batch) Batch {
	latest, ok := l.producers.latestOffsetOfOriginal(b)
	if !ok {
		return nil
	}
	budget := maxSearchedBytes
	for end, span := latest+1, Offset(1); end > l.Start(); end, span = end-span, 2*span+Offset(b.Count()) {
		for at := max(end-span, l.Start()); at < end; {
			batches, err := l.Read(at, l.End(), min(searchReadBytes, int(span)*len(b)))
			budget -= len(batches)
			if err != nil || len(batches) == 0 || budget < 0 {
				return nil
			}
			for len(batches) > 0 {
				var candidate Batch
				if candidate, batches, err = SplitBatch(batches); err != nil {
					return nil
				}
				if candidate.First() < end && b.repeats(candidate) {
					return candidate
				}
				at = candidate.Next()
			}
		}
	}
	return nil
}

func (b Batch) repeats(original Batch) bool {
	return b.ProducerID() == original.ProducerID() && b.ProducerEpoch() == original.ProducerEpoch() &&
		b.BaseSequence() == original.BaseSequence() && b.lastOffsetDelta() == original.lastOffsetDelta()
}

// latestOffsetOfOriginal returns where the original of b is if no other producer has written since. It returns
// false unless b precedes the batches that the table has of its producer and epoch.
func (t *producerTable) latestOffsetOfOriginal(b Batch) (Offset, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, known := t.indexOf(b.ProducerID())
	if !known || t.entries[i].batchCount == 0 || t.entries[i].epoch != b.ProducerEpoch() {
		return 0, false
	}
	oldest := t.entries[i].batches[0]
	distance := (oldest.firstSequence - b.BaseSequence()) & math.MaxInt32
	return oldest.firstOffset() - Offset(distance), distance > 0 && distance <= maxSearchedSequences
}
