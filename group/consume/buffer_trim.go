package consume

import (
	"encoding/binary"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
)

// A handler pauses a backlog after every hundred records or so, and a leader returns only whole batches.
// If the buffers of paused partitions were dropped to meet their limit, a batch would be fetched dozens of
// times. They are trimmed instead, so that each partition keeps the records that it needs next.

// A trimmedBatch describes a batch that has lost records to a trim.
type trimmedBatch struct {
	first      log.Offset // of the remaining records; the header still has the original one
	statsBytes int        // the original size, or 0 if the batch will be fetched again for its last records
}

// firstBufferedOffset returns the offset from which p's buffer is complete. The buffer must not be empty.
func (p *partitionState) firstBufferedOffset() log.Offset {
	if p.trimmed != nil {
		return p.trimmed.first
	}
	return p.buffer[0].First()
}

// firstBatchBytesForStats returns what the delivery of p's first batch adds to the statistics.
func (p *partitionState) firstBatchBytesForStats() int {
	if p.trimmed != nil {
		return p.trimmed.statsBytes
	}
	return len(p.buffer[0])
}

// trimPausedBuffers enforces the limit on the buffers of paused partitions. The caller must hold mu.
func (c *Consumer) trimPausedBuffers() {
	for {
		var victim *partitionState
		total := 0
		for _, p := range c.partitions {
			if p.paused && p.bufferedBytes > 0 {
				total += p.bufferedBytes
				if victim == nil || p.isTrimmedBefore(victim) {
					victim = p
				}
			}
		}
		if total <= c.retainedLimit() {
			return
		}
		victim.trimBuffer()
	}
}

// isTrimmedBefore prefers the buffers that need no second fetch, and among those the largest.
func (p *partitionState) isTrimmedBefore(other *partitionState) bool {
	if spare := p.hasManyDeliveredRecords(); spare != other.hasManyDeliveredRecords() {
		return spare
	}
	return p.bufferedBytes > other.bufferedBytes
}

// hasManyDeliveredRecords reports whether p has delivered a quarter of its only batch.
func (p *partitionState) hasManyDeliveredRecords() bool {
	first := p.firstBufferedOffset()
	return len(p.buffer) == 1 && 4*(p.nextOffset-first) >= p.fetchOffset-first
}

// trimBuffer discards the delivered records of p's buffer, or, if those are few, its second half. The rest
// is copied, because the batches of a response share their memory.
func (p *partitionState) trimBuffer() {
	var kept []log.Batch
	trimmed := p.trimmed
	if len(p.buffer) > 1 {
		for _, b := range p.buffer[:len(p.buffer)/2] {
			kept = append(kept, slices.Clone(b))
		}
	} else {
		end := p.fetchOffset
		trimmed = &trimmedBatch{max(p.nextOffset, p.firstBufferedOffset()), p.firstBatchBytesForStats()}
		if !p.hasManyDeliveredRecords() {
			end -= (end - trimmed.first + 1) / 2
			trimmed.statsBytes = 0
		}
		if b := sliceBatch(p.buffer[0], trimmed.first, end); b != nil {
			kept = []log.Batch{b}
		}
	}
	backlogBytes := p.backlogBytes + p.bufferedBytes
	p.seekTo(p.nextOffset)
	for _, b := range kept {
		p.addBatch(b)
		p.trimmed = trimmed
	}
	if p.fetchOffset < p.endOffset {
		p.backlogBytes = max(backlogBytes-p.bufferedBytes, 1)
	}
}

// sliceBatch returns a copy of b that ends at end, and has only the records from first on. It returns nil if
// there are none, or if b is corrupt, which its delivery will report.
func sliceBatch(b log.Batch, first, end log.Offset) log.Batch {
	sliced, err := b.Filter(func(offset log.Offset, _ []byte) bool { return offset >= first && offset < end })
	if err != nil || sliced == nil {
		return nil
	}
	binary.BigEndian.PutUint32(sliced[batchheader.LastOffsetDeltaPos:], uint32(end-1-b.First()))
	batchheader.UpdateChecksum(sliced)
	return sliced
}
