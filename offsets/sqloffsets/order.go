package sqloffsets

import (
	"cmp"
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

// A failure holds the records of a partition for which Do has failed.
//
// A new consumer normally delivers them again, so a restart alone does not lift the refusal: the old
// consumer may still be about to pass a later record. But retention may have deleted them. So they
// are forgotten once a restarted consumer was refused without having tried the first of them, and
// has restarted again.
type failure struct {
	offsets   []samsa.Offset // ascending
	restarted bool           // a consumer has begun since offsets[0] was last tried
	refused   bool           // since that restart, a call was refused
}

// noteRestart records that a consumer begins at the stored offset of p. The caller holds mu.
func (o *Offsets) noteRestart(p samsa.StoredPartition) {
	switch f := o.failed[p]; {
	case f == nil:
	case f.refused:
		delete(o.failed, p)
	default:
		f.restarted = true
	}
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
		f := cmp.Or(o.failed[p], new(failure))
		stored, _ := slices.BinarySearch(f.offsets, next)
		f.offsets = f.offsets[stored:]
		for _, at := range offsets {
			if i, found := slices.BinarySearch(f.offsets, at); known && !found && at >= next {
				f.offsets = slices.Insert(f.offsets, i, at)
			}
		}
		if len(f.offsets) == 0 {
			delete(o.failed, p)
			continue
		}
		if slices.Contains(offsets, f.offsets[0]) { // the record still exists
			f.restarted, f.refused = false, false
		}
		o.failed[p] = f
	}
}

// checkOrder returns an error if one of the moves would pass over a record that has failed.
func (o *Offsets) checkOrder(c *call, moves []move) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range moves {
		f := o.failed[m.partition]
		if f == nil {
			continue
		}
		if at, ok := c.firstMissing(m, f.offsets); ok {
			f.refused = f.restarted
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
