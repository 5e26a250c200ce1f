// Package letterclaim serializes the calls that send back or drop the same dead letters.
//
// A dead letter has no owner that could serialize requests, so the order of its topic does. Each
// caller appends a claim, and only the author of the first one changes the dead letter. The others
// wait until that claim is released or expires. That needs neither transactions nor conditional
// writes.
//
// Claims and releases are tombstones of keys that never had a value, so a reader of dead letters
// ignores them, and compaction removes them. Their keys are:
//
//	claim LETTER ACTION SEEN TOKEN
//	release TOKEN
//
// A claim is valid unless the dead letter has another valid one after the offset SEEN. TOKEN is
// random, and is shared by the claims that a caller appends together.
package letterclaim

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/control"
)

// Lifetime is how long a claim that is not released holds up other callers.
const Lifetime = control.Timeout

const (
	claimPrefix   = "claim "
	releasePrefix = "release "

	pollInterval = 50 * time.Millisecond
	cleanUpWait  = 100 * time.Millisecond
)

// ErrUnreadable means that the client may not read the dead-letter topic, or that it is corrupt.
var ErrUnreadable = errors.New("the dead-letter topic cannot be read")

// A Request asks for the exclusive right to change dead letters of one group.
type Request struct {
	Client *samsa.Client
	Group  string
	Action control.Kind // RunNow or Cancel
	IDs    []string
	From   samsa.Offset // at most the offset of the oldest dead letter

	// Needed reports whether IDs[i] still needs the change. It must not block.
	Needed func(i int, s Status) bool
	// Change gets the indexes of the IDs that are claimed and needed. Its context ends with the claim.
	Change func(ctx context.Context, claimed []int) error
}

type holdsClaimKey struct{}

// IsHeld reports whether ctx is that of a [Request].Change, which must not claim its dead letters again.
func IsHeld(ctx context.Context) bool { return ctx.Value(holdsClaimKey{}) != nil }

// Do calls r.Change until each ID has been passed to it once or is no longer needed. It stops at the
// first error. It holds no claim while it waits for another one, so calls cannot deadlock.
func Do(ctx context.Context, r Request) error {
	c := &call{Request: r, ledger: ledgerOf(r.Client, r.Group), changed: make([]bool, len(r.IDs))}
	for {
		found, err := c.survey(ctx, "")
		if err != nil || found.needed == 0 {
			return err
		}
		if len(found.free) > 0 {
			err = c.claimAndChange(ctx, found)
		} else if !sleep.For(ctx, pollInterval) {
			err = fmt.Errorf("another request for this dead letter is in progress or has failed; try again in %v: %w", Lifetime, ctx.Err())
		}
		if err != nil {
			return err
		}
	}
}

// A call is the state of one [Do].
type call struct {
	Request
	ledger  *ledger
	changed []bool // by index of IDs
}

// A survey classifies the IDs that still need the change.
type survey struct {
	seen   samsa.Offset // the last offset that it reflects
	needed int
	free   []int // without a claim in force
	held   []int // whose valid claim has the caller's token
}

func (c *call) survey(ctx context.Context, token string) (found survey, _ error) {
	err := c.ledger.read(ctx, c.From, func(end samsa.Offset, entries map[string]entry) {
		found.seen = end - 1
		now := time.Now()
		for i, id := range c.IDs {
			e := entries[id]
			if c.changed[i] || !c.Needed(i, e.Status) {
				continue
			}
			found.needed++
			if e.holder == nil || !now.Before(e.holder.expiry) {
				found.free = append(found.free, i)
			} else if e.holder.token == token {
				found.held = append(found.held, i)
			}
		}
	})
	if errors.Is(err, samsa.ErrDenied) || errors.Is(err, samsa.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return found, err
}

// claimAndChange claims the free IDs, and changes those for which no other caller has been faster.
func (c *call) claimAndChange(ctx context.Context, before survey) error {
	producer, err := c.Client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: Lifetime})
	if err != nil {
		return err
	}
	token := rand.Text()
	defer c.release(producer, token) // a claim that has failed may still be stored
	ctx, cancel := context.WithTimeout(ctx, Lifetime)
	defer cancel()

	var keys []string
	for _, i := range before.free {
		keys = append(keys, fmt.Sprintf("%s%s %s %d %s", claimPrefix, c.IDs[i], c.Action, before.seen, token))
	}
	if err := c.appendTombstones(ctx, producer, keys...); err != nil {
		return err
	}
	after, err := c.survey(ctx, token)
	if err != nil || len(after.held) == 0 {
		return err
	}
	for _, i := range after.held {
		c.changed[i] = true
	}
	return c.Change(context.WithValue(ctx, holdsClaimKey{}, true), after.held)
}

// release ends the claims with a token, and closes their producer. If it fails, they expire.
//
// It is safe while the outcome of a transaction is unknown: the release follows that transaction's
// tombstones, so a reader reaches it only after the verdict.
func (c *call) release(producer *samsa.Producer, token string) {
	CleanUp(func(ctx context.Context) {
		_ = c.appendTombstones(ctx, producer, releasePrefix+token)
		_ = producer.Close()
	})
}

// CleanUp runs a step that other callers wait for, even if the caller's context has ended. It waits
// only briefly, and the step then continues in the background, for at most [Lifetime].
func CleanUp(step func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), Lifetime)
	go func() {
		defer cancel()
		step(ctx)
	}()
	sleep.For(ctx, cleanUpWait)
}

// appendTombstones ends with a record that compaction keeps, like all writers of tombstones.
func (c *call) appendTombstones(ctx context.Context, producer *samsa.Producer, keys ...string) error {
	topic := topics.DeadLetterTopic(c.Group)
	var batch []samsa.Record
	for _, key := range keys {
		batch = append(batch, samsa.Record{Topic: topic, Key: []byte(key)})
	}
	batch = append(batch, samsa.Record{Topic: topic, Key: []byte(topics.DeadLetterEndKey), Value: []byte{}})
	_, err := producer.SendAll(ctx, batch)
	return err
}
