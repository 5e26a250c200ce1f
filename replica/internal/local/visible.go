package local

import (
	"errors"

	"github.com/samsalog/samsa/log"
)

// A record is visible if it is below the stable offset, and neither a marker nor aborted. The methods
// in this file may be called from any goroutine. The caller must check afterwards that the replica
// still has its role.

const (
	// maxVisibleReadAttempts is how often a batch is read before errBatchChanged is returned.
	maxVisibleReadAttempts = 3

	// The reads of [Replica.NextVisible] double in size between these limits. The first batch usually
	// ends the search.
	minSearchRead = 1 << 10
	maxSearchRead = 8 << 20
)

// errBatchChanged means that a batch was compacted, deleted or truncated between the read and the
// lookup of its verdict. The requester must retry.
var errBatchChanged = errors.New("the batch has changed while it was read")

// readVisible is like read, but replaces markers and aborted batches by batches without
// records. upTo must not exceed the stable offset. stored is the number of bytes that were read.
func (r *Replica) readVisible(read logReader, meter log.Meter, from, upTo log.Offset, limit int) (batches []byte, stored int, err error) {
	for range maxVisibleReadAttempts {
		raw, err := read(log.MeteredReader{Log: r.Log, Meter: meter}, from, upTo, limit)
		if err != nil {
			return nil, 0, err
		}
		if batches = r.Log.HideAbortedAndMarkers(raw); len(batches) > 0 || len(raw) == 0 {
			return batches, len(raw), nil
		}
	}
	return nil, 0, errBatchChanged
}

// NextVisible returns the first offset at or after from that has a visible record. If there is none,
// it returns stable, or from if that is greater. The search is bounded, and may end at a lower offset.
func (r *Replica) NextVisible(from, stable log.Offset) (log.Offset, error) {
	from = max(from, r.Log.FirstUndeletedOffset())
	for size := minSearchRead; from < stable && size <= maxSearchRead; size *= 2 {
		data, _, err := r.readVisible(log.MeteredReader.Read, nil, from, stable, size)
		for err == nil && len(data) > 0 {
			var b log.Batch
			if b, data, err = log.SplitBatch(data); err != nil {
				break
			}
			if off, found, err := firstRecordFrom(b, from); found || err != nil {
				return off, err
			}
			from = b.Next()
		}
		if err != nil {
			return 0, err
		}
	}
	return from, nil
}

// firstRecordFrom returns the offset of the first record of b at or after from, which is below the
// end of b.
func firstRecordFrom(b log.Batch, from log.Offset) (off log.Offset, found bool, err error) {
	if log.Offset(b.Count()) == b.Next()-b.First() { // compaction has removed nothing
		return max(from, b.First()), true, nil
	}
	for r, err := range b.Records() {
		if err != nil || r.Offset >= from {
			return r.Offset, err == nil, err
		}
	}
	return 0, false, nil
}
