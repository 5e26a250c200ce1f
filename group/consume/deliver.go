package consume

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

// A turn is a batch. Its records from an offset on are to be handed out.
type turn struct {
	part       *part
	generation int
	batch      log.Batch
	from       log.Offset
}

// next waits for a batch. It says that all in hand is finished.
func (c *Consumer) next(ctx context.Context) (turn, error) {
	for {
		c.mu.Lock()
		c.settle()
		if err := c.refusal(ctx); err != nil {
			c.mu.Unlock()
			return turn{}, err
		}
		if p := c.ready(c.leaseTime()); p != nil {
			got := turn{p, p.generation, p.buffer[0], p.next}
			c.mu.Unlock()
			return got, nil
		}
		c.mu.Unlock()
		select {
		case <-c.wake:
		case <-ctx.Done():
		}
	}
}

// refusal returns why no record may be handed out any more; the caller holds mu.
func (c *Consumer) refusal(ctx context.Context) error {
	if c.closing {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := c.fault
	if !c.member.over {
		c.fault = nil // the next call may succeed
	}
	return err
}

// ready returns the part that has the turn, or nil. A part keeps its turn until its batch is
// used up. The caller holds mu.
func (c *Consumer) ready(now time.Time) *part {
	if c.holding {
		return nil
	}
	for range c.full.len() {
		p := c.full.first()
		if len(p.buffer) == 0 || p.withheld() {
			c.full.pop() // it comes back with new records, or when it may be delivered again
			continue
		}
		if c.deliverable(p, now) {
			return p
		}
		c.full.push(c.full.pop())
	}
	return nil
}

// leaseTime returns the time at which the lease of a group's member is judged. Without a group
// there is no lease, and the result is zero: to read the clock for each record would take a fifth
// of a reader's processor time.
func (c *Consumer) leaseTime() time.Time {
	if c.member.session == nil {
		return time.Time{}
	}
	return time.Now()
}

// deliverable reports whether a record of p may be handed out now. The session is
// asked each time: the process may have been suspended for longer than the lease.
func (c *Consumer) deliverable(p *part, now time.Time) bool {
	if p.withheld() {
		return false
	}
	if c.member.session == nil || c.member.session.Holds(now, p.id) {
		return true
	}
	c.member.tickAt = now // the lease is over, and the session must hear of it: it joins again
	signal(c.kick)
	return false
}

// hand puts one record into the caller's hands, and says that the one before is
// finished. False: it may not be, and the loop must look again.
func (c *Consumer) hand(ctx context.Context, got turn, offset log.Offset) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	p := got.part
	if c.holding || c.closing || c.fault != nil || p.generation != got.generation || ctx.Err() != nil ||
		!c.deliverable(p, c.leaseTime()) {
		return false
	}
	c.give(p, offset, got.batch.Epoch())
	p.reader = nil // of a Poll before; the loop goes its own way through the batch
	return true
}

// give notes that the caller has a record; the caller of give holds mu.
func (c *Consumer) give(p *part, offset log.Offset, epoch log.Epoch) {
	p.progress.hand(offset, epoch)
	p.next = offset + 1
	p.handed++
	c.body = true
	if !p.inHand {
		p.inHand = true
		c.hands = append(c.hands, p)
	}
}

// settle notes that the caller has come back for more; the caller of settle holds mu.
func (c *Consumer) settle() {
	if !c.body {
		return
	}
	c.bodyDone()
	for _, p := range c.hands {
		p.progress.settle()
		p.inHand = false
	}
	c.hands = c.hands[:0]
	if c.holding {
		signal(c.idle)
	}
}

// giveBack notes that the caller has gone away: what is in hand is read again. The
// caller of giveBack holds mu.
func (c *Consumer) giveBack() {
	for _, p := range c.hands { // nothing of other parts is handed out and not finished
		p.inHand = false
		c.count(p, 0)
		if at, moved := p.progress.back(); moved && p.located && !p.gone {
			c.jump(p, at)
		}
	}
	c.hands = nil
	c.bodyDone()
	signal(c.idle)
}

// jump makes off the next offset of p to hand out, and has it read from there. The caller holds
// mu.
func (c *Consumer) jump(p *part, off log.Offset) {
	c.charge(p, -p.bytes)
	p.jump(off)
	c.fetching.due.push(p)
	signal(c.more)
}

// used notes that all records of a batch have been handed out, and that the
// caller has come back from the last.
func (c *Consumer) used(got turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle()
	if got.part.generation == got.generation {
		c.dropFirst(got.part)
	}
}

// dropFirst takes a batch that is used up off the buffer, and the turn from its
// part; the caller holds mu.
func (c *Consumer) dropFirst(p *part) {
	p.progress.pass(mark{p.buffer[0].Next(), p.buffer[0].Epoch()})
	c.count(p, len(p.buffer[0]))
	before, ahead := p.bytes, c.fetching.ahead
	p.drop()
	c.charge(p, p.bytes-before)
	if c.full.first() == p {
		c.full.pop()
	}
	if len(p.buffer) > 0 {
		c.full.push(p)
	}
	share, most := c.share(), c.cfg.BufferBytes
	wanted := !p.awaited() && (before >= share && p.bytes < share || len(p.buffer) == 0)
	if wanted {
		c.fetching.due.push(p)
	}
	if c.fetching.ahead < most && (wanted || ahead >= most) { // other parts may have waited for room
		signal(c.more)
	}
}

// corrupt has the caller told of a batch that does not parse.
func (c *Consumer) corrupt(got turn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if got.part.generation == got.generation {
		c.fault = &Error{got.part.place, err}
		c.jump(got.part, got.part.next)
	}
}

// collect hands out up to most records that are here now, each as form returns it. The records keep
// their decompressed batches and decoded headers alive, so it begins no further batch once those
// reach BufferBytes, and stops within a batch if the headers alone do.
func collect[R any](c *Consumer, got turn, most int, form func(*Record) R) ([]R, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var recs []R
	now := c.leaseTime()
	if got.part.generation != got.generation || c.holding || !c.deliverable(got.part, now) {
		return nil, nil
	}
	most = max(most, 1)
	inflated, headers := 0, 0
	for p := got.part; p != nil && len(recs) < most && inflated+headers < c.cfg.BufferBytes; p = c.ready(now) {
		if p.reader == nil {
			c.openReader(p)
		}
		inflated += p.inflated
		rec, reader := p.record(p.buffer[0].Epoch()), p.reader
		recs = slices.Grow(recs, min(reader.Left(), len(p.buffer[0]), most-len(recs))) // a damaged batch may claim any number
		counted := reader.Allocated()
		for len(recs) < most && reader.Next(&rec.Record) {
			if rec.Offset < p.next {
				counted = reader.Allocated()
				continue
			}
			recs = append(recs, form(&rec))
			c.give(p, rec.Offset, rec.Epoch)
			if rec.Headers != nil && headers+reader.Allocated()-counted >= c.cfg.BufferBytes {
				break
			}
		}
		headers += reader.Allocated() - counted
		if err := reader.Err(); err != nil {
			fault := &Error{p.place, err}
			c.jump(p, p.next)
			if len(recs) > 0 {
				c.fault = fault
				break
			}
			return nil, fault
		}
		if reader.Left() == 0 {
			c.dropFirst(p)
		}
	}
	return recs, nil
}
