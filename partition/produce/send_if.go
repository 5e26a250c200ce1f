package produce

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A PartitionEnd is the offset that the next record of a partition gets.
type PartitionEnd struct {
	Topic     string
	TopicID   string // 32 hexadecimal digits; empty matches any topic of that name
	Partition partition.PartitionID
	Offset    log.Offset
}

// ErrConflict matches every [*ConflictError].
var ErrConflict = errors.New("partition does not end at the expected offset")

// A ConflictError reports that the records of a conditional send are not in the log, and never
// will be, because the partition has a different end.
type ConflictError struct {
	Expected log.Offset
	End      PartitionEnd
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("%v %d, but at %d", ErrConflict, e.Expected, e.End.Offset)
}

// Is matches [ErrConflict].
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// SendIf sends records in a batch of their own, which the leader appends only if the partition ends
// at end. It waits for the result, and returns the metadata of the first record. Timestamps in recs
// that are [Now] are replaced.
//
// After an error that matches [ErrOutcomeUnknown], a call with the same end and records continues
// the earlier one: it succeeds if that has stored the records.
func (p *Producer) SendIf(ctx context.Context, end PartitionEnd, recs []Record) (RecordMetadata, error) {
	q, err := p.queueForEnd(ctx, end, recs)
	if err != nil {
		p.countFailuresWithoutPartition(recs...)
		unknown := p.repeatsUnresolvedSend(err, end.Topic, end.Offset, recs, func(t *topic) *unresolvedSends {
			queues := *t.queues.Load()
			if end.Partition < 0 || int(end.Partition) >= len(queues) {
				return nil
			}
			return &queues[end.Partition].unresolvedSends
		})
		return RecordMetadata{}, &Error{Topic: end.Topic, Partition: end.Partition, Unknown: unknown, Err: err}
	}
	return p.sendOrResume(&q.unresolvedSends, maxUnresolvedSends, end.Offset, recs, func(send *conditionalSend, resumed bool) (RecordMetadata, *Error) {
		return q.sendConditionalBatch(ctx, send, resumed, recs)
	})
}

// sendOrResume calls deliver for a conditional send, which continues an unresolved one with the same
// arguments if there is one. unresolved keeps at most limit sends.
func (p *Producer) sendOrResume(unresolved *unresolvedSends, limit int, end log.Offset, recs []Record, deliver func(send *conditionalSend, resumed bool) (RecordMetadata, *Error)) (RecordMetadata, error) {
	send, resumed := unresolved.take(end, recs)
	if !resumed {
		send = conditionalSend{expectedEnd: end, timestamp: p.clock.timestamp(Now)}
	}
	for i := range recs {
		if recs[i].Timestamp == Now {
			recs[i].Timestamp = send.timestamp
		}
	}
	meta, failure := deliver(&send, resumed)
	if failure == nil {
		return meta, nil
	}
	if errors.Is(failure, partition.TimestampTooOld) {
		send.timestamp = p.clock.timestamp(Now) // or every repetition would be rejected
	}
	// StaleProducer means that the log ends at the expected offset, and will never accept this ID.
	if failure.Unknown && !errors.Is(failure, partition.StaleProducer) {
		unresolved.add(send, recs, limit)
	}
	return RecordMetadata{}, failure
}

// queueForEnd validates the arguments of SendIf, and returns the queue of the partition.
func (p *Producer) queueForEnd(ctx context.Context, end PartitionEnd, recs []Record) (*partitionQueue, error) {
	if err := p.checkConditionalSend(recs); err != nil {
		return nil, err
	}
	switch {
	case end.Topic == "":
		return nil, fmt.Errorf("%w: the expected end names no topic; get it from Partition.Bounds", partition.InvalidTopic)
	case end.Offset < 0:
		return nil, fmt.Errorf("%w: the expected end is %d; get it from Partition.Bounds", partition.OutOfRange, end.Offset)
	}
	for i := range recs {
		if recs[i].Topic != end.Topic {
			return nil, fmt.Errorf("record %d is for the topic %.300q: leave its Topic empty", i, recs[i].Topic)
		}
	}
	return p.resolveQueue(ctx, end.Topic, end.TopicID, end.Partition)
}

