package consume

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// take takes in the answer about one part; the caller holds mu.
func (c *Consumer) take(p *part, a partition.ReadAnswer, batches []log.Batch, fault error, now time.Time) {
	switch {
	case a.Code == partition.OK:
		p.backoff, p.retryAt = 0, time.Time{}
		for _, b := range batches {
			p.add(b)
		}
		if fault != nil {
			c.fault = &Error{p.place, fmt.Errorf("at offset %d: %w", p.fetch, fault)}
			p.delay(now, p.leader)
		}
	case a.Code == partition.OutOfRange && a.Epoch < p.progress.handed.epoch:
		p.delay(now, p.leader) // a leader of before what has been read: it is behind, and does not know it
	case a.Code == partition.OutOfRange && len(p.buffer) == 0 && !p.inHand:
		c.reset(p, a)
	case a.Code.Retriable(), a.Code == partition.OutOfRange:
		p.delay(now, p.leader)
	default:
		c.fault = &Error{p.place, a.Code}
		p.delay(now, p.leader)
	}
}

// reset moves p to where the configuration says, because the records at its offset are gone. If
// a group has been further back, the records that are left are newer than the group's place. So
// Latest skips none of them. The caller holds mu.
func (c *Consumer) reset(p *part, a partition.ReadAnswer) {
	if c.cfg.Start == At {
		c.fault = &Error{p.place, fmt.Errorf("%w: offset %d; the partition has the offsets from %d up to, not including, %d", partition.OutOfRange, p.fetch, a.Start, a.HighWatermark)}
		p.gone = true
		signal(c.wake)
		return
	}
	if c.cfg.External != nil && p.fetch > a.HighWatermark {
		c.fault = &Error{p.place, fmt.Errorf("%w: the external offset is %d, and the partition ends at %d: records were lost, or the database is of another cluster", partition.OutOfRange, p.fetch, a.HighWatermark)}
		p.delay(time.Now(), p.leader)
		return
	}
	to := a.Start
	if c.cfg.Start == Latest && (c.member.session == nil || p.fetch > a.HighWatermark) {
		to = a.HighWatermark
	}
	attrs := []any{"topic", p.place.Topic, "partition", p.place.Partition, "offset", p.fetch, "start", a.Start, "end", a.HighWatermark, "next_offset", to}
	switch {
	case p.fetch > 0 || to < p.fetch:
		c.cfg.Logger.Warn("records not found at the consumer's offset", attrs...)
	case c.member.session != nil && to > 0 && !p.sought: // the group may be new, or may have been down for too long
		c.cfg.Logger.Warn("records deleted before the group's first read", attrs...)
	}
	p.start(mark{to, log.NoEpoch})
}

// split cuts an answer into checked batches. Those before a fault are good. Batches of a broker in
// this process are checked too, because an application that has the same bytes may have changed them.
func split(data []byte) ([]log.Batch, error) {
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
