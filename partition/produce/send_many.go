package produce

import (
	"context"
	"slices"
)

// maxBulkReservationBytes limits the buffer space that a run of several records reserves at once.
const maxBulkReservationBytes = 32 << 10

// SendMany is like calling [Producer.Send] for each record in order, but cheaper. It groups
// consecutive records for the same partition into runs, and calls done once per run, for the n
// records starting at recs[i]. On success they are stored at consecutive offsets starting at first.
// Timestamps in recs that are [Now] are replaced with the current time.
func (p *Producer) SendMany(ctx context.Context, recs []Record, done func(i, n int, first RecordMetadata, err error)) {
	receiverFor := func(i, n int) Receiver {
		return ReceiverFunc(func(first RecordMetadata, err error) { done(i, n, first, err) })
	}
	var routes []route // one for each record, if the partitioner is the application's
	if !p.usesKeyPartitioner && !p.usesManualPartitioner {
		routes = slices.Grow(make([]route, 0, 64), len(recs))[:len(recs)]
	}
	for i := 0; i < len(recs); {
		q, n, total := p.leadingRecordsForOnePartition(ctx, recs[i:], routes[min(i, len(routes)):])
		if n == 0 && routes != nil && routes[i].err != nil {
			p.countFailuresWithoutPartition(recs[i])
			p.notifyRejection(receiverFor(i, 1), recs[i].Partition, routes[i].err)
			i++
			continue
		}
		if n == 0 { // Send waits for the topic or reports why the record is invalid
			p.Send(ctx, &recs[i], receiverFor(i, 1))
			i++
			continue
		}
		err := p.memoryBudget.reserve(ctx, p.ctx.Done(), &q.account, total)
		if err == nil {
			var res enqueueResult
			var size int
			n, size, err = q.addConsecutiveRecords(ctx, recs[i:i+n], func(n int) Receiver { return receiverFor(i, n) }, &res)
			if size < total {
				p.memoryBudget.release(&q.account, total-size) // the remaining records did not fit into the batch
			}
			q.startSends(&res)
		}
		if err != nil {
			q.failRecordsInSendOrder(q.wrapError(err), n, receiverFor(i, n))
		}
		i += n
	}
}

// A route remembers a custom partitioner's choice for a record, which may be considered for several
// runs. A second call would skew a partitioner with state, such as a round robin.
type route struct {
	topic *topic
	queue *partitionQueue // nil after an error
	err   error
}

func (r *route) resolve(p *Producer, t *topic, rec *Record) *partitionQueue {
	if r.topic != t {
		r.topic = t
		r.queue, _, r.err = p.pickQueue(t, *t.queues.Load(), rec)
	}
	return r.queue
}

// leadingRecordsForOnePartition returns the queue, length and total size of the run at the start of
// recs. The length is 0 if the first record must wait for its topic or is rejected.
func (p *Producer) leadingRecordsForOnePartition(ctx context.Context, recs []Record, routes []route) (q *partitionQueue, n, total int) {
	t := p.currentTopic(recs[0].Topic)
	if ctx.Err() != nil || t == nil {
		return nil, 0, 0
	}
	maxBytes, now := min(maxBulkReservationBytes, p.cfg.BufferBytes/4), p.clock.timestamp(Now)
	for i := range recs {
		rec := &recs[i]
		if rec.Topic != recs[0].Topic {
			break
		}
		if i > 0 && isSpread(rec) && len(*t.queues.Load()) > 1 { // its partition must be picked only once
			break
		}
		if rec.Timestamp == Now {
			rec.Timestamp = now
		}
		to := q
		if len(routes) > 0 {
			to = routes[i].resolve(p, t, rec)
		} else if i == 0 || !p.usesManualPartitioner {
			to, _, _ = p.pickQueue(t, *t.queues.Load(), rec)
		} else if rec.Partition != recs[0].Partition {
			break
		}
		if to == nil || i > 0 && to != q {
			break
		}
		size := recordSize(rec)
		if i > 0 && total+size > maxBytes || p.validateRecord(to, rec, size) != nil {
			break
		}
		q, n, total = to, i+1, total+size
	}
	return q, n, total
}

// addConsecutiveRecords appends as many of the validated records as fit into the current batch, and
// returns their number and size. On error it appends nothing and returns len(recs).
func (q *partitionQueue) addConsecutiveRecords(ctx context.Context, recs []Record, done func(n int) Receiver, res *enqueueResult) (n, bytes int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range recs {
		size := recordSize(&recs[i])
		if i == 0 {
			if err := q.ensureBatchHasSpace(size, res); err != nil {
				return len(recs), 0, err
			}
		} else if q.currentBatch.builder.Size()+size > q.batchSizeLimit() {
			break
		}
		q.currentBatch.append(&recs[i])
		n, bytes = n+1, bytes+size
	}
	q.currentBatch.addEntry(callbackEntry{done(n), recs[0].Timestamp, q.currentBatch.contextIndex(ctx), int32(n)}, bytes)
	q.sealIfFullAndPlanSends(res)
	return n, bytes, nil
}
