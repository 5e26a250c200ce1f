package handle

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/logread"
)

// Without state, a dead letter and the commit that finishes its record are two writes. These rules give
// the record one outcome all the same:
//
//  1. A dead letter is written only after its [deadletter.Intent] has been committed. A member that has
//     lost the partition therefore starts no write.
//  2. Before an attempt for a record with an intent, the owner searches for the dead letter. If that
//     exists, the record is finished.
//  3. The dead letter counts as missing only once its producer has given up.
//  4. If the search fails, the record is attempted, because its key must not stall. After a success,
//     the owner deletes the dead letter as soon as it can.

const (
	intentRetryDelay       = 100 * time.Millisecond // at most, while the commit has no space for an intent
	letterSearchTimeout    = 3 * time.Second
	letterReplicationDelay = 400 * time.Millisecond // before a search is repeated for the dead letters in flight

	// The time between the searches of rule 4 doubles within these limits.
	minLetterSearchBackoff = 10 * time.Second
	maxLetterSearchBackoff = 5 * time.Minute
)

// maxLetterWrites limits the concurrent writes of a partition's dead letters. It is below the number of intents that fit in
// a commit, so that a new owner can write dead letters while those of a crashed one await rule 3.
const maxLetterWrites = handlercommit.MaxLetterIntents * 3 / 4

var (
	errTooManyIntents     = errors.New("too many dead letters of the partition are unconfirmed")
	errIntentNotCommitted = errors.New("the group's position could not be committed first")
	errLettersInFlight    = errors.New("the latest dead letters have not been replicated yet")
)

// appendWithIntent appends the dead letter of a running record according to rule 1.
func (w *deadLetterWriter) appendWithIntent(s *partitionState, it *window.Item, topic string, l *Letter) error {
	intent := &deadletter.Intent{KeyHash: deadletter.HashKey([]byte(l.ID())), From: w.ids.topicEnd()}
	if intent.From < 0 { // this client may not read the topic
		return w.appendTo(s.ctx, topic, l)
	}
	// The writers wait here, in order of arrival. In the competition for a free intent, some would starve.
	select {
	case s.letterWrites <- struct{}{}:
		defer func() { <-s.letterWrites }()
	case <-s.ctx.Done():
		return s.ctx.Err()
	case <-time.After(deadLetterWriteTimeout):
		return errTooManyIntents
	}
	earlier := s.window.LetterIntent(it)
	intent.From = searchStart(*intent, earlier)
	err := w.commitIntent(s, it, intent)
	if err == nil {
		err = w.appendTo(s.ctx, topic, l)
	}
	if err != nil && !errors.Is(err, samsa.ErrOutcomeUnknown) {
		w.restoreIntent(s, it, earlier)
	}
	return err
}

// searchStart returns the From with which intent also covers an earlier write of the same dead letter.
// earlier may be nil.
func searchStart(intent deadletter.Intent, earlier *deadletter.Intent) samsa.Offset {
	if earlier != nil && earlier.KeyHash == intent.KeyHash {
		return min(intent.From, earlier.From)
	}
	return intent.From
}

func (w *deadLetterWriter) commitIntent(s *partitionState, it *window.Item, intent *deadletter.Intent) error {
	ctx, cancel := context.WithTimeout(s.ctx, deadLetterWriteTimeout)
	defer cancel()
	w.mu.Lock()
	added := s.window.SetLetterIntent(it, intent)
	for !added && ctx.Err() == nil {
		w.mu.await(intentRetryDelay, func() bool {
			added = added || s.window.SetLetterIntent(it, intent)
			return added
		})
	}
	w.mu.Unlock()
	switch {
	case !added:
		return errTooManyIntents
	case !w.committer.awaitCommit(ctx, s):
		return errIntentNotCommitted
	}
	return nil
}

// restoreIntent undoes an intent whose dead letter has not been written. earlier may be nil.
func (w *deadLetterWriter) restoreIntent(s *partitionState, it *window.Item, earlier *deadletter.Intent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.window.SetLetterIntent(it, earlier) // it takes the place of the present one
}

