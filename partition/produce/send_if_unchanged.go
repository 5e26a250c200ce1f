package produce

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/window"
)

// Each call of SendIfUnchanged delivers its own batch, beside the partition's sender. It takes no place in the queue
// and no part of the buffer, so a call that waits for its key delays nobody. Package keyhistory has the rules.

// maxIdleKeyContexts limits the contexts that a partition keeps for later calls.
const maxIdleKeyContexts = 128

var errKeyUndecided = errors.New("an open transaction has written the key")

// A keyConflictError reports that a key has a later record than the caller has seen.
type keyConflictError struct{ last, later log.Offset }

func (e *keyConflictError) Error() string {
	return fmt.Sprintf("the key has a record at offset %d, after %d: read its history, and decide again", e.later, e.last)
}

// Is matches [ErrConflict].
func (e *keyConflictError) Is(target error) bool { return target == ErrConflict }

// SendIfUnchanged is like [Producer.SendIf] for a topic with KeyHistory. The records have one topic and key, and the
// condition is that the key's latest record is at last, or that it has none and last is below the partition's start.
func (p *Producer) SendIfUnchanged(ctx context.Context, last log.Offset, recs []Record) (RecordMetadata, error) {
	q, err := p.queueForKey(ctx, recs)
	if err != nil {
		return RecordMetadata{}, p.FailSendIfUnchanged(last, recs, err)
	}
	return p.sendOrResume(&q.unresolvedKeySends, maxUnresolvedKeySends, endAfter(last), recs, func(send *conditionalSend, resumed bool) (RecordMetadata, *Error) {
		return q.deliverKeyBatch(ctx, send, resumed, recs)
	})
}

// FailSendIfUnchanged counts a call of SendIfUnchanged that has failed with err before its first
// attempt, and returns its error. That matches [ErrOutcomeUnknown] if the call repeats one whose error did.
func (p *Producer) FailSendIfUnchanged(last log.Offset, recs []Record, err error) error {
	if len(recs) == 0 {
		return &Error{Err: err}
	}
	p.countFailuresWithoutPartition(recs...)
	unknown := p.repeatsUnresolvedSend(err, recs[0].Topic, endAfter(last), recs, func(t *topic) *unresolvedSends {
		return &t.queueOfKey(recs[0].Key).unresolvedKeySends
	})
	return &Error{Topic: recs[0].Topic, Unknown: unknown, Err: err}
}

// endAfter returns the offset after a key's last record.
func endAfter(last log.Offset) log.Offset { return min(max(last, -1), math.MaxInt64-1) + 1 }

// queueForKey validates the arguments of SendIfUnchanged, and returns the queue of the key's partition.
func (p *Producer) queueForKey(ctx context.Context, recs []Record) (*partitionQueue, error) {
	if err := p.checkConditionalSend(recs); err != nil {
		return nil, err
	}
	for i := range recs {
		if recs[i].Key == nil {
			return nil, keyhistory.ErrMissingKey
		}
		if recs[i].Topic != recs[0].Topic || !bytes.Equal(recs[i].Key, recs[0].Key) {
			return nil, fmt.Errorf("record %d has another topic or key than the first, but the condition covers only one key", i)
		}
	}
	t := p.currentTopic(recs[0].Topic)
	if t == nil || !t.hasKeyHistory.Load() {
		q, err := p.resolveQueue(ctx, recs[0].Topic, "", 0)
		if err != nil {
			return nil, err
		}
		t = q.topic
	}
	if !t.hasKeyHistory.Load() {
		return nil, keyhistory.ErrNoHistory
	}
	return t.queueOfKey(recs[0].Key), nil
}

// queueOfKey returns the queue to which the topic's hash assigns a key.
func (t *topic) queueOfKey(key []byte) *partitionQueue {
	queues := *t.queues.Load()
	home, _ := t.keyHash.Partition(key, len(queues))
	return queues[home]
}

// deliverKeyBatch is [partitionQueue.sendConditionalBatch] for a condition on the key.
func (q *partitionQueue) deliverKeyBatch(ctx context.Context, send *conditionalSend, inDoubt bool, recs []Record) (RecordMetadata, *Error) {
	p := q.producer
	size, err := p.validateAll(ctx, q, recs)
	var contexts *attemptContextCache
	if err == nil {
		contexts, err = q.beginKeyCall(send, len(recs))
	}
	if err != nil {
		q.topic.counts.failed.Add(int64(len(recs)))
		return RecordMetadata{}, &Error{Topic: q.topic.name, Partition: q.id.Partition, Unknown: inDoubt, Err: err}
	}
	defer q.endKeyCall(contexts)

	b := p.newBatch(0, batchSizeHint{})
	b.condition = &condition{expectedEnd: send.expectedEnd, batchID: send.batchID, inDoubt: inDoubt, perKey: true, contexts: contexts}
	for i := range recs {
		b.append(&recs[i])
	}
	var result sendResult
	receiver := ReceiverFunc(func(meta RecordMetadata, err error) { result = sendResult{meta, err} })
	b.addEntry(callbackEntry{receiver, recs[0].Timestamp, b.contextIndex(ctx), int32(len(recs))}, size)

	out := q.sendWithRetries(b)
	q.countResults(p.clock.now(), b, out)
	if out.err == nil {
		p.memoryBudget.markAvailable(&q.account)
	}
	b.notifyReceivers(new(notifyCursor), q.topic.name, q.id, out)
	p.recycleBatch(b, b.retry.transportMayHoldBytes)
	failure, _ := errors.AsType[*Error](result.err)
	return result.meta, failure
}

// beginKeyCall counts a call with n records, and sets send.batchID if that is zero (rule E5). It returns the
// contexts for the call's attempts.
func (q *partitionQueue) beginKeyCall(send *conditionalSend, n int) (*attemptContextCache, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.producer.closed.Load() {
		return nil, ErrClosed
	}
	if q.topicDeleted {
		return nil, partition.TopicDeleted
	}
	if send.batchID.ID == 0 {
		if next := q.nextKeyCallID; next.ID == 0 || next.After(n).First < next.First { // the sequence would repeat
			q.nextKeyCallID = window.BatchID{ID: q.producer.cfg.producerIDSource()()}
		}
		send.batchID = q.nextKeyCallID
		q.nextKeyCallID = q.nextKeyCallID.After(n)
	}
	q.keyCalls++
	q.producer.keyCalls.Add(1)
	if last := len(q.idleKeyContexts) - 1; last >= 0 {
		contexts := q.idleKeyContexts[last]
		q.idleKeyContexts = q.idleKeyContexts[:last]
		return contexts, nil
	}
	return &attemptContextCache{parent: q.producer.ctx}, nil
}

func (q *partitionQueue) endKeyCall(contexts *attemptContextCache) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.idleKeyContexts) < maxIdleKeyContexts {
		q.idleKeyContexts = append(q.idleKeyContexts, contexts)
	} else {
		contexts.close()
	}
	q.keyCalls--
	q.producer.keyCalls.Done()
}

// classifyKeyOutcome is the part of [condition.classify] for a response that has stored nothing.
func (c *condition) classifyKeyOutcome(resp partition.ProduceIfResponse) (window.Verdict, error) {
	last := c.expectedEnd - 1
	switch resp.Outcome {
	case partition.AppendUndecided:
		return window.Retry, errKeyUndecided
	case partition.AppendLost:
		c.inDoubt = false
		return window.Refused, &keyConflictError{last: last, later: resp.End - 1}
	default:
		return window.Refused, fmt.Errorf("%w: the key has no record at offset %d: read its history from the start", partition.OutOfRange, last)
	}
}
