package produce

import (
	"context"
	"errors"
	"fmt"
)

// SendTogether gathers records that travel in one batch, so that all of them come to stand in
// the log, one behind the other, or none does. They must be for one partition. Unless it returns an
// error, it tells done once, as [Producer.Send] does: the place is that of the first record. It writes
// the time to recs where they say [Now].
func (p *Producer) SendTogether(ctx context.Context, recs []Record, done Receiver) error {
	for i := range recs {
		recs[i].Timestamp = p.clock.stamp(recs[i].Timestamp)
	}
	q, err := p.oneQueue(ctx, recs)
	if err != nil {
		p.astray(recs...)
		return err
	}
	total := 0
	for i := range recs {
		total += size(&recs[i])
	}
	for i := range recs {
		if err := p.check(q, &recs[i], total); err != nil {
			return q.deny(len(recs), err)
		}
	}
	if err := ctx.Err(); err != nil {
		return q.deny(len(recs), err)
	}
	if err := p.buffer.take(ctx, p.ctx.Done(), total); err != nil {
		return q.deny(len(recs), err)
	}
	var at place
	if err := q.addAll(ctx, recs, total, done, &at); err != nil {
		p.buffer.give(total, false)
		return q.deny(len(recs), err)
	}
	q.launch(&at)
	return nil
}

// addAll appends admitted records to one batch.
func (q *queue) addAll(ctx context.Context, recs []Record, total int, done Receiver, at *place) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.makeRoom(total, at); err != nil {
		return err
	}
	for i := range recs {
		q.open.append(&recs[i])
	}
	q.open.enter(entry{done, recs[0].Timestamp, q.open.watch(ctx), int32(len(recs))}, total)
	q.added(at)
	return nil
}

// oneQueue returns the queue that all records go to. Records of which the partitioner has no
// opinion go with the others.
func (p *Producer) oneQueue(ctx context.Context, recs []Record) (*queue, error) {
	if len(recs) == 0 {
		return nil, errors.New("no records")
	}
	for i := range recs {
		if recs[i].Topic != recs[0].Topic {
			return nil, fmt.Errorf("records for the topics %.300s and %.300s cannot be sent together", recs[0].Topic, recs[i].Topic)
		}
	}
	q, err := p.route(ctx, &recs[0], waitPerCall)
	if err != nil {
		return nil, err
	}
	queues := *q.topic.queues.Load() // once, because partitions may be added meanwhile
	first := -1                      // the record that has decided
	for i := range recs {
		to, err := p.pick(q.topic, queues, &recs[i])
		if err != nil {
			return nil, err
		}
		decided := p.manual
		if !decided {
			_, decided = p.cfg.Partitioner.Partition(recs[i].Key, len(queues))
		}
		switch {
		case decided && first >= 0 && to != q:
			return nil, &Error{Topic: to.topic.name, Partition: to.id.Partition, Err: fmt.Errorf(
				"record %d goes to this partition, and record %d to partition %d: give them the same key to send them together", i, first, q.id.Partition)}
		case decided && first < 0:
			q, first = to, i
		}
	}
	return q, nil
}