// resolveIntent applies rules 2 and 3. If the handler should get the record, ok is false.
func (w *deadLetterWriter) resolveIntent(s *partitionState, it *window.Item) (res attemptResult, ok bool) {
	intent := s.window.LetterIntent(it)
	if intent == nil {
		return res, false
	}
	// An earlier owner may still be writing. After a write of this owner, the retry delay covers that.
	wait := deadLetterWriteTimeout - time.Since(s.takenOverAt)
	l, err := w.search(s.ctx, it.Record, *intent)
	attrs := []any{"group", w.cfg.Group, "topic", it.Record.Topic, "partition", it.Record.Partition, "offset", it.Record.Offset}
	switch {
	case l != nil:
		w.cfg.Logger.Warn("dead letter found; its record is not handled again", attrs...)
		return attemptResult{failed: true, reportable: true, letter: l, letterWritten: true}, true
	case s.ctx.Err() != nil:
		return resultNotStarted, true
	case wait > 0 && it.Alone: // a postponement would end its isolation
		sleep.For(s.ctx, wait)
		return w.resolveIntent(s, it)
	case wait > 0:
		return attemptResult{failed: true, postponed: true, retryDelay: wait}, true
	case err != nil:
		w.cfg.Logger.Warn("dead letters not readable; a record that may have one is handled again", append(attrs, "error", err)...)
	default:
		w.restoreIntent(s, it, nil)
	}
	return res, false
}

// search returns the dead letter that fulfills the intent of rec, even if it has since been deleted,
// or nil.
func (w *deadLetterWriter) search(ctx context.Context, rec samsa.Record, intent deadletter.Intent) (*Letter, error) {
	ctx, cancel := context.WithTimeout(ctx, letterSearchTimeout)
	defer cancel()
	router := unexported.Router(w.client)
	topic := topics.DeadLetterTopic(w.cfg.Group)
	end := samsa.Offset(math.MaxInt64) // of the log when the search began; later dead letters must not prolong it
	for {
		_, info, err := router.LatestInfo(ctx, topic, 0)
		if errors.Is(err, samsa.ErrUnknownTopic) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		end = min(end, info.End)
		found, err := logread.FindLetters(ctx, router, topic, info.Start, info.HighWatermark, intent)
		switch {
		case err != nil:
			return nil, err
		case found[0] != nil:
			return letterOf(rec, samsa.Record{Key: found[0].Key, Value: found[0].Value, Headers: found[0].Headers}), nil
		case info.HighWatermark >= end:
			return nil, nil
		}
		if !sleep.For(ctx, letterReplicationDelay) {
			return nil, errLettersInFlight
		}
	}
}

// letterOf returns the dead letter that stored holds or deletes. It returns nil if that belongs to another
// record than rec, because hashes may collide, and offsets repeat after a topic has lost records.
func letterOf(rec, stored samsa.Record) *Letter {
	own := Letter{Record: rec}
	l, ok := decodeDeadLetter(stored)
	if stored.Value == nil {
		l = own
		ok = l.parseID(string(stored.Key))
	}
	samePosition := l.Record.Topic == rec.Topic && l.Record.Partition == rec.Partition && l.Record.Offset == rec.Offset
	if !ok || !samePosition || l.stored().Fingerprint() != own.stored().Fingerprint() {
		return nil
	}
	return &l
}

// retractAfterSuccess applies rule 4 until the runner stops. The success must be committed first, or the
// next owner would take the tombstone for the record's outcome.
func (w *deadLetterWriter) retractAfterSuccess(s *partitionState, rec samsa.Record, intent deadletter.Intent) {
	if !w.committer.awaitCommit(w.readCtx, s) {
		return
	}
	for backoff := minLetterSearchBackoff; w.readCtx.Err() == nil; backoff = nextSearchBackoff(backoff) {
		l, err := w.search(w.readCtx, rec, intent)
		if l != nil {
			err = w.delete(w.readCtx, l)
		}
		if err == nil {
			return
		}
		sleep.For(w.readCtx, backoff)
	}
}

func nextSearchBackoff(backoff time.Duration) time.Duration {
	return min(2*backoff, maxLetterSearchBackoff)
}
