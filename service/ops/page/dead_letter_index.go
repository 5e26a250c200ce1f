package page

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/logread"
)

const (
	maxIndexedLetters = 1_000_000 // of all groups, with a GiB of memory
	maxLetterIndexes  = 100
	letterFetchBytes  = 64 << 10
)

// letterIndexes keeps the indexes of the groups whose dead letters were visited last. It is safe for concurrent use.
type letterIndexes struct {
	client   *samsa.Client
	capacity int // dead letters

	mu     sync.Mutex
	recent []*letterIndex // the most recently used one is last
}

func newLetterIndexes(client *samsa.Client) *letterIndexes {
	return &letterIndexes{client: client, capacity: limits.Scale(maxIndexedLetters, sysmem.Available(), 1)}
}

// A letterIndex follows the dead-letter topic of a group, so that a request reads only the new records and the dead
// letters that it needs.
type letterIndex struct {
	group    string
	capacity int
	size     int           // set.len() after the last use; letterIndexes.mu guards it
	lock     chan struct{} // capacity 1; guards the fields below
	tail     logread.Tail
	set      letterSet
}

func (c *letterIndexes) has(group string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.recent, func(x *letterIndex) bool { return x.group == group })
}

func (c *letterIndexes) use(group string) *letterIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := &letterIndex{group: group, capacity: c.capacity, lock: make(chan struct{}, 1)}
	x.tail = logread.Tail{Router: unexported.Router(c.client), Topic: topics.DeadLetterTopic(group), Recheck: true}
	if i := slices.IndexFunc(c.recent, func(x *letterIndex) bool { return x.group == group }); i >= 0 {
		x = c.recent[i]
		c.recent = slices.Delete(c.recent, i, i+1)
	}
	c.recent = append(c.recent, x)
	return x
}

// resize records the size of an index, whose lock the caller holds, and evicts others if necessary.
func (c *letterIndexes) resize(x *letterIndex) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x.size = x.set.len()
	total := 0
	for i, other := range slices.Backward(c.recent) {
		if total += other.size; total > c.capacity || len(c.recent)-i > maxLetterIndexes {
			c.recent = slices.Delete(c.recent, 0, i+1)
			return
		}
	}
}

// read returns the dead letters of a group at the ascending offsets that pick selects from the current ones. pick may be
// called again, or not at all if there are none. After an error, the next call continues where this one has stopped.
func (c *letterIndexes) read(ctx context.Context, group string, pick func(*letterSet) []samsa.Offset) (letters []handle.Letter, err error) {
	x := c.use(group)
	select {
	case x.lock <- struct{}{}:
		defer func() { <-x.lock }()
	case <-ctx.Done():
		return nil, fmt.Errorf("the dead letters of group %.249q are still being read; try again: %w", group, ctx.Err())
	}
	defer c.resize(x)
	for range 3 {
		if err = x.update(ctx); err == nil {
			letters, err = x.fetch(ctx, pick(&x.set))
		}
		if !errors.Is(err, logread.ErrLogChanged) {
			break
		}
		x.tail.Rewind()
	}
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrInvalidTopic) {
		x.tail.Rewind()
		x.discard()
		for _, err := range handle.NewestLetters(ctx, c.client, group) { // it knows the reason, and that a share group needs no topic
			return nil, cmp.Or(err, logread.ErrLogChanged)
		}
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("dead letters of group %.249q: %w", group, err)
	}
	return letters, nil
}

// update applies the new records.
func (x *letterIndex) update(ctx context.Context) error {
	info, err := x.tail.Update(ctx, logread.HighWatermark, x.discard, x.apply)
	x.set.removeBefore(info.Start)
	for err == nil && x.set.hasOverflowed() && x.set.len() <= x.capacity/2 { // there is space for more
		x.tail.SeekBack(max(x.set.omittedFrom, info.Start))
		x.set.omittedFrom = 0
		err = x.tail.Read(ctx, info.HighWatermark, x.apply)
	}
	return err
}

func (x *letterIndex) discard() { x.set = letterSet{} }

func (x *letterIndex) apply(rec *log.Record) {
	var source *samsa.Record
	if l, ok := parseLetter(rec); ok {
		source = &l.Record
	}
	x.set.apply(rec.Key, rec.Offset, source, x.capacity)
}

func parseLetter(rec *log.Record) (handle.Letter, bool) {
	return handle.ParseLetter(samsa.Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, Time: time.UnixMilli(rec.Timestamp)})
}

// fetch reads the dead letters at ascending offsets. Unlike a Range, it reads little between those that are far apart.
func (x *letterIndex) fetch(ctx context.Context, offsets []samsa.Offset) (letters []handle.Letter, _ error) {
	reader := logread.Reader{Router: x.tail.Router, Topic: x.tail.Topic, ID: x.tail.Position().ID}
	err := reader.VisitAt(ctx, offsets, letterFetchBytes, func(rec *log.Record) {
		if l, ok := parseLetter(rec); ok {
			window.CopyRecordData(&l.Record) // or it would retain its batch
			letters = append(letters, l)
		}
	})
	if err == nil && len(letters) < len(offsets) {
		return nil, logread.ErrLogChanged
	}
	return letters, err
}
