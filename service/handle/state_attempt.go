package handle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/keystate"
)

const (
	stateFetchTimeout = 30 * time.Second
	stateRetryDelay   = time.Second // after a failure that is not the record's fault
	fullStateDelay    = time.Minute // for a new key of a state that has too many
)

type stateCallKey struct{}

// A stateCall collects the effects of one attempt of RunState, which reach the outbox only if the attempt
// finishes its record. It is the parent of the handler's context.
type stateCall struct {
	context.Context
	workers *workers
	source  *partitionState // has the record
	home    *partitionState // has the key's store; nil if the record is not handled here
	key     string

	record   samsa.Record // the key's value before the call, or after it if changed is set
	changed  bool
	previous keystate.Version // of record, before the call
	shared   keystate.Call
	receipt  string         // identifies a dead letter that was sent back
	letters  []samsa.Record // for the dead-letter and forward topics, with their partitions

	value any // the *S that the handler gets
	codec *stateCodec
}

func (c *stateCall) Value(key any) any {
	switch key.(type) {
	case stateCallKey, keystate.ChangeKey:
		return c
	case keystate.CallKey:
		return &c.shared
	}
	return c.Context.Value(key)
}

// HasChanged implements [keystate.HasChanged].
func (c *stateCall) HasChanged() bool {
	return c.shared.Deleted.Load() || c.codec.differs(c.record, c.value)
}

// runStateAttempt is runAttempt for RunState.
func (w *workers) runStateAttempt(s *partitionState, it *window.Item) (next attempt) {
	call := &stateCall{Context: s.ctx, workers: w, source: s, key: it.Key()}
	finish := func(res attemptResult) attempt {
		res.state = call
		return w.finishAttempt(s, it, res)
	}
	if res, done := call.prepare(s, it); done {
		return finish(res)
	}
	returned := false
	defer func() {
		if !returned { // this goroutine is exiting, so another one takes its place
			go w.work(finish(resultOf(errGoexit)))
		}
	}()
	res := w.callHandler(call, s, it)
	returned = true
	return finish(res)
}

// prepare reads the value of the record's key, or completes the attempt without the handler.
func (c *stateCall) prepare(s *partitionState, it *window.Item) (res attemptResult, done bool) {
	w := c.workers
	if w.requeuer.needsForwardingToOtherMember(s, it) || isBookkeeping(w.client, &it.Record) {
		return w.resultWithoutHandler(s, it)
	}
	if err := w.layout.checkRecord(it); err != nil {
		return resultOf(Permanent(err)), true
	}
	number := w.layout.Home([]byte(c.key))
	home, ok := w.layout.homeOf(s.tp)
	if !ok || home.Partition != number {
		if res, done := w.resultWithoutHandler(s, it); done {
			return res, true
		}
		if err := c.addLetter(w.layout.forward.Config.Name, number, &Letter{Record: it.Record, Returns: it.Returns}); err != nil {
			return resultOf(fmt.Errorf("forward the record to the owner of its key: %w", err)), true
		}
		return attemptResult{forwardedToOtherMember: true}, true
	}
	if c.home = s; s.isRequeueTopic {
		w.mu.Lock()
		c.home = s.state.keeper.loadedHome(home)
		w.mu.Unlock()
		if c.home == nil {
			return resultNotStarted, true
		}
	}
	repeated, err := c.acknowledgeLetter(it)
	if err == nil && !repeated {
		err = c.read()
	}
	switch {
	case c.home.ctx.Err() != nil: // its store may be closed
		return resultNotStarted, true
	case err != nil:
		if errors.Is(err, keystate.ErrStale) {
			w.abort(fmt.Errorf("%w: %w", errRejoin, err))
		}
		err = unexported.Router(w.client).Explain(c.home.ctx, err, cluster.OnTopics(w.layout.State))
		return resultOf(Later(stateRetryDelay, fmt.Errorf("state of key %.100q: %w", c.key, err))), true
	case repeated:
		return attemptResult{}, true
	}
	return w.resultWithoutHandler(s, it)
}

// checkRecord returns an error if a record cannot have state.
func (l *stateLayout) checkRecord(it *window.Item) error {
	switch {
	case it.Record.Topic != l.Input:
		return fmt.Errorf("state %q takes only records of topic %q; send the record there", l.State, l.Input)
	case it.Record.Key == nil:
		return fmt.Errorf("the record has no key, which state %q needs; send it again with one", l.State)
	case keystate.IsReserved(it.Key()):
		return fmt.Errorf("key %.100q is reserved in state %q; send the record again with another one", it.Key(), l.State)
	}
	return nil
}

