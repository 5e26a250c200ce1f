package handle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/lettercount"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// Letters returns an iterator over the dead letters of a group, oldest first. It covers the dead
// letters that exist when iteration starts, and stops after the first error. If [Run] has never
// been called for the group, and it is no share group, the error matches [samsa.ErrUnknownTopic].
//
// Letters reads the dead-letter topic twice, and completes the first pass before it yields
// anything. If you need only recent dead letters, use [NewestLetters].
//
// After a crash, a dead letter is not handled again. That holds for at least a day, even if it is sent back or dropped
// meanwhile. Package service/jobs lists such a record only as dead, but the group's lag includes it until a handler runs.
// An offset reset handles the record again, and leaves its dead letter in place. In these cases, a record is handled
// again, but gets no second dead letter:
//   - The next member cannot read the dead-letter topic, and logs a WARN. After a success, it deletes the dead letter
//     once it can. If it stops before that, drop the dead letter yourself.
//   - The dead letter cannot be written within 10 s, even after [Permanent].
//   - Two crashes follow in quick succession, while more than 16 records of a partition are becoming dead letters.
func Letters(ctx context.Context, client *samsa.Client, group string) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		newest := make(map[string]samsa.Offset) // latest offset of each key
		fail := yieldErrorFunc(group, yield)
		part, info, err := deadLetterPartition(ctx, client, group)
		if err != nil {
			fail(err)
			return
		}
		for rec, err := range part.Range(ctx, info.Start, info.HighWatermark) {
			if err != nil {
				fail(err)
				return
			}
			newest[string(rec.Key)] = rec.Offset
		}
		for rec, err := range part.Range(ctx, info.Start, info.HighWatermark) {
			if err != nil {
				fail(err)
				return
			}
			if l, ok := decodeDeadLetter(rec); ok && newest[string(rec.Key)] == rec.Offset && !yield(l, nil) {
				return
			}
		}
	}
}

// NewestLetters is like [Letters] but yields the newest dead letter first. It reads the topic
// incrementally, so break out of the loop once you have enough dead letters or their Time is too
// old.
func NewestLetters(ctx context.Context, client *samsa.Client, group string) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		part, info, err := deadLetterPartition(ctx, client, group)
		if err != nil {
			yieldErrorFunc(group, yield)(err)
			return
		}
		if lettercount.AllDeleted(ctx, client, topics.DeadLetterTopic(group), info.Start, info.HighWatermark) {
			return
		}
		seen := make(map[string]bool) // keys for which a newer record has been read
		for rec, err := range gaps.Backward(ctx, part, info.Start, info.HighWatermark) {
			if err != nil {
				yieldErrorFunc(group, yield)(err)
				return
			}
			if seen[string(rec.Key)] {
				continue
			}
			seen[string(rec.Key)] = true
			l, ok := decodeDeadLetter(rec)
			if ok && !yield(l, nil) {
				return
			}
		}
	}
}

// ParseLetter decodes a record of a group's ".dead" or ".again" topic. ok is false if the record holds no
// dead letter, for example because it marks the deletion of one.
func ParseLetter(rec samsa.Record) (l Letter, ok bool) { return decodeDeadLetter(rec) }

var (
	errNoLeader         = errors.New("the topic has no leader now; try again later")
	errHandlersNeverRan = fmt.Errorf("no handlers have run for this group: %w", samsa.ErrUnknownTopic)
	errNoLettersYet     = errors.New("the share group has had no dead letter") // ends an iteration without an error
)

// deadLetterPartition returns the partition that stores a group's dead letters, and its offsets. It
// waits for the partition to have a leader.
func deadLetterPartition(ctx context.Context, client *samsa.Client, group string) (*samsa.Partition, samsa.PartitionInfo, error) {
	if err := checkGroupName(group); err != nil {
		return nil, samsa.PartitionInfo{}, err
	}
	part := client.Topic(topics.DeadLetterTopic(group)).Partition(0)
	info, err := awaitHighWatermark(ctx, part)
	if errors.Is(err, samsa.ErrUnknownTopic) {
		if err = errHandlersNeverRan; isShareGroup(ctx, client, group) {
			err = errNoLettersYet
		}
	}
	return part, info, err
}

// isShareGroup returns false if the group's coordinator does not respond soon.
func isShareGroup(ctx context.Context, client *samsa.Client, group string) bool {
	router := unexported.Router(client)
	if _, hasGroups := router.View.Topic(topics.Offsets); !hasGroups || router.IsKafka() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	info, _ := router.Groups().Describe(ctx, group)
	return info.Share
}

