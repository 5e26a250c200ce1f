package consume

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// handlePartitionResponse applies the part of a fetch response that concerns p. The caller must
// hold mu.
func (c *Consumer) handlePartitionResponse(f *fetchRequest, p *partitionState, a partition.ReadAnswer, batches []log.Batch, batchErr error, now time.Time) {
	if a.Code != partition.OK {
		p.backlogBytes = 0
	}
	switch {
	case a.Code == partition.OK:
		p.backoff, p.retryAt = 0, time.Time{}
		for _, b := range c.admitBatches(f, p, batches, c.readableEnd(a.Stable(), a.HighWatermark)) {
			p.addBatch(b)
			p.validEpoch = max(p.leader.Epoch, b.Epoch())
		}
		if batchErr != nil {
			c.pendingErr = &Error{p.name, fmt.Errorf("at offset %d: %w", p.fetchOffset, batchErr)}
			p.delayRetry(now, p.leader)
		}
	case a.Code == partition.OutOfRange && a.Epoch < p.progress.delivered.epoch && p.fetchOffset >= a.Start: // a restore resets the epochs
		p.delayRetry(now, p.leader) // a deposed leader, whose epoch is older than records already read
	case a.Code == partition.OutOfRange && len(p.buffer) == 0 && !p.hasUnprocessedRecords:
		c.resetOffset(p, a)
	case a.Code.Retriable(), a.Code == partition.OutOfRange:
		p.delayRetry(now, p.leader)
	case a.Code == partition.Denied && batchErr != nil:
		c.pendingErr = &Error{p.name, batchErr}
		p.retryAt, p.failedLeader = now.Add(deniedBackoff), p.leader
	default:
		c.pendingErr = &Error{p.name, a.Code}
		p.delayRetry(now, p.leader)
	}
}

// resetOffset moves p according to Config.Start after its offset was found to be out of range. If a
// group's offset is below the log start, all remaining records are new to the group, so even Latest
// does not skip them. The caller must hold mu.
func (c *Consumer) resetOffset(p *partitionState, a partition.ReadAnswer) {
	if c.cfg.Start == At {
		c.pendingErr = &Error{p.name, fmt.Errorf("%w: offset %d; the partition has the offsets from %d up to, not including, %d", partition.OutOfRange, p.fetchOffset, a.Start, a.HighWatermark)}
		c.stopReading(p)
		chans.Notify(c.wakeDelivery)
		return
	}
	if c.cfg.External != nil && p.fetchOffset > a.HighWatermark {
		c.pendingErr = &Error{p.name, fmt.Errorf("%w: the external offset is %d, and the partition ends at %d: records were lost, or the database is of another cluster", partition.OutOfRange, p.fetchOffset, a.HighWatermark)}
		p.delayRetry(time.Now(), p.leader)
		return
	}
	to := a.Start
	if c.cfg.Start == Latest && (c.membership.session == nil || p.fetchOffset > a.HighWatermark) {
		to = c.readableEnd(a.Stable(), a.HighWatermark)
	}
	attrs := []any{"topic", p.name.Topic, "partition", p.name.Partition, "offset", p.fetchOffset, "start", a.Start, "end", a.HighWatermark, "next_offset", to}
	switch {
	case p.fetchOffset > 0 || to < p.fetchOffset:
		c.cfg.Logger.Warn("records not found at the consumer's offset", attrs...)
	case c.membership.session != nil && to > 0 && !p.seekCalled: // the group may be new, or may have been down for too long
		c.cfg.Logger.Warn("records deleted before the group's first read", attrs...)
	}
	p.resetPosition(offsetEpoch{to, log.NoEpoch})
	c.noteProgress()
}

// readableEnd returns the offset up to which the consumer can read a partition now. Latest must not
// start above it, or the consumer would get only a part of an open transaction.
func (c *Consumer) readableEnd(stable, highWatermark log.Offset) log.Offset {
	if c.cfg.Uncommitted {
		return highWatermark
	}
	return stable
}

// dataReader returns a reader for the records to deliver from a batch. A transaction's marker, which
// is fetched only with Config.Uncommitted, has none.
func dataReader(b log.Batch) log.RecordReader {
	if b.Control() {
		return log.RecordReader{}
	}
	return b.Reader()
}

// splitBatches splits fetched data into batches and verifies them. On error, it also returns the
// valid batches before the bad one. Batches from an in-process broker are verified too, because the
// application shares their memory and may have modified them.
func splitBatches(data []byte) ([]log.Batch, error) {
	var batches []log.Batch
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return batches, err
		}
		batches = append(batches, b)
		data = rest
	}
	return batches, nil
}