// acknowledgeLetter makes a dead letter count once, even if it is sent back twice. The receipt catches the
// copies that arrive soon. Deleting the dead letter, which an interrupted SendBack has left, prevents later ones.
func (c *stateCall) acknowledgeLetter(it *window.Item) (repeated bool, err error) {
	if it.Returns == 0 {
		return false, nil
	}
	l := Letter{Record: it.Record, Returns: it.Returns - 1}
	c.receipt = fmt.Sprintf("%s/%x", l.ID(), l.stored().Fingerprint())
	if repeated, err := c.hasReceipt(); repeated || err != nil {
		return repeated, err
	}
	ctx, cancel := context.WithTimeout(c, deadLetterWriteTimeout)
	defer cancel()
	switch err := c.workers.deadLetters.ids.reserveUniqueID(ctx, &l); {
	case err == nil:
		c.letters = append(c.letters, samsa.Record{Topic: topics.DeadLetterTopic(c.workers.cfg.Group), Key: []byte(l.ID())})
	case !errors.Is(err, samsa.ErrUnknownTopic):
		return false, err
	}
	return false, nil
}

func (c *stateCall) hasReceipt() (bool, error) {
	ctx, cancel := context.WithTimeout(c, stateFetchTimeout)
	defer cancel()
	return c.workers.layout.HasReceipt(ctx, c.home.state.store, c.home.tp.Partition, c.receipt, c.upcomingKeys)
}

// read sets c.record, from the state topic if the value is not in memory.
func (c *stateCall) read() (err error) {
	store := c.home.state.store
	var cached bool
	if c.record, cached = store.Get(c.key); !cached {
		ctx, cancel := context.WithTimeout(c, stateFetchTimeout)
		defer cancel()
		c.record, err = c.workers.layout.Read(ctx, store, c.home.tp.Partition, c.key, c.upcomingKeys)
	}
	c.previous = keystate.VersionOf(&c.record)
	return err
}

// upcomingKeys returns the keys that the record's partition is about to read. It acquires the monitor.
func (c *stateCall) upcomingKeys() (keys []string) {
	c.workers.mu.Lock()
	defer c.workers.mu.Unlock()
	return c.source.window.RunnableKeys()
}

// update sets the key's new value, or deletes the key if value is nil. It fails if the value could not be
// committed, so that one key cannot hold up the transactions of all.
func (c *stateCall) update(value []byte, headers []samsa.Header) error {
	w, old := c.workers, c.record.Value
	switch {
	case (old == nil) == (value == nil) && bytes.Equal(old, value) && (value == nil || !c.changesTimers()):
		return nil
	case old == nil:
		if err := c.home.state.keeper.admitKey(); err != nil {
			return Later(fullStateDelay, fmt.Errorf("state %q has no space for a new key: %w", w.layout.State, err))
		}
	}
	n := len(c.key)
	data := append(append(make([]byte, 0, n+len(value)), c.key...), value...) // the handler may still refer to value
	c.record = samsa.Record{Topic: w.layout.State, Partition: c.home.tp.Partition, Offset: -1, Key: data[:n:n], Headers: headers}
	if value != nil {
		c.record.Value, c.record.Headers = data[n:], keystate.WithTimers(headers, c.shared.Timers)
	}
	switch err := unexported.ValidateRecord(c, w.outputCommitter.validator, &c.record); {
	case errors.Is(err, samsa.ErrTooLarge):
		return fmt.Errorf("state of key %.100q: %w; keep less in the value, or raise MaxBatchBytes of topic %q", c.key, err, w.layout.State)
	case err != nil:
		return Later(stateRetryDelay, fmt.Errorf("state of key %.100q: %w", c.key, err))
	}
	c.changed = true
	return nil
}

func (c *stateCall) changesTimers() bool {
	return !bytes.Equal(c.shared.Timers, keystate.TimersOf(&c.record))
}

// addLetter adds a dead letter or a forwarded record. Outside the transaction, a crash could leave both
// that copy and the unfinished original, and the record would count twice.
func (c *stateCall) addLetter(topic string, p samsa.PartitionID, l *Letter) error {
	w := c.workers
	rec := l.encode(w.cfg.Group)
	rec.Topic, rec.Partition = topic, p
	ctx, cancel := context.WithTimeout(c, deadLetterWriteTimeout)
	defer cancel()
	err := sendRaisingBatchLimit(ctx, w.client, topic, func() error { return unexported.ValidateRecord(ctx, w.outputCommitter.validator, &rec) })
	if err == nil {
		c.letters = append(c.letters, rec)
	}
	return err
}
