package sqloffsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// ErrOutOfOrder means that a record was not processed because an earlier record of its partition
// has failed, or because a concurrent call has already processed a later one. Each partition has a
// single stored offset, so processing a record skips all earlier ones.
var ErrOutOfOrder = errors.New("sqloffsets: record is out of order")

// A processingCall represents a DoAll call in progress.
type processingCall struct {
	offsets          map[samsa.StoredPartition][]samsa.Offset // offsets of its records, ascending; immutable
	done             chan struct{}
	skippedRecordErr error // set if a concurrent call skipped one of its records; guarded by Offsets.mu
}

// A failedRecords holds the offsets in one partition for which Do has failed.
//
// A new consumer normally redelivers these records, so a restart alone does not lift the block on
// later records: the old consumer may still be about to submit one. However, retention may have
// deleted the failed records. They are therefore forgotten when a consumer restarts, is rejected
// without having retried the first of them, and restarts again.
type failedRecords struct {
	offsets              []samsa.Offset // ascending
	consumerRestarted    bool           // a consumer has started since offsets[0] was last tried
	rejectedSinceRestart bool           // a call has been rejected since that restart
}

// recordConsumerRestart records that a consumer is starting at the stored offset of p. The caller
// must hold o.mu.
func (o *Offsets) recordConsumerRestart(p samsa.StoredPartition) {
	switch f := o.failedByPartition[p]; {
	case f == nil:
	case f.rejectedSinceRestart:
		delete(o.failedByPartition, p)
	default:
		f.consumerRestarted = true
	}
}

// firstSkippedOffset returns the first of the ascending offsets that u would skip without c
// processing it.
func (c *processingCall) firstSkippedOffset(u offsetUpdate, offsets []samsa.Offset) (samsa.Offset, bool) {
	for _, at := range offsets {
		if at >= u.after {
			break
		}
		if _, own := slices.BinarySearch(c.offsets[u.partition], at); !own && at >= u.before {
			return at, true
		}
	}
	return 0, false
}

// beginCall registers a call and waits for the earlier calls for the same partitions, since those
// may still fail. The caller must call endCall, even after an error.
func (o *Offsets) beginCall(ctx context.Context, recs []samsa.Record) (*processingCall, error) {
	c := &processingCall{offsets: make(map[samsa.StoredPartition][]samsa.Offset), done: make(chan struct{})}
	for _, rec := range recs {
		p := rec.StoredPartition()
		c.offsets[p] = append(c.offsets[p], rec.Offset)
	}
	var earlier []*processingCall
	o.mu.Lock()
	for p, offsets := range c.offsets {
		slices.Sort(offsets)
		if offsets[len(offsets)-1] >= o.nextOffsets[p] { // a call with only processed records need not wait
			earlier = append(earlier, o.activeCalls[p]...)
		}
		o.activeCalls[p] = append(o.activeCalls[p], c)
	}
	o.mu.Unlock()
	for _, other := range earlier {
		select {
		case <-other.done:
		case <-ctx.Done():
			return c, fmt.Errorf("sqloffsets: wait for an earlier record: %w", ctx.Err())
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return c, c.skippedRecordErr
}

// endCall unregisters a call and marks its unprocessed records as failed.
func (o *Offsets) endCall(c *processingCall) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer close(c.done)
	for p, offsets := range c.offsets {
		if o.activeCalls[p] = slices.DeleteFunc(o.activeCalls[p], func(other *processingCall) bool { return other == c }); len(o.activeCalls[p]) == 0 {
			delete(o.activeCalls, p)
		}
		next, known := o.nextOffsets[p]
		f := cmp.Or(o.failedByPartition[p], new(failedRecords))
		stored, _ := slices.BinarySearch(f.offsets, next)
		f.offsets = f.offsets[stored:]
		for _, at := range offsets {
			if i, found := slices.BinarySearch(f.offsets, at); known && !found && at >= next {
				f.offsets = slices.Insert(f.offsets, i, at)
			}
		}
		if len(f.offsets) == 0 {
			delete(o.failedByPartition, p)
			continue
		}
		if slices.Contains(offsets, f.offsets[0]) { // the first failed record was retried, so it still exists
			f.consumerRestarted, f.rejectedSinceRestart = false, false
		}
		o.failedByPartition[p] = f
	}
}

// checkNoFailedRecordSkipped returns an error if one of the updates would skip a failed record.
func (o *Offsets) checkNoFailedRecordSkipped(c *processingCall, updates []offsetUpdate) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, u := range updates {
		f := o.failedByPartition[u.partition]
		if f == nil {
			continue
		}
		if at, ok := c.firstSkippedOffset(u, f.offsets); ok {
			f.rejectedSinceRestart = f.consumerRestarted
			return fmt.Errorf("%w: offset %d of %v has failed, and offset %d would skip it; call Do for it again first, or restart the consumer",
				ErrOutOfOrder, at, u.partition, u.after-1)
		}
	}
	return nil
}

// failCallsWithSkippedRecords fails the waiting calls whose records c has just skipped.
func (o *Offsets) failCallsWithSkippedRecords(c *processingCall, updates []offsetUpdate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, u := range updates {
		for _, other := range o.activeCalls[u.partition] {
			if at, ok := c.firstSkippedOffset(u, other.offsets[u.partition]); ok {
				other.skippedRecordErr = fmt.Errorf("%w: offset %d of %v was skipped by a concurrent call for offset %d; process a partition's records one after another",
					ErrOutOfOrder, at, u.partition, u.after-1)
			}
		}
	}
}
