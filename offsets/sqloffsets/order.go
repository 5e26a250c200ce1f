package sqloffsets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
)

// ErrOutOfOrder means that a record was not processed because of another record of its partition.
// A partition has one stored offset, so processing a record passes over all earlier ones.
var ErrOutOfOrder = errors.New("sqloffsets: record is out of order")

// A call is a running DoAll.
type call struct {
	offsets   map[samsa.StoredPartition][]samsa.Offset // of its records, ascending; never changes
	done      chan struct{}
	overtaken error // a concurrent call has passed over one of its records; guarded by Offsets.mu
}

// firstMissing returns the first of the ascending offsets that m passes over without c processing it.
func (c *call) firstMissing(m move, offsets []samsa.Offset) (samsa.Offset, bool) {
	for _, at := range offsets {
		if at >= m.after {
			break
		}
		if _, own := slices.BinarySearch(c.offsets[m.partition], at); !own && at >= m.before {
			return at, true
		}
	}
	return 0, false
}

// enter registers a call, and waits for earlier calls in the same partitions, which may yet fail.
// The caller must call leave, also after an error.
func (o *Offsets) enter(ctx context.Context, recs []samsa.Record) (*call, error) {
	c := &call{offsets: make(map[samsa.StoredPartition][]samsa.Offset), done: make(chan struct{})}
	for _, rec := range recs {
		p := rec.StoredPartition()
		c.offsets[p] = append(c.offsets[p], rec.Offset)
	}
	var earlier []*call
	o.mu.Lock()
	for p, offsets := range c.offsets {
		slices.Sort(offsets)
		if offsets[len(offsets)-1] >= o.next[p] { // duplicates need not wait
			earlier = append(earlier, o.calls[p]...)
		}
		o.calls[p] = append(o.calls[p], c)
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
	return c, c.overtaken
}

// leave ends a call. Its records that have not taken effect count as failed.
func (o *Offsets) leave(c *call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer close(c.done)
	for p, offsets := range c.offsets {
		if o.calls[p] = slices.DeleteFunc(o.calls[p], func(other *call) bool { return other == c }); len(o.calls[p]) == 0 {
			delete(o.calls, p)
		}
		next, known := o.next[p]
		stored, _ := slices.BinarySearch(o.failed[p], next)
		failed := o.failed[p][stored:]
		for _, at := range offsets {
			if i, found := slices.BinarySearch(failed, at); known && !found && at >= next {
				failed = slices.Insert(failed, i, at)
			}
		}
		if o.failed[p] = failed; len(failed) == 0 {
			delete(o.failed, p)
		}
	}
}

// checkOrder returns an error if one of the moves would pass over a record that has failed.
func (o *Offsets) checkOrder(c *call, moves []move) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range moves {
		if at, ok := c.firstMissing(m, o.failed[m.partition]); ok {
			return fmt.Errorf("%w: offset %d of %v has failed, and offset %d would skip it; call Do for it again first, or restart the consumer",
				ErrOutOfOrder, at, m.partition, m.after-1)
		}
	}
	return nil
}

// markOvertaken fails the waiting calls whose records c has just passed over.
func (o *Offsets) markOvertaken(c *call, moves []move) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range moves {
		for _, other := range o.calls[m.partition] {
			if at, ok := c.firstMissing(m, other.offsets[m.partition]); ok {
				other.overtaken = fmt.Errorf("%w: offset %d of %v was skipped by a concurrent call for offset %d; process a partition's records one after another",
					ErrOutOfOrder, at, m.partition, m.after-1)
			}
		}
	}
}
