package consume

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

// A readyBatch is the next batch to deliver. Records below the offset from are skipped.
type readyBatch struct {
	state      *partitionState
	generation int
	batch      log.Batch
	from       log.Offset
}

// nextBatch marks all delivered records as finished, and waits until a batch can be delivered.
func (c *Consumer) nextBatch(ctx context.Context) (readyBatch, error) {
	for {
		c.mu.Lock()
		c.finishDelivered()
		if err := c.deliveryError(ctx); err != nil {
			c.mu.Unlock()
			return readyBatch{}, err
		}
		if p := c.nextReady(c.leaseTime()); p != nil {
			rb := readyBatch{p, p.generation, p.buffer[0], p.nextOffset}
			c.mu.Unlock()
			return rb, nil
		}
		c.mu.Unlock()
		select {
		case <-c.wakeLoop:
		case <-ctx.Done():
		}
	}
}

// deliveryError returns the error that must end the current loop or Poll, if any. The caller must
// hold mu.
func (c *Consumer) deliveryError(ctx context.Context) error {
	if c.closing {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := c.pendingErr
	if !c.member.ended {
		c.pendingErr = nil // report it once, because the next call may succeed
	}
	return err
}

// nextReady returns the partition to deliver from next, or nil. Partitions take turns, one batch
// each. The caller must hold mu.
func (c *Consumer) nextReady(now time.Time) *partitionState {
	if c.deliveryBlocked {
		return nil
	}
	for range c.readyQueue.len() {
		p := c.readyQueue.first()
		if len(p.buffer) == 0 || p.suspended() {
			c.readyQueue.pop() // it is queued again when it has new records or is no longer suspended
			continue
		}
		if c.deliverable(p, now) {
			return p
		}
		c.readyQueue.push(c.readyQueue.pop())
	}
	return nil
}

// leaseTime returns the time to check the member's lease against. Without a group there is no
// lease, and it returns zero, because reading the clock for every record would take a fifth of the
// consumer's CPU time.
func (c *Consumer) leaseTime() time.Time {
	if c.member.session == nil {
		return time.Time{}
	}
	return time.Now()
}

// deliverable reports whether a record of p may be delivered at now. It checks the lease every
// time, because the process may have been suspended for longer than the lease.
func (c *Consumer) deliverable(p *partitionState, now time.Time) bool {
	if p.suspended() {
		return false
	}
	if c.member.session == nil || c.member.session.Holds(now, p.id) {
		return true
	}
	c.member.tickAt = now // the lease has expired; tick the session so that it rejoins
	signal(c.checkAll)
	return false
}

// tryDeliver marks the previous record as finished and the record at offset as delivered. If that
// record may not be delivered, it returns false, and the loop must call nextBatch again.
func (c *Consumer) tryDeliver(ctx context.Context, rb readyBatch, offset log.Offset) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishDelivered()
	p := rb.state
	if c.deliveryBlocked || c.closing || c.pendingErr != nil || p.generation != rb.generation || ctx.Err() != nil ||
		!c.deliverable(p, c.leaseTime()) {
		return false
	}
	c.markDelivered(p, offset, rb.batch.Epoch())
	p.reader = nil // left by an earlier Poll; the loop has its own reader
	return true
}

// markDelivered records that a record of p has been passed to the application. The caller must hold
// mu.
func (c *Consumer) markDelivered(p *partitionState, offset log.Offset, epoch log.Epoch) {
	p.progress.markDelivered(offset, epoch)
	p.nextOffset = offset + 1
	p.uncountedRecords++
	c.inBody = true
	if !p.hasUnfinished {
		p.hasUnfinished = true
		c.unfinished = append(c.unfinished, p)
	}
}

// finishDelivered marks all delivered records as finished, because the application has requested
// more. The caller must hold mu.
func (c *Consumer) finishDelivered() {
	if !c.inBody {
		return
	}
	c.bodyDone()
	for _, p := range c.unfinished {
		p.progress.finishDelivered()
		p.hasUnfinished = false
	}
	c.unfinished = c.unfinished[:0]
	if c.deliveryBlocked {
		signal(c.bodyIdle)
	}
}

