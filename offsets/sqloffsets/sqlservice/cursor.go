package sqlservice

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

const (
	cursorRecords    = 1000
	partitionTimeout = 10 * time.Second // keeps an offline partition from holding up the others
)

// A logReader has a cursor for each partition.
type logReader struct {
	client  *samsa.Client
	cursors map[samsa.StoredPartition]*cursor
}

// A cursor finds the offsets of a partition's records. After an error, its results are meaningless.
type cursor struct {
	part       *samsa.Partition
	topicID    string
	start, end samsa.Offset // both 0 if the topic is deleted
	deleted    bool
	compacted  bool
	role       topics.Role
	err        error

	from    samsa.Offset   // where the latest read began
	offsets []samsa.Offset // its results
}

func (r *logReader) open(ctx context.Context, p samsa.StoredPartition) *cursor {
	if c := r.cursors[p]; c != nil {
		return c
	} else if r.cursors == nil {
		r.cursors = make(map[samsa.StoredPartition]*cursor)
	}
	ctx, cancel := context.WithTimeout(ctx, partitionTimeout)
	defer cancel()
	c := &cursor{part: r.client.Topic(p.Topic).Partition(p.Partition), topicID: p.TopicID}
	r.cursors[p] = c
	start, end, err := c.part.Bounds(ctx)
	if c.deleted = isGone(err) || err == nil && end.TopicID != p.TopicID; !c.deleted {
		view := routerOf(r.client).View
		t, _ := view.Topic(p.Topic)
		_, c.role = topics.Classify(t.Config, func(name string) bool { _, exists := view.Topic(name); return exists })
		c.start, c.end, c.compacted, c.err = start, end.Offset, t.EverCompacted(), err
	}
	return c
}

func (r *logReader) err() error {
	for _, c := range r.cursors {
		if c.err != nil {
			return c.err
		}
	}
	return nil
}

// next returns the offset of the first record from an offset on, or c.end if there is none. It is fast if the
// arguments ascend.
func (c *cursor) next(ctx context.Context, from samsa.Offset) samsa.Offset {
	if from = max(from, c.start); from >= c.end || c.err != nil {
		return c.end
	}
	for len(c.offsets) > 0 && c.offsets[0] < from {
		c.offsets = c.offsets[1:]
	}
	if len(c.offsets) == 0 || from < c.from {
		c.read(ctx, from)
	}
	c.from = from
	return c.offsets[0]
}

func (c *cursor) read(ctx context.Context, from samsa.Offset) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c.offsets = nil
	for rec, err := range c.part.Range(ctx, from, c.end) {
		if c.err = err; err == nil && rec.StoredPartition().TopicID != c.topicID {
			c.err = errors.New("the topic has been recreated")
		} else if err == nil && c.isBookkeeping(&rec) {
			continue
		}
		if c.offsets = append(c.offsets, rec.Offset); c.err != nil || len(c.offsets) == cursorRecords {
			return
		}
	}
	c.offsets = append(c.offsets, c.end)
}

// isBookkeeping reports whether Samsa has written a record for itself into a state or a dead-letter topic. A typed
// handler is not called for it.
func (c *cursor) isBookkeeping(rec *samsa.Record) bool {
	if rec.Value == nil {
		return c.role == topics.DeadLetters || strings.HasPrefix(string(rec.Key), topics.ReservedKeyPrefix)
	}
	return c.role == topics.DeadLetters && string(rec.Key) == topics.DeadLetterEndKey
}
