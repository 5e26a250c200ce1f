package produce

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

var errConditionalUnsupported = fmt.Errorf("%w: conditional append needs a Samsa broker of this release or a later one", partition.Unsupported)

// A condition is the retry state of a conditional batch. Such a batch stays outside the window: it
// needs no sequence number, because it can be stored at only one offset, and it is never in flight
// together with another batch, whose sequence numbers would depend on the outcome. A batch with a
// condition on its key stays outside the queue too; see send_if_unchanged.go.
type condition struct {
	expectedEnd log.Offset
	batchID     window.BatchID
	inDoubt     bool // an attempt may have stored the batch, or may still do so

	perKey   bool
	contexts *attemptContextCache // used instead of the queue's if perKey is set
}

// classify updates c with the result of an attempt. Unless the batch is stored, it also returns the
// reason. end identifies the partition.
func (c *condition) classify(end PartitionEnd, resp partition.ProduceIfResponse, err error) (window.Verdict, error) {
	if injected, ok := errors.AsType[injectedError](err); ok {
		c.inDoubt = c.inDoubt || injected.outcomeUnknown
		return window.Refused, err
	}
	switch {
	case errors.Is(err, ErrNotSent):
		return window.Retry, err
	case err != nil && resp.Code == partition.Denied:
		return window.Refused, err
	case err != nil:
		c.inDoubt = true
		return window.Retry, err
	case resp.Code.Retriable() || resp.Code.OutcomeUnknown():
		c.inDoubt = c.inDoubt || resp.Code.OutcomeUnknown()
		return window.Retry, resp.Code
	case resp.Code == partition.Unsupported:
		return window.Refused, errConditionalUnsupported
	case resp.Code != partition.OK:
		return window.Refused, resp.Code
	case resp.Outcome == partition.AppendStored:
		return window.Written, nil
	case c.perKey:
		return c.classifyKeyOutcome(resp)
	case resp.Outcome == partition.AppendUnverifiable && c.inDoubt:
		return window.Refused, fmt.Errorf("%w: the record at %d was deleted before a retry could identify it", partition.OutOfRange, c.expectedEnd)
	case resp.Outcome == partition.AppendAhead && c.inDoubt:
		return window.Refused, fmt.Errorf("%w: the expected end is %d, but the partition ends at %d", partition.OutOfRange, c.expectedEnd, resp.End)
	}
	c.inDoubt, end.Offset = false, resp.End
	return window.Refused, &ConflictError{Expected: c.expectedEnd, End: end}
}

// sendIfAndClassify is [partitionQueue.sendAndClassify] for a conditional batch.
func (q *partitionQueue) sendIfAndClassify(ctx context.Context, b *batch, req partition.ProduceRequest, data log.Batch) (partition.ProduceResponse, window.Verdict, error) {
	req.PerKey = b.condition.perKey
	resp, err := q.produceIf(ctx, partition.ProduceIfRequest{ExpectedEnd: b.condition.expectedEnd, ProduceRequest: req}, data)
	b.retry.recordAttempt(resp.ProduceResponse, err)
	verdict, reason := b.condition.classify(PartitionEnd{Topic: q.topic.name, TopicID: q.id.Topic.String(), Partition: q.id.Partition}, resp, err)
	if reason == errKeyUndecided && q.producer.closed.Load() { // Close must not wait for that transaction
		verdict, reason = window.Refused, fmt.Errorf("%w while %w", ErrClosed, reason)
	}
	if verdict == window.Refused || reason == errKeyUndecided {
		b.retry.lastErr = reason
	}
	return resp.ProduceResponse, verdict, err
}
