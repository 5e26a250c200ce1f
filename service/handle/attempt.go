package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A result is what an attempt has come to. It is made before the runner's mu is locked, because it
// calls functions of the application.
type result struct {
	failed bool
	text   string        // of the error
	reason Reason        // why no other attempt may help; empty: it may
	later  bool          // the attempt does not count
	wait   time.Duration // before the next attempt

	forwarded bool // the letter went to another member, and no handler was called
}

// notStarted is the result of an attempt that was cancelled at the gate.
var notStarted = result{failed: true, later: true}

const (
	maxStagger    = 10 * time.Second // see isolate
	quickRewrites = 5                // failed writes of a dead letter before the waits grow
)

// judge returns the result of an attempt that has ended with err.
func (r *runner) judge(it *window.Item, err error) result {
	if err == nil {
		return result{}
	}
	res := result{failed: true, text: short(err)}
	var last *final
	var later *postponed
	switch {
	case errors.As(err, &last):
		res.reason = last.reason
	case errors.As(err, &later):
		res.later, res.wait = true, later.wait
		return res
	}
	res.wait = r.cfg.Backoff(it.Attempt)
	return res
}

// handle waits for the turn of an attempt, and runs it.
func (r *runner) handle(s *share, it *window.Item) {
	if it.Alone {
		r.isolate(s, it)
		return
	}
	generation, ok := r.gate.enter(s.admitting)
	if !ok {
		r.conclude(s, it, notStarted)
		return
	}
	defer r.gate.leave(generation)
	r.attempt(s, it)
}

// isolate runs a crash suspect alone. The attempt is committed first, so that it counts if the
// process ends. Its result is committed before any other handler can end the process.
func (r *runner) isolate(s *share, it *window.Item) {
	release := r.gate.isolate(s.admitting)
	defer release()
	defer context.AfterFunc(s.ctx, release)() // the handler may ignore its context
	if it.Attempt > 1 && r.staggered.CompareAndSwap(false, true) {
		// Handlers of other clients in this process have another gate. A random delay keeps their
		// suspects from running beside this one after every restart.
		select {
		case <-time.After(1 + rand.N(maxStagger)):
		case <-s.admitting.Done():
		}
	}
	if s.admitting.Err() != nil {
		r.conclude(s, it, notStarted)
		return
	}
	commit := func() {
		if err := r.commit(s.ctx, s); err != nil {
			r.cfg.Logger.Debug("commit of an isolated attempt failed", "topic", s.place.Topic, "partition", s.place.Partition, "error", err)
		}
	}
	r.mu.Lock()
	s.window.Charge(it, true)
	r.mu.Unlock()
	commit()
	defer commit()
	r.attempt(s, it)
}

// attempt is one attempt at one record.
func (r *runner) attempt(s *share, it *window.Item) {
	if r.isForeign(s, it) {
		r.conclude(s, it, r.forward(s, it))
		return
	}
	r.mu.Lock()
	crashed := s.window.Crashed(it)
	r.mu.Unlock()
	if crashed {
		r.conclude(s, it, r.judge(it, errCrashed))
		return
	}
	var res result
	returned := false
	defer func() {
		if !returned {
			res = r.judge(it, errExited)
		}
		r.conclude(s, it, res)
	}()
	res = r.call(s, it)
	returned = true
}

// call calls the handler. A panic becomes an error.
func (r *runner) call(s *share, it *window.Item) (res result) {
	defer func() {
		if p := recover(); p != nil {
			err := fmt.Errorf("panic: %v", p)
			res = r.judge(it, err)
			r.cfg.Logger.Warn("handler panicked", "topic", it.Record.Topic, "partition", it.Record.Partition, "offset", it.Record.Offset,
				"error", err, "stack", string(debug.Stack()))
		}
	}()
	defer s.count.timed()()
	ctx := context.WithValue(s.ctx, currentKey{}, &current{it.Record, it.Attempt})
	return r.judge(it, r.fn(ctx, it.Record))
}