// checkGroupName returns an error if group is not a valid name for a handler group.
func checkGroupName(group string) error {
	if err := checkTopicName("name", group, topics.DeadLetterTopic("")); err != nil {
		return fmt.Errorf("%w; %w", err, errHandlersNeverRan)
	}
	return nil
}

// awaitHighWatermark returns a partition's info once it has a leader that knows its high watermark.
func awaitHighWatermark(ctx context.Context, part *samsa.Partition) (samsa.PartitionInfo, error) {
	info, err := part.Info(ctx)
	for err == nil && info.HighWatermark < 0 { // unknown, for example just after a broker has started
		if _, err := part.OffsetAt(ctx, time.Time{}); err != nil {
			return info, fmt.Errorf("%w: %w", errNoLeader, err)
		}
		info, err = part.Info(ctx)
	}
	return info, err
}

// yieldErrorFunc returns a function that adds the group's name to an error and passes it to yield.
func yieldErrorFunc(group string, yield func(Letter, error) bool) func(error) {
	return func(err error) {
		if !errors.Is(err, errNoLettersYet) {
			yield(Letter{}, fmt.Errorf("handle: dead letters of group %.249q: %w", group, err))
		}
	}
}

// Drop permanently deletes dead letters of a group, as returned by [Letters] or [NewestLetters]. If
// [Run] has never been called for the group, the error matches [samsa.ErrUnknownTopic].
//
// If no other group reads their topic, Drop also frees the IDs with which the records were sent as jobs. Otherwise
// it warns the client's logger; see jobs.Cancel.
func Drop(ctx context.Context, client *samsa.Client, group string, letters ...Letter) error {
	err := modifyDeadLetters(ctx, client, group, letters, func(p *samsa.Producer) error { return writeTombstones(ctx, client, p, group, letters) })
	if err == nil {
		recs := make([]samsa.Record, len(letters))
		for i := range letters {
			recs[i] = letters[i].Record
		}
		scheduler.Discard(ctx, client, group, jobtable.StatusDead, recs...)
	}
	return err
}

// modifyDeadLetters checks that the group exists and that every dead letter has a record, then
// calls do with a temporary producer.
func modifyDeadLetters(ctx context.Context, client *samsa.Client, group string, letters []Letter, do func(*samsa.Producer) error) error {
	if err := checkGroupName(group); err != nil {
		return fmt.Errorf("handle: dead letters of group %.249q: %w", group, err)
	}
	_, err := client.Topic(topics.DeadLetterTopic(group)).Info(ctx)
	switch {
	case errors.Is(err, samsa.ErrUnknownTopic):
		err = errHandlersNeverRan
	case slices.ContainsFunc(letters, func(l Letter) bool { return l.Record.Topic == "" }):
		err = errors.New("a letter has no record; take letters from Letters")
	case err == nil:
		var p *samsa.Producer
		if p, err = newDeadLetterProducer(client, samsa.ProducerConfig{}); err == nil {
			err = errors.Join(do(p), p.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("handle: dead letters of group %q: %w", group, err)
	}
	return nil
}

// writeTombstones deletes dead letters by writing tombstones for their IDs.
func writeTombstones(ctx context.Context, client *samsa.Client, p *samsa.Producer, group string, letters []Letter) error {
	const batchSize = 1000
	for batch := range slices.Chunk(letters, batchSize) {
		if err := sendTombstones(ctx, client, p, tombstonesOf(group, batch)); err != nil {
			return err
		}
	}
	return nil
}

// tombstonesOf returns a tombstone for each dead letter, and then a marker record that survives
// compaction: in earlier releases, Letters waits until it has read the last offset.
func tombstonesOf(group string, letters []Letter) (recs []samsa.Record) {
	topic := topics.DeadLetterTopic(group)
	for _, l := range letters {
		recs = append(recs, samsa.Record{Topic: topic, Key: []byte(l.ID())})
	}
	return append(recs, samsa.Record{Topic: topic, Key: []byte(topics.DeadLetterEndKey), Value: []byte{}})
}

// sendTombstones writes the result of tombstonesOf as one batch.
func sendTombstones(ctx context.Context, client *samsa.Client, p *samsa.Producer, recs []samsa.Record) error {
	return sendRaisingBatchLimit(ctx, client, recs[0].Topic, func() error {
		_, err := p.SendTogether(ctx, recs)
		return err
	})
}
