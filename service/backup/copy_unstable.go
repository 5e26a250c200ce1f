package backup

import (
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

var errUnstableChanged = errors.New("its records after the stable offset were deleted or compacted during the copy")

// An unstableRange is the part of a log between the stable offset and the high watermark of a cut. The
// point needs its ordinary and its committed records (B3), which a read of committed records would withhold.
// So the writer reads the raw batches twice: first for the markers, and then to copy them.
//
// The writer keeps the range for its next point, so that a long transaction does not make it copy the same
// records again and again.
type unstableRange struct {
	archive.Range
	epoch   log.Epoch
	open    map[int64]log.Offset      // the first offset of each producer's transaction without a marker
	aborted map[int64][]archive.Range // by producer, in offset order
	extents []archive.Extent
}

// extend applies the batch that follows the range. It returns the lowest offset whose batch has become
// visible, or the new end of the range.
func (u *unstableRange) extend(b log.Batch) (changedFrom log.Offset) {
	u.Next = b.Next()
	first, isOpen := u.open[b.ProducerID()]
	m, isMarker := b.Marker()
	switch {
	case isMarker && isOpen:
		if delete(u.open, m.ProducerID); m.Commit {
			return first
		}
		u.aborted[m.ProducerID] = append(u.aborted[m.ProducerID], archive.Range{First: first, Next: b.Next()})
	case b.Transactional() && !b.Control() && !isOpen:
		u.open[b.ProducerID()] = b.First()
	}
	return u.Next
}

// shows reports whether the records of b, which lies in the range, belong in the point.
func (u *unstableRange) shows(b log.Batch) bool {
	if b.Control() || !b.Transactional() {
		return !b.Control()
	}
	if first, isOpen := u.open[b.ProducerID()]; isOpen && first <= b.First() {
		return false
	}
	aborted := u.aborted[b.ProducerID()]
	i := sort.Search(len(aborted), func(i int) bool { return aborted[i].Next > b.First() })
	return i == len(aborted) || aborted[i].First > b.First()
}

// detachUnstable removes the extents that the previous cut had after its stable offset. It keeps the
// writer's record of that range only if the archive and the log still agree with it.
func (c *partitionCopy) detachUnstable(context.Context) error {
	extents := c.part.DropUnstable()
	u := c.unstable[c.id]
	if u != nil && (u.epoch != c.log.epoch || u.First != c.log.end || u.Next > c.log.high || !slices.Equal(u.extents, extents) ||
		slices.ContainsFunc(extents, func(e archive.Extent) bool { return c.upkeep.damaged[e.Object] })) {
		delete(c.unstable, c.id)
	}
	return nil
}

// copyUnstable copies the visible records between the stable offset and the high watermark.
func (c *partitionCopy) copyUnstable(ctx context.Context) error {
	u, p := c.unstable[c.id], c.part
	delete(c.unstable, c.id)
	switch {
	case c.log.high == c.log.end:
		return nil
	case p.End != c.log.end:
		return errUnstableChanged
	case u == nil:
		u = &unstableRange{
			First: p.End, Next: p.End, epoch: c.log.epoch,
			open: make(map[int64]log.Offset), aborted: make(map[int64][]archive.Range),
		}
	}
	scanned, from := u.Next, u.Next
	err := scanBatches(ctx, c.router, c.id, c.log, scanned, c.log.high, rawBatches, func(b log.Batch) { from = min(from, u.extend(b)) })
	if err != nil {
		return err
	}
	for n := len(u.extents); n > 0 && u.extents[n-1].Next > from; n-- {
		from, u.extents = min(from, u.extents[n-1].First), u.extents[:n-1]
	}
	stable := len(p.Extents)
	p.Extents = append(p.Extents, u.extents...)
	r := rangeReader{partitionCopy: c, from: from, to: c.log.high, filter: u}
	for r.from < r.to {
		e, err := r.readExtent(ctx)
		if err == nil && r.start > r.from {
			err = errUnstableChanged
		}
		if err != nil {
			return err
		}
		if e.Size > 0 {
			p.Extents = append(p.Extents, e)
		}
		if err := c.saveProgress(ctx); err != nil {
			return err
		}
	}
	if scanned < c.log.high && c.isCompacted() {
		if err := c.checkNotCompacted(ctx); err != nil {
			p.DropUnstable()
			return err
		}
	}
	u.extents, c.unstable[c.id] = slices.Clone(p.Extents[stable:]), u
	return nil
}

// checkNotCompacted verifies that compaction has not passed the stable offset of the cut. It would have made
// a transaction that committed after the cut look like ordinary records. It works in offset order, and a
// transaction begins at the stable offset, so that batch shows it.
func (c *partitionCopy) checkNotCompacted(ctx context.Context) error {
	f, err := fetch(ctx, c.router, c.id, c.log, c.log.end, 1, rawBatches)
	if err == nil && (f.batches == nil || !f.batches[0].Transactional()) {
		return errUnstableChanged
	}
	return err
}
