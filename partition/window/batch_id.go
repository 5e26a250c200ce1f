package window

import "math"

// A BatchID is the producer ID, producer epoch and base sequence number by which a leader
// deduplicates a batch. The zero BatchID belongs to a batch that is not idempotent.
type BatchID struct {
	ID    int64 // producer ID, specific to this partition
	Epoch int16
	First int32 // sequence number of the first record within the epoch
}

// After returns the ID of the next batch, given that this one has n records.
func (m BatchID) After(n int) BatchID {
	m.First = int32((int64(m.First) + int64(n)) & math.MaxInt32) // sequence numbers wrap around to 0
	return m
}

// NextUnsequenced returns the ID for another batch that does not depend on this one: a leader
// accepts it whether or not this batch was written. It calls newProducerID only if m is zero or its
// epochs are exhausted, because each producer ID takes an entry in the log's producer state.
func (m BatchID) NextUnsequenced(newProducerID func() int64) BatchID {
	if m = m.nextEpoch(); m.ID == 0 {
		return BatchID{ID: newProducerID()}
	}
	return m
}

// nextEpoch returns the ID of the first batch of the next epoch. If the epochs are exhausted, it
// returns the zero BatchID, and a new producer ID is needed.
func (m BatchID) nextEpoch() BatchID {
	if m.Epoch == math.MaxInt16 {
		return BatchID{}
	}
	return BatchID{ID: m.ID, Epoch: m.Epoch + 1}
}
