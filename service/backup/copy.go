package backup

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// errCopyAnew means that the archived records of a partition cannot be continued.
var errCopyAnew = errors.New("the partition must be copied anew")

// A partitionCopy brings one partition of a draft up to a cut.
type partitionCopy struct {
	*draft
	topic *archive.Topic
	id    partition.ID
	part  *archive.Partition
	log   logEnd
}

// checkBranch drops the archived records unless the log continues them (B7), and applies the log
// start offset (B6).
func (c *partitionCopy) checkBranch(ctx context.Context) error {
	p := c.part
	epoch, checked := c.checkedEpochs[c.id]
	switch {
	case c.log.high < p.End:
		c.startOver("it ends earlier")
	case c.log.end < p.End:
		return errors.New("its stable offset is below the archived end")
	case c.upkeep.outdated[c.id] && !c.fresh[c.id], p.Tail == archive.Tail{} && c.log.start < p.Start:
		c.reset(c.log.start)
	case p.Tail.Next > c.log.start && (c.log.end > p.End || !checked || epoch != c.log.epoch):
		f, err := fetch(ctx, c.router, c.id, c.log, max(p.Tail.First, c.log.start), 1, committedBatches)
		switch {
		case err != nil:
			return err
		case f.batches == nil:
			c.log.start = f.Start
			return c.checkBranch(ctx)
		case p.Tail.Matches(withoutTransaction(f.batches[0])):
		default:
			c.dropDifferingRecords()
		}
	}
	// A log that has lost only markers and aborted records still has the tail, but reuses their offsets.
	if !checked || epoch != c.log.epoch {
		if n, err := countRecords(ctx, c.router, c.id, c.log, max(p.Tail.Next, p.Start, c.log.start), p.End); err != nil {
			return err
		} else if n > 0 {
			c.dropDifferingRecords()
		}
	}
	c.checked[c.id] = c.log.epoch
	c.skipTo(c.log.start)
	return nil
}

func (c *partitionCopy) dropDifferingRecords() {
	if c.isCompacted() { // compaction is the likely cause
		c.reset(c.log.start)
	} else {
		c.startOver("it has other records")
	}
}

func (c *partitionCopy) startOver(reason string) {
	c.cfg.Logger.Warn("log differs from its backup; copying it anew",
		"archive", c.store.String(), "topic", c.topic.Config.Name, "partition", c.id.Partition, "reason", reason, "archived_end", c.part.End, "last_point", c.head.number,
		"remedy", "if you need the records that the cluster has lost, read them from last_point before it expires")
	c.reset(c.log.start)
}

func (c *partitionCopy) reset(start log.Offset) {
	c.diverged = c.diverged || len(c.part.Extents) > 0
	c.part.Reset(start)
	c.fresh[c.id] = true
}

// skipTo applies a log start offset.
func (c *partitionCopy) skipTo(start log.Offset) {
	if start > c.part.End && !c.fresh[c.id] {
		c.recordMissed(c.id, archive.Range{First: c.part.End, Next: start})
	}
	c.part.DeleteBefore(start)
}

func (c *partitionCopy) isCompacted() bool {
	now, _ := c.router.View.TopicByID(c.id.Topic) // compaction may have been turned on since the cut
	return c.topic.EverCompacted() || now.EverCompacted()
}

// copyNewRecords copies the log from the archived end to the stable offset of the cut.
func (c *partitionCopy) copyNewRecords(ctx context.Context) error {
	p, restarts, restartedAt := c.part, 0, time.Time{}
	for p.End < c.log.end {
		r := rangeReader{partitionCopy: c, from: p.End, to: c.log.end, removed: p.Removed, hasEarlierRecords: len(p.Extents) > 0}
		r.mayMissTombstones = !c.fresh[c.id] && c.tombstonesMayHaveExpired(c.topic.Config)
		// A copy that is slower than the removals would restart for ever. It then relies, as a consumer
		// does, on a tombstone outliving the values that it deletes.
		r.ignoreRemovals = restarts > 1 && time.Since(restartedAt) < tombstoneRetention(c.topic.Config)/2
		e, err := r.readExtent(ctx)
		if errors.Is(err, errCopyAnew) {
			c.reset(max(p.Start, c.log.start))
			restarts, restartedAt = restarts+1, time.Now()
			continue
		} else if err != nil {
			return err
		}
		if e.Size > 0 {
			p.Extents, p.Tail = append(p.Extents, e), r.tail
		}
		p.End, p.Removed = r.from, r.removed
		c.skipTo(r.start)
		if err := c.saveProgress(ctx); err != nil {
			return err
		}
	}
	return nil
}

