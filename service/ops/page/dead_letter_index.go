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
	"github.com/samsalog/samsa/internal/limits"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	maxIndexedLetters = 1_000_000 // of all groups, with a GiB of memory
	maxLetterIndexes  = 100
	letterFetchBytes  = 64 << 10
)

// errLogChanged means that an index may no longer match its topic.
var errLogChanged = errors.New("the topic has changed during the request; try again")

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
	client   *samsa.Client
	group    string
	capacity int
	size     int           // set.len() after the last use; letterIndexes.mu guards it
	lock     chan struct{} // capacity 1; guards letterLog
	letterLog
}

// A letterLog is the part of a topic that an index has read.
type letterLog struct {
	set      letterSet
	id       partition.ID
	epoch    samsa.Epoch // of the leader at the last update
	last     recordMark
	next     samsa.Offset
	syncedAt time.Time // the tombstones that have not been read were written after this time
}

// A recordMark identifies a record even if its offset is used again.
type recordMark struct {
	offset samsa.Offset
	epoch  samsa.Epoch
	millis int64
	key    string
}

func markOf(rec *samsa.Record) recordMark {
	return recordMark{rec.Offset, rec.Epoch, rec.Time.UnixMilli(), string(rec.Key)}
}

func (c *letterIndexes) has(group string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.recent, func(x *letterIndex) bool { return x.group == group })
}

func (c *letterIndexes) use(group string) *letterIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := &letterIndex{client: c.client, group: group, capacity: c.capacity, lock: make(chan struct{}, 1)}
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
		if !errors.Is(err, errLogChanged) {
			break
		}
		x.letterLog = letterLog{}
	}
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrInvalidTopic) {
		x.letterLog = letterLog{}
		for _, err := range handle.NewestLetters(ctx, c.client, group) { // it knows the reason, and that a share group needs no topic
			return nil, cmp.Or(err, errLogChanged)
		}
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("dead letters of group %.249q: %w", group, err)
	}
	return letters, nil
}

// update applies the new records. It reads the last one again, to detect a truncation or a restore.
func (x *letterIndex) update(ctx context.Context) error {
	router, topic, began := unexported.Router(x.client), topics.DeadLetterTopic(x.group), time.Now()
	id, info, err := router.LeaderInfo(ctx, topic, 0)
	if err != nil {
		return err
	}
	if id != x.id || info.HighWatermark < x.next {
		x.letterLog = letterLog{id: id, epoch: info.Epoch, syncedAt: began}
	}
	x.set.removeBefore(info.Start)
	cfg, _ := router.TopicConfig(topic)
	// A gap in the offsets is harmless unless compaction has had time to remove a tombstone.
	gapsAreSafe := func() bool {
		return time.Since(x.syncedAt) < cmp.Or(cfg.TombstoneRetention, partition.DefaultTombstoneRetention)/2 || x.syncedAt.Equal(began)
	}
	verified := x.next == 0 || info.Epoch == x.epoch
	for rec, err := range x.client.Topic(topic).Partition(0).Range(ctx, max(x.last.offset, info.Start), info.HighWatermark) {
		switch {
		case err != nil:
			return err
		case rec.Offset < x.next && markOf(&rec) == x.last:
			verified = true
			continue
		case rec.Offset < x.next, !verified, rec.Offset > x.next && !gapsAreSafe():
			return errLogChanged
		}
		_, isLetter := handle.ParseLetter(rec)
		x.set.apply(rec.Key, rec.Offset, isLetter, x.capacity)
		x.last, x.next, x.epoch = markOf(&rec), rec.Offset+1, info.Epoch
	}
	if !verified || x.next < info.HighWatermark && !gapsAreSafe() {
		return errLogChanged
	}
	x.next, x.epoch, x.syncedAt = info.HighWatermark, info.Epoch, began
	if from := x.set.omittedFrom; x.set.hasOverflowed() && x.set.len() <= x.capacity/2 { // there is space for more
		x.set.omittedFrom, x.last, x.next = 0, recordMark{offset: from}, from
		return x.update(ctx)
	}
	return nil
}

// fetch reads the dead letters at ascending offsets. Unlike a Range, it reads little between those that are far apart.
func (x *letterIndex) fetch(ctx context.Context, offsets []samsa.Offset) (letters []handle.Letter, _ error) {
	for len(letters) < len(offsets) {
		before := len(letters)
		batches, err := unexported.Router(x.client).FetchBatches(ctx, topics.DeadLetterTopic(x.group), x.id, offsets[before], letterFetchBytes)
		if err != nil {
			return nil, err
		}
		for _, b := range batches {
			for rec, err := range b.Records() {
				if err != nil {
					return nil, err
				}
				if len(letters) == len(offsets) || rec.Offset != offsets[len(letters)] {
					continue
				}
				l, ok := handle.ParseLetter(samsa.Record{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, Time: time.UnixMilli(rec.Timestamp)})
				if !ok {
					return nil, errLogChanged
				}
				window.CopyRecordData(&l.Record) // or it would retain its batch
				letters = append(letters, l)
			}
		}
		if len(batches) > 0 && len(letters) == before {
			return nil, errLogChanged
		}
	}
	return letters, nil
}
