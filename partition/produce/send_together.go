package produce

import (
	"context"
	"errors"
	"fmt"
)

// SendTogether queues records for the same partition in a single batch, so that either all of them
// are written, at consecutive offsets, or none is. Unless it returns an error, it notifies done
// once, as [Producer.Send] does, with the metadata of the first record. Timestamps in recs that are
// [Now] are replaced with the current time.
func (p *Producer) SendTogether(ctx context.Context, recs []Record, done Receiver) error {
	for i := range recs {
		recs[i].Timestamp = p.clock.timestamp(recs[i].Timestamp)
	}
	q, err := p.queueForAllRecords(ctx, recs)
	if err != nil {
		p.countFailuresWithoutPartition(recs...)
		return err
	}
	total, err := p.validateAndReserveAll(ctx, q, recs)
	if err != nil {
		return q.countRejectedRecords(len(recs), err)
	}
	var res enqueueResult
	if err := q.addAllToOneBatch(ctx, recs, total, done, &res); err != nil {
		p.memoryBudget.release(&q.account, total)
		return q.countRejectedRecords(len(recs), err)
	}
	q.startSends(&res)
	return nil
}

// validateAndReserveAll validates records that must share a batch, and reserves buffer space for
// them. It returns their total size.
func (p *Producer) validateAndReserveAll(ctx context.Context, q *partitionQueue, recs []Record) (int, error) {
	total, err := p.validateAll(ctx, q, recs)
	if err != nil {
		return 0, err
	}
	return total, p.memoryBudget.reserve(ctx, p.ctx.Done(), &q.account, total)
}

// validateAll validates records that must share a batch, and returns their total size. It fails if
// ctx has ended.
func (p *Producer) validateAll(ctx context.Context, q *partitionQueue, recs []Record) (int, error) {
	total := 0
	for i := range recs {
		total += recordSize(&recs[i])
	}
	for i := range recs {
		if err := p.validateRecord(q, &recs[i], total); err != nil {
			return 0, err
		}
	}
	return total, ctx.Err()
}

// addAllToOneBatch appends validated records to one batch.
func (q *partitionQueue) addAllToOneBatch(ctx context.Context, recs []Record, total int, done Receiver, res *enqueueResult) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.appendAllLocked(ctx, recs, total, done, res); err != nil {
		return err
	}
	q.sealIfFullAndPlanSends(res)
	return nil
}

// appendAllLocked appends records to the current batch, as one entry. The caller holds mu.
func (q *partitionQueue) appendAllLocked(ctx context.Context, recs []Record, total int, done Receiver, res *enqueueResult) error {
	if err := q.ensureBatchHasSpace(total, res); err != nil {
		return err
	}
	for i := range recs {
		q.currentBatch.append(&recs[i])
	}
	q.currentBatch.addEntry(callbackEntry{done, recs[0].Timestamp, q.currentBatch.contextIndex(ctx), int32(len(recs))}, total)
	return nil
}

// queueForAllRecords returns the queue for all records, or an error if they belong to different
// partitions. Records that the partitioner leaves unassigned follow the others.
func (p *Producer) queueForAllRecords(ctx context.Context, recs []Record) (*partitionQueue, error) {
	if len(recs) == 0 {
		return nil, errors.New("no records")
	}
	for i := range recs {
		if recs[i].Topic != recs[0].Topic {
			return nil, fmt.Errorf("records for the topics %.300s and %.300s cannot be sent together", recs[0].Topic, recs[i].Topic)
		}
	}
	t, err := p.topicForRecord(ctx, &recs[0], waitFullDeliveryTimeout)
	if err != nil {
		return nil, err
	}
	var q *partitionQueue
	queues := *t.queues.Load() // load once, because partitions may be added concurrently
	first := -1                // index of the record that determined the partition
	for i := range recs {
		to, decided, err := p.pickQueue(t, queues, &recs[i])
		if err != nil {
			return nil, err
		}
		switch {
		case decided && first >= 0 && to != q:
			return nil, &Error{Topic: to.topic.name, Partition: to.id.Partition, Err: fmt.Errorf(
				"record %d goes to this partition, and record %d to partition %d: give them the same key to send them together", i, first, q.id.Partition)}
		case decided && first < 0:
			q, first = to, i
		case i == 0:
			q = to
		}
	}
	return q, nil
}