// rewriteAll copies the damaged extents again and, within the budget, the wasteful and the small ones.
func (c *partitionCopy) rewriteAll(ctx context.Context) error {
	for _, optional := range []bool{false, true} {
		objects := c.upkeep.damaged
		if optional {
			objects = c.upkeep.wasteful
		} else if len(objects) == 0 {
			continue
		}
		for _, rw := range c.part.Rewrites(func(e archive.Extent) bool { return objects[e.Object] }, optional) {
			if optional && c.rewriteBudget <= 0 {
				break
			}
			c.rewriteBudget -= rw.Bytes
			if err := c.rewrite(ctx, rw.Range); errors.Is(err, errCopyAnew) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// rewrite replaces archived extents by a new copy of their range.
func (c *partitionCopy) rewrite(ctx context.Context, rg archive.Range) error {
	p := c.part
	r := rangeReader{partitionCopy: c, from: max(rg.First, p.Start), to: rg.Next, mayMissTombstones: true}
	r.hasEarlierRecords = len(p.ExtentsFrom(rg.First)) < len(p.Extents)
	var extents []archive.Extent
	for r.from < r.to {
		e, err := r.readExtent(ctx)
		if errors.Is(err, errCopyAnew) {
			c.reset(max(p.Start, c.log.start))
		}
		if err != nil {
			return err
		}
		if e.Size > 0 {
			extents, r.hasEarlierRecords = append(extents, e), true
		}
		r.from = max(r.from, r.start)
	}
	p.Replace(rg, extents)
	c.skipTo(r.start)
	return c.saveProgress(ctx)
}

// A rangeReader copies a range of a log to the uploader.
type rangeReader struct {
	*partitionCopy
	from, to log.Offset     // from advances
	filter   *unstableRange // nil below the stable offset

	hasEarlierRecords bool       // the archive has records below from
	removed           log.Offset // see [archive.Bounds.Removed]
	mayMissTombstones bool       // the assumption for a leader that does not report Removed
	ignoreRemovals    bool       // suspends rule B5

	start log.Offset   // set if the log has turned out to start after from
	tail  archive.Tail // of the last extent
}

// readExtent copies the next extent, whose Size is 0 if there are no records.
func (r *rangeReader) readExtent(ctx context.Context) (e archive.Extent, err error) {
	u := r.uploader
	e = archive.Extent{Object: u.object, At: int32(len(u.buf))}
	for r.from < r.to && r.start <= r.from && e.Size < extentBytes && !u.objectIsFull() && err == nil {
		err = r.fetchInto(ctx, &e)
	}
	if err == nil {
		err = r.meter.add(int64(e.Size))
	}
	if err != nil {
		u.buf = u.buf[:e.At]
		return e, err
	}
	e.Checksum = archive.Checksum(u.buf[e.At:])
	if u.objectIsFull() {
		u.closeObject()
		if time.Now().Before(r.paceUntil) {
			sleep.For(ctx, objectPause)
		}
	}
	return e, nil
}

func (r *rangeReader) fetchInto(ctx context.Context, e *archive.Extent) error {
	f, err := fetch(ctx, r.router, r.id, r.log, r.from, fetchBytes, isolation(r.filter != nil))
	if err != nil {
		return err
	}
	if f.batches == nil {
		r.start = f.Start
		return nil
	}
	from, hasEarlierRecords, holes := r.from, r.hasEarlierRecords || e.Size > 0, false
	for _, b := range f.batches {
		holes = holes || b.First() > r.from || lacksRecords(b)
		if b.First() < r.to && b.Count() > 0 && (r.filter == nil || r.filter.shows(b)) {
			if b.First() < r.from && r.from > r.part.Start {
				return errCopyAnew // the batch overlaps archived ones
			}
			if e.Size == 0 {
				e.First = max(b.First(), r.from)
			}
			r.diverged = r.diverged || b.Transactional() && b.Next() > r.part.End
			b = withoutTransaction(b)
			r.uploader.add(b)
			e.Next, e.Size, e.Records, r.tail = b.Next(), e.Size+int32(len(b)), e.Records+int32(b.Count()), archive.TailOf(b)
		}
		if r.from = min(b.Next(), r.to); r.from == r.to {
			break
		}
	}
	if !r.isCompacted() || r.filter != nil {
		return nil
	}
	// Compaction clears the transactional bit, but the marker leaves a hole. A writer without a complete
	// point does not know whether there are transactions.
	r.diverged = r.diverged || holes && (r.transactional || r.upToDate.IsZero()) && r.from > r.part.End
	overtaken := holes && f.Stable() > r.log.end
	if overtaken && r.transactional && !r.compactedPastCut { // the holes may only be markers and aborted records
		overtaken = false
		if err := scanBatches(ctx, r.router, r.id, r.log, from, r.from, rawBatches, func(b log.Batch) { overtaken = overtaken || lacksRecords(b) }); err != nil {
			return err
		}
	}
	if overtaken {
		r.compactedPastCut = true // B4
		r.overtakenUntil[r.id] = f.Stable()
	}
	missed := holes && r.mayMissTombstones
	if f.RemovedKnown {
		missed, r.removed = from < f.Removed && r.removed < f.Removed, f.Removed
	}
	if missed && hasEarlierRecords && !r.ignoreRemovals {
		return errCopyAnew // B5
	}
	return nil
}

// lacksRecords reports whether some offset of b has no record.
func lacksRecords(b log.Batch) bool { return b.Count() < int(b.Next()-b.First()) }