// conclude takes in the result of an attempt, and starts the next handlers.
func (r *runner) conclude(s *share, it *window.Item, res result) {
	letter := r.letter(s, it, res)
	written := letter != nil && r.write(s, letter) == nil

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	became := wasPostponed
	unwritten := s.unwritten[it]
	delete(s.unwritten, it)
	switch {
	case !res.failed:
		s.window.Handled(now, it)
		if source := r.shares[samsa.TopicPartition{Topic: it.Record.Topic, Partition: it.Record.Partition}]; source != nil && s.requeue {
			source.window.KeySucceeded(it.Record.Key)
		}
		became = wasHandled
	case written:
		s.window.Buried(now, it, letter.Reason == ReasonAttempts || letter.Reason == ReasonCrash)
		became = wasBuried
	case letter == nil && s.ctx.Err() != nil: // the handler was interrupted
		s.window.Postponed(now, it, 0)
	case letter != nil:
		s.unwritten[it] = unwritten + 1
		if unwritten >= quickRewrites {
			res.wait = max(res.wait, backoff(unwritten-quickRewrites+2))
		}
		s.window.Postponed(now, it, res.wait)
	case res.later:
		s.window.Postponed(now, it, res.wait)
	default:
		s.window.Failed(now, it, res.wait)
		became = wasRetried
	}
	if !res.failed || written {
		r.account(s, -it.Bytes)
	}
	if s.gone && became != wasBuried { // another member gets the record
		became = wasPostponed
	}
	if !res.forwarded {
		s.count.add(became)
	}
	r.busy--
	if r.active[s.place]--; r.active[s.place] == 0 {
		delete(r.active, s.place)
	}
	if next := r.shares[s.place]; next != nil && next != s && next.strays > 0 {
		next.strays--
		r.offer(next)
	}
	r.throttle(s)
	r.offer(s)
	r.dispatch()
	r.changed.Broadcast()
}

// letter returns a dead letter, or nil if the record gets another attempt.
func (r *runner) letter(s *share, it *window.Item, res result) *Letter {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !res.failed || res.later || s.gone || s.ctx.Err() != nil || res.reason == "" && !s.window.Spent(it) {
		return nil
	}
	l := &Letter{Record: it.Record, Attempts: it.Attempt, Reason: cmp.Or(res.reason, ReasonAttempts), Error: res.text, Returns: it.Returns}
	if l.Reason == ReasonCrash {
		l.Attempts-- // this one has not begun
	}
	return l
}

// write writes a dead letter.
func (r *runner) write(s *share, l *Letter) error {
	ctx, cancel := context.WithTimeout(s.ctx, letterLimit)
	defer cancel()
	topic := r.cfg.Group + deadTopic
	err := r.ids.reserve(ctx, l)
	if errors.Is(err, samsa.ErrUnknownTopic) { // an operator has deleted it
		if err = createTopic(ctx, r.client, r.cfg.Group, topic); err == nil {
			err = r.ids.reserve(ctx, l)
		}
	}
	if err == nil {
		err = r.store(s.ctx, topic, l)
	}
	about := []any{
		"group", r.cfg.Group, "topic", l.Record.Topic, "partition", l.Record.Partition, "offset", l.Record.Offset,
		"attempts", l.Attempts, "reason", l.Reason, "error", l.Error,
	}
	if err != nil {
		level := slog.LevelWarn
		if errors.Is(err, samsa.ErrTooLarge) { // no retry helps
			level = slog.LevelError
		}
		r.cfg.Logger.Log(s.ctx, level, "dead letter not written; its record stays open", append(about, "refusal", err)...)
		return err
	}
	r.cfg.Logger.Error("record became a dead letter", about...)
	return nil
}

// store appends a letter to one of the group's topics.
func (r *runner) store(ctx context.Context, topic string, l *Letter) error {
	rec := l.record(r.cfg.Group)
	rec.Topic = topic
	altering, cancel := context.WithTimeout(ctx, letterLimit)
	defer cancel()
	return growIfTooLarge(altering, r.client, topic, func() error {
		_, err := r.letters.Send(ctx, rec)
		return err
	})
}
