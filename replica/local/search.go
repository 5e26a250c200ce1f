package local

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"

	"github.com/samsalog/samsa/log"
)

// This file has the searches for visible records: those below the stable offset that are neither
// markers nor aborted. They may be called from any goroutine. The caller must check afterwards
// that the replica still has its role.

const (
	// Reads of a search grow from minSearchRead to maxSearchRead bytes, because the first batch
	// usually ends it.
	minSearchRead = 4 << 10
	maxSearchRead = 1 << 20

	// maxNextVisibleReads bounds the work of [Replica.NextVisible] to about 10 MiB.
	maxNextVisibleReads = 16

	// maxVisibleReadAttempts is how often a batch is read before errBatchChanged is returned.
	maxVisibleReadAttempts = 3
)

// errBatchChanged means that a batch was compacted, deleted or truncated between the read and the
// lookup of its verdict. The requester must retry.
var errBatchChanged = errors.New("the batch has changed while it was read")

// readVisible is like [log.Log.Read], but replaces markers and aborted batches by batches without
// records. upTo must not exceed the stable offset. stored is the number of bytes that were read.
func (c *Replica) readVisible(from, upTo log.Offset, limit int) (batches []byte, stored int, err error) {
	for range maxVisibleReadAttempts {
		raw, err := c.Log.Read(from, upTo, limit)
		if err != nil {
			return nil, 0, err
		}
		if batches = c.Log.HideAbortedAndMarkers(raw); len(batches) > 0 || len(raw) == 0 {
			return batches, len(raw), nil
		}
	}
	return nil, 0, errBatchChanged
}

// visibleBatches yields the batches of [Replica.readVisible] from one offset up to another, for at
// most maxReads reads. It skips the records that are deleted meanwhile.
func (c *Replica) visibleBatches(ctx context.Context, from, upTo log.Offset, maxReads int) iter.Seq2[log.Batch, error] {
	return func(yield func(log.Batch, error) bool) {
		for at, size, reads := from, minSearchRead, 0; at < upTo && reads < maxReads; size, reads = min(2*size, maxSearchRead), reads+1 {
			data, _, err := c.readVisible(at, upTo, size)
			if start := c.Log.Start(); err != nil && at < start {
				at = start
				continue
			}
			if err == nil && len(data) == 0 {
				return
			}
			for err == nil && len(data) > 0 {
				var b log.Batch
				if b, data, err = log.SplitBatch(data); err == nil {
					if at = b.Next(); !yield(b, nil) {
						return
					}
				}
			}
			if err = cmp.Or(err, ctx.Err()); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// NextVisible returns the first offset at or after from that has a visible record, or stable if
// there is none. If the search takes too long, it returns the offset that it has reached.
func (c *Replica) NextVisible(ctx context.Context, from, stable log.Offset) (log.Offset, error) {
	from = max(from, c.Log.FirstUndeletedOffset())
	for b, err := range c.visibleBatches(ctx, from, stable, maxNextVisibleReads) {
		if err != nil {
			return 0, err
		}
		if log.Offset(b.Count()) == b.Next()-b.First() { // every offset has a record
			return max(from, b.First()), nil
		}
		if off, found, err := findRecord(b, from, math.MinInt64); found || err != nil {
			return off, err
		}
		from = b.Next()
	}
	return from, nil
}

// FindVisibleAt is like [log.Log.OffsetAt] for the visible records below stable.
func (c *Replica) FindVisibleAt(ctx context.Context, t int64, stable log.Offset) (log.Offset, bool, error) {
	first, found, err := c.Log.OffsetAt(t, stable)
	if !found || err != nil {
		return 0, false, err
	}
	for b, err := range c.visibleBatches(ctx, first, stable, math.MaxInt) {
		switch {
		case err != nil:
			return 0, false, err
		case b.Count() > 0 && b.First() <= first:
			return first, true, nil
		}
		if off, found, err := findRecord(b, first, t); found || err != nil {
			return off, found, err
		}
	}
	return 0, false, nil
}

// FindVisibleMax is like [log.Log.OffsetOfMaxTimestamp] for the visible records below stable.
//
// The log's index includes hidden records, and the latest is usually a marker. So the search reads
// backwards from the stable offset, in growing steps, until the latest record of the remaining log
// is a visible one.
func (c *Replica) FindVisibleMax(ctx context.Context, stable log.Offset) (log.Offset, bool, error) {
	latest := int64(math.MinInt64) // of the visible records from upTo on
	for upTo, step := stable, log.Offset(1); ; step *= 2 {
		off, found, err := c.Log.OffsetOfMaxTimestamp(upTo)
		if err != nil {
			return 0, false, err
		}
		if !found {
			break
		}
		next, err := c.NextVisible(ctx, off, upTo)
		if err != nil || next == off && upTo == stable {
			return off, err == nil, err
		}
		from := max(off+1-step, 0)
		if next == off {
			from = off
		}
		t, first, err := c.latestVisibleTimestamp(ctx, from, upTo)
		if err != nil {
			return 0, false, err
		}
		if latest, upTo = max(latest, t), first; next == off {
			break
		}
	}
	return c.FindVisibleAt(ctx, latest, stable)
}

// latestVisibleTimestamp returns the greatest timestamp of the visible, undeleted records in the
// batches from one offset up to another, and the offset at which those batches begin.
func (c *Replica) latestVisibleTimestamp(ctx context.Context, from, upTo log.Offset) (latest int64, first log.Offset, err error) {
	latest, first = math.MinInt64, from
	undeleted := c.Log.FirstUndeletedOffset()
	for b, err := range c.visibleBatches(ctx, max(from, undeleted), upTo, math.MaxInt) {
		if err != nil {
			return 0, 0, err
		}
		if first = min(first, b.First()); b.Count() > 0 && b.First() >= undeleted {
			latest = max(latest, b.MaxTimestamp())
			continue
		}
		for r, err := range b.Records() {
			if err != nil {
				return 0, 0, err
			}
			if r.Offset >= undeleted {
				latest = max(latest, r.Timestamp)
			}
		}
	}
	return latest, first, nil
}

// findRecord returns the first record of b whose offset is at least from and whose timestamp is at
// least t.
func findRecord(b log.Batch, from log.Offset, t int64) (log.Offset, bool, error) {
	if b.Count() == 0 || b.MaxTimestamp() < t {
		return 0, false, nil
	}
	for r, err := range b.Records() {
		if err != nil || r.Offset >= from && r.Timestamp >= t {
			return r.Offset, err == nil, err
		}
	}
	return 0, false, nil
}
