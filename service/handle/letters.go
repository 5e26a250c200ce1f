package handle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/gaps"
)

// Letters returns a loop over the dead letters of a group, oldest first. It ends after the newest
// letter that was there at the call. If the group has never run, the error matches
// [samsa.ErrUnknownTopic].
//
// Letters reads all of them twice before the first one. If you need only some, use [NewestLetters].
func Letters(ctx context.Context, client *samsa.Client, group string) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		newest := make(map[string]samsa.Offset) // by key
		fail := failLetters(group, yield)
		part, info, err := deadLetters(ctx, client, group)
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
			if l, ok := letterOf(rec); ok && newest[string(rec.Key)] == rec.Offset && !yield(l, nil) {
				return
			}
		}
	}
}

// NewestLetters is [Letters] with the newest letter first. It reads no more than the loop needs. So
// stop the loop when you have enough letters, or when their Time is too long ago.
func NewestLetters(ctx context.Context, client *samsa.Client, group string) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		part, info, err := deadLetters(ctx, client, group)
		if err != nil {
			failLetters(group, yield)(err)
			return
		}
		occupied := func(from, to samsa.Offset) (bool, error) {
			_, found, err := firstRecord(ctx, part, from, to)
			return found, err
		}
		seen := make(map[string]bool) // keys of newer records
		for end, step := info.HighWatermark, samsa.Offset(firstStep); end > info.Start; {
			begin := max(end-step, info.Start)
			var recs []samsa.Record
			size := 1
			for rec, err := range part.Range(ctx, begin, end) {
				if err != nil {
					failLetters(group, yield)(err)
					return
				}
				recs = append(recs, rec)
				size += len(rec.Value)
			}
			for _, rec := range slices.Backward(recs) {
				l, ok := letterOf(rec)
				if ok && !seen[string(rec.Key)] && !yield(l, nil) {
					return
				}
				seen[string(rec.Key)] = true
			}
			end, step = begin, min(2*step, lastStep)
			if len(recs) > 0 {
				step = min(step, max(1, samsa.Offset(stepBytes*len(recs)/size)))
				continue
			}
			step = firstStep
			if end, err = gaps.SkipBack(info.Start, end, occupied); err != nil {
				failLetters(group, yield)(err)
				return
			}
		}
	}
}

// How much NewestLetters reads at a time.
const (
	firstStep = 32 // offsets
	lastStep  = 16 << 10
	stepBytes = 4 << 20 // about; one record may be larger
)

var (
	errNoLeader = errors.New("the topic has no leader now; try again later")
	errNeverRun = fmt.Errorf("no handlers have run for this group: %w", samsa.ErrUnknownTopic)
)

// deadLetters returns the partition that has the dead letters of a group. It waits for a leader.
func deadLetters(ctx context.Context, client *samsa.Client, group string) (*samsa.Partition, samsa.PartitionInfo, error) {
	if err := checkGroup(group); err != nil {
		return nil, samsa.PartitionInfo{}, err
	}
	part := client.Topic(group + deadTopic).Partition(0)
	info, err := awaitOffsets(ctx, part)
	if errors.Is(err, samsa.ErrUnknownTopic) {
		err = errNeverRun
	}
	return part, info, err
}

// checkGroup returns an error if no group of handlers can have that name.
func checkGroup(group string) error {
	if err := checkName("name", group, deadTopic); err != nil {
		return fmt.Errorf("%w; %w", err, errNeverRun)
	}
	return nil
}

// awaitOffsets returns the state of a partition once it has a leader that knows its offsets.
func awaitOffsets(ctx context.Context, part *samsa.Partition) (samsa.PartitionInfo, error) {
	info, err := part.Info(ctx)
	for err == nil && info.HighWatermark < 0 { // as in the first moments of a broker
		if _, err := part.OffsetAt(ctx, time.Time{}); err != nil {
			return info, fmt.Errorf("%w: %w", errNoLeader, err)
		}
		info, err = part.Info(ctx)
	}
	return info, err
}

