package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	maxOutputBytesPerCall = 32 << 20 // also the default buffer of a producer, which must hold each record
	recordOverheadBytes   = 160      // size of a samsa.Record, excluding the data that it points to
)

var (
	errSendOutsideHandler = errors.New("handle: Send needs the context of a handler; use a samsa.Producer outside handlers")
	errSendAfterReturn    = fmt.Errorf("handle: Send: %w: the handler has returned; wait for its goroutines before returning", samsa.ErrClosed)
)

// Send adds records to the output of the running handler. ctx must be the handler's context or derive
// from it. If the handler succeeds, its output is committed in one transaction with the group's
// progress, so readers see it exactly once, whatever crashes. If the handler fails, its output is
// discarded. The handler itself may still run more than once.
//
// Send copies the records and does not wait for them to be stored. A key selects the partition as with
// [samsa.ByKey]. A handler's records without a key go to the available partitions one by one, though up to 16
// handlers that share a transaction may use the same partition. Each partition receives its records in the order
// in which their handlers returned, and those of one handler in the order of its calls.
// Send is safe for concurrent use until the handler returns, and fails with [samsa.ErrClosed] afterwards.
//
// To read the output of earlier records, call [samsa.Table.Sync] with the handler's context. It waits
// until that output is committed, and so do [samsa.Partition.Bounds] and [samsa.Partition.Range]. For a
// total per key, use [RunState].
//
// If Send returns an error, it has added none of the records, and the handler should return that
// error. Send rejects what a [samsa.Producer] would: a missing topic, for which it first waits up to
// 10 s, a missing key in a compacted topic, a bad time, or a record that is too large. It also fails if
// the handler's output exceeds 32 MiB, counting 160 bytes per record besides its data, or if a broker has
// no transactions. If the client lacks a permission, such as [samsa.OpTransact], returning the error pauses
// the handlers, and uses up no attempt.
//
// The output of a [BatchFunc] belongs to the whole batch. If any record of the batch fails, the output
// is discarded, and the other records are passed to the handler again without using up an attempt.
//
// A transaction starts as soon as there is output, and all output that arrives meanwhile shares the
// next one. A handler without output or state needs no transactions. Failures after Send have these
// effects:
//   - A failed transaction is repeated with the same output, without calling the handlers again. After
//     30 s they pause, with a WARN.
//   - If the client may not write to the topic, or loses OpTransact, this member's handlers pause, with
//     an ERROR. They continue within 30 s of getting the permission.
//   - If the topic is deleted, or altered to reject the output, the uncommitted records are handled
//     again, and now get the error from Send.
//   - If the member crashes or loses its partitions, their next owner handles the uncommitted records
//     again. An open transaction holds up the readers of the output until the member is removed, or
//     the broker in its process is fenced. On Kafka, it holds up
//     them and that owner for 10 s, or up to 80 s if transactions have been that slow.
//
// Dead letters stay outside the transaction, except with RunState. A record still has one outcome after
// a crash, provided that the dead-letter topic can be read: it succeeds, or it becomes a dead letter.
// Output is repeated only after an offset reset, after the deletion of the group or its wait topic, or
// if a partition with waiting records passes to a member that may not use that topic.
func Send(ctx context.Context, recs ...samsa.Record) error {
	call, ok := ctx.Value(attemptContextKey{}).(*attemptContext)
	switch {
	case !ok:
		return errSendOutsideHandler
	case call.output.hasEnded():
		return errSendAfterReturn
	case len(recs) == 0:
		return nil
	}
	if refusal, ok := ctx.Value(cluster.OutputRefusalKey{}).(error); ok {
		return refusal
	}
	if l := call.committer.layout; l != nil && slices.ContainsFunc(recs, func(r samsa.Record) bool { return r.Topic == l.State }) {
		return fmt.Errorf("handle: Send: %w: %q holds this handler's state; change the value that the handler receives", samsa.ErrInvalidTopic, l.State)
	}
	chunk, err := call.committer.prepareOutput(ctx, recs)
	if err != nil {
		return fmt.Errorf("handle: Send: %w", call.committer.grants().Explain(err))
	}
	return call.output.add(chunk)
}