// rewindUnfinished arranges for the unfinished records to be delivered again, because the
// application has left the loop. The caller must hold mu.
func (c *Consumer) rewindUnfinished() {
	for _, p := range c.unfinished { // no other partition has unfinished records
		p.hasUnfinished = false
		c.flushCounts(p, 0)
		if at, moved := p.progress.rewind(); moved && p.hasPosition && !p.removed {
			c.refetchFrom(p, at)
		}
	}
	c.unfinished = nil
	c.bodyDone()
	signal(c.bodyIdle)
}

// refetchFrom discards p's buffer and schedules a fetch from off, which becomes the next offset to
// deliver. The caller must hold mu.
func (c *Consumer) refetchFrom(p *partitionState, off log.Offset) {
	c.addBuffered(p, -p.bufferedBytes)
	p.moveTo(off)
	c.fetch.queue.push(p)
	signal(c.checkQueued)
}

// finishBatch is called when the loop body has returned from the last record of a batch. It marks
// that record as finished and drops the batch.
func (c *Consumer) finishBatch(rb readyBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishDelivered()
	if rb.state.generation == rb.generation {
		c.dropFirstBatch(rb.state)
	}
}

// dropFirstBatch removes a fully delivered batch from p's buffer, moves p to the back of the ready
// queue, and schedules a fetch if the buffer is running low. The caller must hold mu.
func (c *Consumer) dropFirstBatch(p *partitionState) {
	p.progress.skipTo(offsetEpoch{p.buffer[0].Next(), p.buffer[0].Epoch()})
	c.flushCounts(p, len(p.buffer[0]))
	before, totalBefore := p.bufferedBytes, c.fetch.bufferedBytes
	p.dropBatch()
	c.addBuffered(p, p.bufferedBytes-before)
	if c.readyQueue.first() == p {
		c.readyQueue.pop()
	}
	if len(p.buffer) > 0 {
		c.readyQueue.push(p)
	}
	prefetch, limit := c.prefetchLimit(), c.cfg.BufferBytes
	needsFetch := !p.fetchPending() && (before >= prefetch && p.bufferedBytes < prefetch || len(p.buffer) == 0)
	if needsFetch {
		c.fetch.queue.push(p)
	}
	if c.fetch.bufferedBytes < limit && (needsFetch || totalBefore >= limit) { // other partitions may be waiting for buffer space
		signal(c.checkQueued)
	}
}

// reportCorruptBatch makes the loop return an error for a batch that cannot be parsed, and fetches
// the batch again.
func (c *Consumer) reportCorruptBatch(rb readyBatch, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if rb.state.generation == rb.generation {
		c.pendingErr = &Error{rb.state.name, err}
		c.refetchFrom(rb.state, rb.state.nextOffset)
	}
}

// collectRecords delivers up to limit buffered records, each converted by convert. The records keep
// their decompressed batches and decoded headers alive, so it starts no further batch once those
// reach BufferBytes, and stops within a batch if the headers alone do.
func collectRecords[R any](c *Consumer, rb readyBatch, limit int, convert func(*Record) R) ([]R, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var recs []R
	now := c.leaseTime()
	if rb.state.generation != rb.generation || c.deliveryBlocked || !c.deliverable(rb.state, now) {
		return nil, nil
	}
	limit = max(limit, 1)
	decompressed, headers := 0, 0
	for p := rb.state; p != nil && len(recs) < limit && decompressed+headers < c.cfg.BufferBytes; p = c.nextReady(now) {
		if p.reader == nil {
			c.openReader(p)
		}
		decompressed += p.decompressedBytes
		rec, reader := p.newRecord(p.buffer[0].Epoch()), p.reader
		recs = slices.Grow(recs, min(reader.Left(), len(p.buffer[0]), limit-len(recs))) // a corrupt batch may claim any record count
		counted := reader.Allocated()
		for len(recs) < limit && reader.Next(&rec.Record) {
			if rec.Offset < p.nextOffset {
				counted = reader.Allocated()
				continue
			}
			recs = append(recs, convert(&rec))
			c.markDelivered(p, rec.Offset, rec.Epoch)
			if rec.Headers != nil && headers+reader.Allocated()-counted >= c.cfg.BufferBytes {
				break
			}
		}
		headers += reader.Allocated() - counted
		if err := reader.Err(); err != nil {
			readErr := &Error{p.name, err}
			c.refetchFrom(p, p.nextOffset)
			if len(recs) > 0 {
				c.pendingErr = readErr
				break
			}
			return nil, readErr
		}
		if reader.Left() == 0 {
			c.dropFirstBatch(p)
		}
	}
	return recs, nil
}
