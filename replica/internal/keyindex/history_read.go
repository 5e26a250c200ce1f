package keyindex

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// The calls in this file need an index with Config.History. Like [Index.Lookup], they may fail with [ErrBehind], and
// the caller must check afterwards that the replica still leads.

// A HistoryQuery asks for the committed records of a key in the half-open range of offsets from From to Until, which
// must not exceed the high watermark.
type HistoryQuery struct {
	Key         []byte
	From, Until log.Offset

	// MaxBytes limits the records of the result, except for the first. Meter is charged for them all.
	MaxBytes int
	Meter    log.Meter
}

// A Page is the response to a [HistoryQuery].
type Page struct {
	Records []keyhistory.Record
	Next    log.Offset // the page has all committed records below this offset

	// Open is set if the record at Next is undecided, and no committed one follows. It has the transactions of those
	// that do.
	Open []log.ProducerTransaction
	// IsProvisional means that the page holds only once the present end of the log is committed.
	IsProvisional bool

	bytes int
}

// ReadHistory returns the first records that q selects. It stops at an undecided one. The page is valid even after an
// error.
func (x *Index) ReadHistory(ctx context.Context, q HistoryQuery) (page Page, err error) {
	c := x.newCursor(q.Key, q.From, q.Until, maxSearchLimit)
	isFull, isBlocked := false, false
	for err == nil && !isFull && !isBlocked {
		var at location
		if at, err = c.peek(ctx); at == nowhere {
			break
		}
		err = c.withBatch(ctx, at, func(b log.Batch, presence keyhistory.Presence) (err error) {
			isBlocked = presence == keyhistory.Undecided
			if !isBlocked {
				isFull, err = page.addRecords(c, b, &q)
			}
			return err
		})
	}
	page.Next = min(c.position, q.Until)
	if isBlocked {
		page.Open, err = c.openTransactions(ctx)
	}
	page.IsProvisional = c.isProvisional
	return page, err
}

// addRecords adds the records of b that the cursor has found, and passes them.
func (p *Page) addRecords(c *cursor, b log.Batch, q *HistoryQuery) (isFull bool, _ error) {
	var rec log.Record
	records := b.Reader()
	for len(c.found.locations) > 0 && c.found.locations[0].offset() < min(b.Next(), q.Until) {
		if err := c.readRecord(&records, c.found.locations[0], &rec); err != nil {
			return false, err
		}
		n := log.RecordSize(nil, rec.Value, rec.Headers)
		if len(p.Records) == keyhistory.MaxRecords || p.bytes > 0 && p.bytes+n > q.MaxBytes || !q.Meter.Charge(n) {
			return true, nil
		}
		p.bytes += n
		p.Records = append(p.Records, keyhistory.Record{Record: *copyWithoutKey(&rec), Epoch: b.Epoch()})
		c.skipTo(rec.Offset + 1)
	}
	return false, nil
}

// openTransactions returns the transactions of the cursor's remaining records, or nil unless all are undecided.
func (c *cursor) openTransactions(ctx context.Context) (open []log.ProducerTransaction, _ error) {
	for allUndecided := true; allUndecided; {
		at, err := c.peek(ctx)
		if err != nil {
			return nil, err
		}
		if at == nowhere {
			return open, nil
		}
		err = c.withBatch(ctx, at, func(b log.Batch, presence keyhistory.Presence) error {
			t, _ := c.index.cfg.Log.TransactionOf(b.ProducerID())
			allUndecided = presence == keyhistory.Undecided && 0 <= t.First && t.First <= b.First() // it may have just ended
			if !slices.Contains(open, t) {
				open = append(open, t)
			}
			c.skipTo(b.Next())
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// Inspect returns the state of a key for a conditional send, up to the current high watermark. If isProvisional is
// true, it holds only once the present end of the log is committed. If the key's latest record is at last, and is not
// part of a transaction, Inspect reads no batch.
func (x *Index) Inspect(ctx context.Context, key []byte, last log.Offset) (s keyhistory.State, isProvisional bool, _ error) {
	s.End = x.cfg.HighWatermark()
	c := x.newCursor(key, last, s.End, minSearchLimit)
	for s.Next == keyhistory.Absent {
		at, err := c.peek(ctx)
		if err != nil {
			return s, false, err
		}
		if at == nowhere {
			break
		}
		if at.offset() == last && !at.isTransactional() {
			s.Last = keyhistory.Committed
			c.skipTo(last + 1)
			continue
		}
		err = c.withBatch(ctx, at, func(b log.Batch, presence keyhistory.Presence) error {
			c.skipTo(at.offset() + 1)
			if at.offset() == last {
				s.Last = presence
				return nil
			}
			s.Next, s.NextOffset, s.NextHeader = presence, at.offset(), slices.Clone(b[:log.BatchOverhead])
			records := b.Reader()
			return c.readRecord(&records, at, new(log.Record))
		})
		if err != nil {
			return s, false, err
		}
	}
	s.Start = x.cfg.Log.FirstUndeletedOffset()
	return s, c.isProvisional, nil
}

// InspectInMemory is like [Index.Inspect] for an unchanged key that was written recently, but never waits. It returns
// false unless its result covers the records below end.
func (x *Index) InspectInMemory(key []byte, last, end log.Offset) (_ keyhistory.State, ok bool) {
	select {
	case x.lock <- struct{}{}:
		defer func() { <-x.lock }()
	default:
		return keyhistory.State{}, false
	}
	ok = last >= 0 && x.checkpoint.end >= end && x.recent[x.salt.hash(key)] == newLocation(last, false) && x.checkpoint.holds(x.cfg.Log)
	return keyhistory.State{Last: keyhistory.Committed, End: x.checkpoint.end}, ok
}

// minRestoreGap is the size from which a batch without records counts as the gap of a restore, instead of as aborted
// records that the archive has omitted.
const minRestoreGap = 100_000

// FollowsLostRecord reports whether from is inside the gap of a restore. It reads no batch if the key has a record
// just before from.
func (x *Index) FollowsLostRecord(ctx context.Context, key []byte, from log.Offset) (isInGap bool, _ error) {
	if from <= x.cfg.Log.FirstUndeletedOffset() || from >= x.cfg.HighWatermark() {
		return false, nil
	}
	c := x.newCursor(key, from-1, from, minSearchLimit)
	if at, err := c.peek(ctx); at != nowhere || err != nil {
		return false, err
	}
	err := x.cfg.Budget.scans.run(ctx, func() error {
		b, err := c.readBatch(from)
		isInGap = err == nil && b.Count() == 0 && b.First() < from && b.Next()-b.First() >= minRestoreGap
		return err
	})
	return isInGap, err
}