// prepareOutput copies records for the outbox. It fails if a transaction could not write them.
func (c *outputCommitter) prepareOutput(ctx context.Context, recs []samsa.Record) (*outputChunk, error) {
	chunk := &outputChunk{records: slices.Clone(recs)}
	err := c.validateOutput(ctx, chunk.records)
	if err == nil {
		err = c.awaitTransactor(ctx)
	}
	if err != nil {
		return nil, err
	}
	for i := range chunk.records {
		window.CopyRecordData(&chunk.records[i])
		chunk.bytes += recordOverheadBytes + recordSize(&chunk.records[i])
	}
	return chunk, nil
}

// validateOutput returns an error if the cluster would reject one of the records for its content. It
// resets their partitions, which are chosen later.
func (c *outputCommitter) validateOutput(ctx context.Context, recs []samsa.Record) error {
	for i := range recs {
		recs[i].Partition = 0
		err := unexported.ValidateRecord(ctx, c.validator, &recs[i])
		if errors.Is(err, partition.WrongPartition) {
			err = c.validateInKeyPartition(ctx, recs[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// validateInKeyPartition validates a record for a topic with KeyHistory, which rejects it in any
// partition but the one that [assignPartitions] will choose.
func (c *outputCommitter) validateInKeyPartition(ctx context.Context, rec samsa.Record) error {
	topic, exists := unexported.Router(c.client).View.Topic(rec.Topic)
	if !exists {
		return fmt.Errorf("topic %q: %w", rec.Topic, samsa.ErrUnknownTopic)
	}
	rec.Partition, _ = topic.Config.KeyHash.Partition(rec.Key, len(topic.Partitions))
	return unexported.ValidateRecord(ctx, c.validator, &rec)
}

// bufferedOutput lets a handler wait for the output of earlier calls.
func (c *outputCommitter) bufferedOutput() cluster.BufferedOutput { return c.outbox }

// An outputChunk holds the records of one call of Send. It is the head of a list with all the output of
// a handler call so far.
type outputChunk struct {
	records  []samsa.Record
	bytes    int // memory of the whole list
	previous *outputChunk
}

// appendTo appends the records of the list in the order in which they were sent.
func (c *outputChunk) appendTo(recs []samsa.Record) []samsa.Record {
	start := len(recs)
	for ; c != nil; c = c.previous {
		for i := range slices.Backward(c.records) {
			recs = append(recs, c.records[i])
		}
	}
	slices.Reverse(recs[start:])
	return recs
}

// A callOutput collects the output of one handler call. It is a single word, because most handlers
// send nothing.
type callOutput struct{ last atomic.Pointer[outputChunk] }

// endOfOutput replaces the output of a handler that has returned.
var endOfOutput = new(outputChunk)

func (o *callOutput) add(c *outputChunk) error {
	for own := c.bytes; ; {
		c.previous, c.bytes = o.last.Load(), own
		if c.previous != nil {
			c.bytes += c.previous.bytes
		}
		switch {
		case c.previous == endOfOutput:
			return errSendAfterReturn
		case c.bytes > maxOutputBytesPerCall:
			return fmt.Errorf("handle: Send: %w: the output of one handler call is limited to %d MiB, counting %d bytes per record besides its data; "+
				"split the work into several jobs that each send a part, or use a samsa.Producer, which may repeat records after a failure",
				samsa.ErrTooLarge, maxOutputBytesPerCall>>20, recordOverheadBytes)
		case o.last.CompareAndSwap(c.previous, c):
			return nil
		}
	}
}

// end rejects further output, and returns the output so far, or nil if there is none.
func (o *callOutput) end() *outputChunk { return o.last.Swap(endOfOutput) }

func (o *callOutput) hasEnded() bool { return o.last.Load() == endOfOutput }
