package keyindex

import (
	"bytes"
	"context"
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// The searches of a cursor grow between these limits. A conditional send usually needs only two locations.
const (
	minSearchLimit = 4
	maxSearchLimit = 1024
)

// A cursor passes over the records of one key of a history, in order of offset.
type cursor struct {
	index *Index
	key   []byte
	until log.Offset // at most the high watermark

	position log.Offset   // all records below it have been passed
	found    searchResult // its locations begin at position
	limit    int          // of the next search

	// isProvisional is set once the cursor has used a verdict whose marker may not be committed yet.
	isProvisional bool
}

func (x *Index) newCursor(key []byte, from, until log.Offset, limit int) *cursor {
	return &cursor{index: x, key: key, until: until, position: max(from, 0), limit: limit}
}

// peek returns the location of the next undeleted record, or nowhere if there is none below until.
func (c *cursor) peek(ctx context.Context) (location, error) {
	for {
		c.skipTo(c.index.cfg.Log.FirstUndeletedOffset())
		if len(c.found.locations) > 0 {
			c.skipTo(c.found.locations[0].offset())
		} else {
			c.skipTo(c.found.end)
		}
		if c.position >= c.until {
			return nowhere, nil
		}
		if len(c.found.locations) > 0 {
			return c.found.locations[0], nil
		}
		found, err := c.index.search(ctx, c.key, c.position, c.limit)
		if err != nil {
			return nowhere, err
		}
		c.found = found
		c.limit = min(4*c.limit, maxSearchLimit)
	}
}

// skipTo passes the records below an offset.
func (c *cursor) skipTo(offset log.Offset) {
	c.position = max(c.position, offset)
	for len(c.found.locations) > 0 && c.found.locations[0].offset() < c.position {
		c.found.locations = c.found.locations[1:]
	}
}

// withBatch calls use with the batch of the next record, which is at the location at, unless that is absent (rule E2
// of package keyhistory). An absent batch is passed. Only a few calls of a broker hold a batch at a time.
func (c *cursor) withBatch(ctx context.Context, at location, use func(log.Batch, keyhistory.Presence) error) error {
	x := c.index
	err := x.cfg.Budget.scans.run(ctx, func() error {
		b, err := c.readBatch(at.offset())
		presence := keyhistory.Absent
		if err == nil {
			presence = c.presenceOf(b)
		}
		switch start := x.cfg.Log.FirstUndeletedOffset(); {
		case at.offset() < start: // the log may also have forgotten the verdict
			c.skipTo(start)
			return nil
		case err != nil:
			return err
		case b.Transactional() != at.isTransactional():
			return &staleError{at.offset()}
		case presence == keyhistory.Absent:
			c.skipTo(b.Next())
			return nil
		}
		return use(b, presence)
	})
	stale, isStale := errors.AsType[*staleError](err)
	if !isStale {
		return err
	}
	return x.withLock(ctx, func() error {
		if x.salt == c.found.salt { // otherwise another call was faster
			x.discardFrom(0, stale)
		}
		return ErrBehind
	})
}

func (c *cursor) readBatch(offset log.Offset) (log.Batch, error) {
	data, err := c.index.readIndexable(offset, c.index.cfg.Log.End(), 1)
	if err != nil {
		return nil, err
	}
	if len(data) == 0 {
		return nil, ErrBehind // the log was truncated, which the next search notices
	}
	b, _, err := log.SplitBatch(data)
	if err != nil {
		return nil, &LogError{offset, err}
	}
	return b, nil
}

func (c *cursor) presenceOf(b log.Batch) keyhistory.Presence {
	if !b.Transactional() {
		return keyhistory.Committed
	}
	l := c.index.cfg.Log
	isStable := b.First() < l.Stable(c.index.cfg.HighWatermark()) // first, so that it applies to the verdict below
	visible := log.Batch(l.HideAbortedAndMarkers(b))
	if len(visible) == 0 {
		return keyhistory.Undecided
	}
	c.isProvisional = c.isProvisional || !isStable
	if visible.Count() == 0 {
		return keyhistory.Absent
	}
	return keyhistory.Committed
}

// readRecord advances records to the record at a location, and verifies its key (rule K5).
func (c *cursor) readRecord(records *log.RecordReader, at location, rec *log.Record) error {
	for records.Next(rec) && rec.Offset <= at.offset() {
		if rec.Offset == at.offset() && bytes.Equal(rec.Key, c.key) {
			return nil
		}
	}
	if err := records.Err(); err != nil {
		return &LogError{at.offset(), err}
	}
	return &staleError{at.offset()}
}