// checkConditionalSend has the checks that both kinds of conditional sends begin with.
func (p *Producer) checkConditionalSend(recs []Record) error {
	switch {
	case p.closed.Load():
		return ErrClosed
	case p.cfg.producerIDSource() == nil:
		return errors.New("a conditional send needs a producer with AcksAll, and no AllowDuplicates")
	case len(recs) == 0:
		return errors.New("no records")
	}
	return nil
}

// resolveQueue returns the queue for the result of [Cluster.ResolveWritable].
func (p *Producer) resolveQueue(ctx context.Context, topic, topicID string, n partition.PartitionID) (*partitionQueue, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.cfg.DeliveryTimeout, ErrTimeout)
	defer cancel()
	id, err := p.cluster.ResolveWritable(ctx, topic, topicID, n)
	if err != nil {
		return nil, err
	}
	return p.queueByID(topic, id)
}

// queueByID returns the queue of a partition that the cached metadata is known to have had.
func (p *Producer) queueByID(name string, id partition.ID) (*partitionQueue, error) {
	topics := p.currentTopics()
	t := p.currentTopic(name)
	if t == nil || t.id != id.Topic || int(id.Partition) >= len(*t.queues.Load()) {
		found, err := p.cluster.CachedTopic(name)
		if err != nil {
			return nil, err
		}
		if found.ID != id.Topic || int(id.Partition) >= found.Partitions {
			return nil, partition.TopicDeleted
		}
		if t, err = p.cacheTopic(name, found, topics.stale); err != nil {
			return nil, err
		}
	}
	return (*t.queues.Load())[id.Partition], nil
}

// sendConditionalBatch queues the records, and waits for their result or the end of ctx. inDoubt
// says that an earlier call may have stored them. It sets send.batchID if that is zero.
func (q *partitionQueue) sendConditionalBatch(ctx context.Context, send *conditionalSend, inDoubt bool, recs []Record) (RecordMetadata, *Error) {
	failed := func(unknown bool, err error) (RecordMetadata, *Error) {
		return RecordMetadata{}, &Error{Topic: q.topic.name, Partition: q.id.Partition, Unknown: unknown, Err: err}
	}
	p, receiver := q.producer, q.producer.getSyncReceiver()
	var res enqueueResult
	size, err := p.validateAndReserveAll(ctx, q, recs)
	if err == nil {
		if err = q.addConditionalBatch(ctx, send, inDoubt, recs, size, receiver, &res); err != nil {
			p.memoryBudget.release(&q.account, size)
		}
	}
	if err != nil {
		q.topic.counts.failed.Add(int64(len(recs)))
		return failed(inDoubt, err)
	}
	if res.becameSender {
		q.sendForSyncCall(&res)
	}
	var result sendResult
	select {
	case result = <-receiver.result:
	case <-ctx.Done():
		dispatched := q.isDispatched(res.batchNumber)
		select {
		case result = <-receiver.result: // prefer a result that arrived at the same moment
		default:
			return failed(inDoubt || dispatched, ctx.Err())
		}
	}
	p.syncReceiverPool.Put(receiver)
	if e, ok := errors.AsType[*Error](result.err); ok {
		return failed(e.Unknown || inDoubt && !errors.Is(e, ErrConflict), e.Err)
	}
	return result.meta, nil
}

// addConditionalBatch queues validated records as a sealed batch, behind the records sent earlier.
func (q *partitionQueue) addConditionalBatch(ctx context.Context, send *conditionalSend, inDoubt bool, recs []Record, size int, done Receiver, res *enqueueResult) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.currentBatch != nil {
		q.sealCurrentBatch()
	}
	if err := q.appendAllLocked(ctx, recs, size, done, res); err != nil {
		return err
	}
	if send.batchID.ID == 0 {
		q.lastConditionalID = q.lastConditionalID.NextUnsequenced(q.producer.cfg.producerIDSource())
		send.batchID = q.lastConditionalID
	}
	q.currentBatch.condition = &condition{expectedEnd: send.expectedEnd, batchID: send.batchID, inDoubt: inDoubt}
	q.sealCurrentBatch()
	if res.becameSender = q.tryBecomeSender(); res.becameSender {
		res.batchToDeliver = q.dispatchOldestBatch() // a queue without a sender had no other batch
	}
	return nil
}
