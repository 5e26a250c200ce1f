package produce

import (
	"context"
)

// rowBytes is how much of the buffer a row takes at most, unless it is one record.
const rowBytes = 32 << 10

// SendMany sends records as [Producer.Send] does, one after the other, in fewer steps. Records for
// one partition that stand one behind the other in recs make a row. SendMany calls done once for
// each row: for that of n records from record i on. They have come to stand at first and behind it. It
// writes the time to recs where they say [Now].
func (p *Producer) SendMany(ctx context.Context, recs []Record, done func(i, n int, first Placed, err error)) {
	tell := func(i, n int) Receiver {
		return ReceiverFunc(func(first Placed, err error) { done(i, n, first, err) })
	}
	for i := 0; i < len(recs); {
		q, n, total := p.row(ctx, recs[i:])
		if n == 0 { // it waits for its topic, or it is for Send to say what is wrong with it
			p.Send(ctx, &recs[i], tell(i, 1))
			i++
			continue
		}
		err := p.buffer.take(ctx, p.ctx.Done(), total)
		if err == nil {
			var at place
			var size int
			n, size, err = q.addRow(ctx, recs[i:i+n], func(n int) Receiver { return tell(i, n) }, &at)
			if size < total {
				p.buffer.give(total-size, false) // the batch had no room for the others
			}
			q.launch(&at)
		}
		if err != nil {
			q.refuse(q.refusal(err), n, tell(i, n))
		}
		i += n
	}
}

// row returns the queue to which the first records go, their number, and the bytes that they take
// from the buffer. The number is 0 if the first record must wait for its topic or is refused.
func (p *Producer) row(ctx context.Context, recs []Record) (q *queue, n, total int) {
	t := p.current().find(recs[0].Topic)
	if ctx.Err() != nil || t == nil {
		return nil, 0, 0
	}
	most, now := min(rowBytes, p.cfg.BufferBytes/4), p.clock.stamp(Now)
	for i := range recs {
		rec := &recs[i]
		if rec.Topic != recs[0].Topic {
			break
		}
		if rec.Timestamp == Now {
			rec.Timestamp = now
		}
		to := q
		if i == 0 || !p.manual {
			to, _ = p.pick(t, *t.queues.Load(), rec)
		} else if rec.Partition != recs[0].Partition {
			break
		}
		if to == nil || i > 0 && to != q {
			break
		}
		size := size(rec)
		if i > 0 && total+size > most || p.check(to, rec, size) != nil {
			break
		}
		q, n, total = to, i+1, total+size
	}
	return q, n, total
}

// addRow appends admitted records to the open batch, as far as they have room there. It returns how
// many they are, and their bytes. After an error none is appended, and all are counted.
func (q *queue) addRow(ctx context.Context, recs []Record, done func(n int) Receiver, at *place) (n, bytes int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range recs {
		size := size(&recs[i])
		if i == 0 {
			if err := q.makeRoom(size, at); err != nil {
				return len(recs), 0, err
			}
		} else if q.open.builder.Size()+size > q.largest() {
			break
		}
		q.open.append(&recs[i])
		n, bytes = n+1, bytes+size
	}
	q.open.enter(entry{done(n), recs[0].Timestamp, q.open.watch(ctx), int32(n)}, bytes)
	q.added(at)
	return n, bytes, nil
}