// failLetters returns a function that ends a loop with an error.
func failLetters(group string, yield func(Letter, error) bool) func(error) {
	return func(err error) { yield(Letter{}, fmt.Errorf("handle: dead letters of group %.249q: %w", group, err)) }
}

// SendBack gives dead letters to the handlers of their group again, with new attempts, and deletes the
// letters. Other groups do not get the records. If a record fails again, it becomes a new dead
// letter. If the group has never run, the error matches [samsa.ErrUnknownTopic].
//
// A record that is sent back has left the order of its key: it may run before, after or beside newer
// records of the key. It waits for a handler of its own topic without a time limit, and no reset
// skips it. After an error, some of the letters may have been sent back. Call again with those that
// [Letters] still returns.
func SendBack(ctx context.Context, client *samsa.Client, group string, letters ...Letter) error {
	return change(ctx, client, group, letters, func(p *samsa.Producer) error {
		if err := createTopics(ctx, client, group); err != nil { // a person may have deleted one
			return err
		}
		// A client that may only write can still send letters back; Run warns if the limit stays.
		if err := disableRetention(ctx, client, group+againTopic); err != nil && !errors.Is(err, samsa.ErrDenied) {
			return err
		}
		again := make([]samsa.Record, len(letters))
		for i, l := range letters {
			l.Returns++
			again[i] = l.record(group)
			again[i].Topic = group + againTopic
		}
		err := growIfTooLarge(ctx, client, group+againTopic, func() (err error) {
			again, err = sendAll(ctx, p, again)
			return err
		})
		if err != nil {
			return err
		}
		return remove(ctx, client, p, group, letters)
	})
}

// sendAll sends records, and returns those that were not acknowledged.
func sendAll(ctx context.Context, p *samsa.Producer, recs []samsa.Record) (failed []samsa.Record, err error) {
	if _, err = p.SendAll(ctx, recs); err == nil {
		return nil, nil
	}
	batch, ok := errors.AsType[*samsa.BatchError](err)
	for i, rec := range recs {
		if !ok || batch.Errs[i] != nil {
			failed = append(failed, rec)
		}
	}
	return failed, err
}

// Drop deletes dead letters of a group. If the group has never run, the error matches
// [samsa.ErrUnknownTopic].
func Drop(ctx context.Context, client *samsa.Client, group string, letters ...Letter) error {
	return change(ctx, client, group, letters, func(p *samsa.Producer) error { return remove(ctx, client, p, group, letters) })
}

// change calls do with a producer, if the group exists and the letters come from [Letters].
func change(ctx context.Context, client *samsa.Client, group string, letters []Letter, do func(*samsa.Producer) error) error {
	if err := checkGroup(group); err != nil {
		return fmt.Errorf("handle: dead letters of group %.249q: %w", group, err)
	}
	_, err := client.Topic(group + deadTopic).Info(ctx)
	switch {
	case errors.Is(err, samsa.ErrUnknownTopic):
		err = errNeverRun
	case slices.ContainsFunc(letters, func(l Letter) bool { return l.Record.Topic == "" }):
		err = errors.New("a letter has no record; take letters from Letters")
	case err == nil:
		var p *samsa.Producer
		if p, err = newLetterProducer(client, samsa.ProducerConfig{}); err == nil {
			err = errors.Join(do(p), p.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("handle: dead letters of group %q: %w", group, err)
	}
	return nil
}

// remove writes tombstones. A compaction deletes them later. So the batch ends with a record that
// stays, because Letters of earlier releases waits for the last offset.
func remove(ctx context.Context, client *samsa.Client, p *samsa.Producer, group string, letters []Letter) error {
	const each = 1000
	for ; len(letters) > 0; letters = letters[min(each, len(letters)):] {
		var batch []samsa.Record
		for _, l := range letters[:min(each, len(letters))] {
			batch = append(batch, samsa.Record{Topic: group + deadTopic, Key: []byte(l.ID())})
		}
		batch = append(batch, samsa.Record{Topic: group + deadTopic, Key: []byte("end"), Value: []byte{}})
		err := growIfTooLarge(ctx, client, group+deadTopic, func() error {
			_, err := p.SendTogether(ctx, batch)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
