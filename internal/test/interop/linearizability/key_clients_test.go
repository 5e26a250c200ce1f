package linearizability

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/stretchr/testify/assert"
)

const (
	eventTopic = "events"
	// keyRound aligns the calls of all clients, so that they overlap.
	keyRound = 250 * time.Millisecond
)

// Embedded clients write only the contended keys. So a deposed leader has no uncommitted records of
// the others, for which it would wait.
var (
	contendedKeys = []string{"ann", "bob", "cat"}
	accountKeys   = append([]string{"dan", "eve"}, contendedKeys...)
)

// A keyRecorder records the operations on all keys. It is safe for concurrent use.
type keyRecorder struct {
	mu         sync.Mutex // guards the fields below
	clock      int64      // logical, because many events share the same fake time
	operations map[string][]keyOperation
	ends       map[string]samsa.Offset // after the latest record of each key that any client has seen
	outdated   map[string]samsa.Offset // the record that was the latest before that one
	counts     map[string]int
}

func newKeyRecorder() *keyRecorder {
	return &keyRecorder{
		operations: make(map[string][]keyOperation),
		ends:       make(map[string]samsa.Offset),
		outdated:   make(map[string]samsa.Offset),
		counts:     make(map[string]int),
	}
}

func (r *keyRecorder) tick() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clock++
	return r.clock
}

func (r *keyRecorder) count(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[name]++
}

// add records an operation that returns now.
func (r *keyRecorder) add(key string, op keyOperation, outcome keyOutcome) {
	op.outcome = outcome
	op.end = r.tick()
	r.count(string(outcome))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.operations[key] = append(r.operations[key], op)
	for _, e := range op.events {
		if e.offset >= r.ends[key] {
			r.outdated[key] = r.ends[key] - 1
			r.ends[key] = e.offset + 1
		}
	}
}

// addWrite records an unconditional write, unless it has certainly failed.
func (r *keyRecorder) addWrite(key string, op keyOperation, err error) {
	if err == nil {
		r.add(key, op, keyStored)
	} else if errors.Is(err, samsa.ErrOutcomeUnknown) {
		r.add(key, op, keyUnknown)
	}
}

// latest passes offsets between clients, so that a deposed leader gets those of its successor.
func (r *keyRecorder) latest(key string) samsa.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ends[key] - 1
}

func (r *keyRecorder) outdatedOffset(key string) (_ samsa.Offset, exists bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	offset, exists := r.outdated[key]
	return offset, exists
}

// readHistory records a call of History for the records after last, unless it fails.
func (r *keyRecorder) readHistory(ctx context.Context, client *samsa.Client, key string, last samsa.Offset) error {
	op := keyOperation{last: last, call: r.tick()}
	for rec, err := range client.Topic(eventTopic).History(ctx, []byte(key), last+1) {
		if err != nil {
			return err
		}
		op.events = append(op.events, event{rec.Offset, string(rec.Value)})
	}
	r.add(key, op, keyRead)
	return nil
}

// A keyClient is one goroutine of a process. It shares the client and the producer with the others.
type keyClient struct {
	*keySite
	ctx      context.Context // ends when the process is killed
	client   *samsa.Client
	producer *samsa.Producer
	slot     int // unique in the process
	keys     []string
	rng      *rand.Rand

	unresolved map[string]keyOperation // for each key, a conditional send that must be repeated
}

// run calls step with random keys until the load stops, and then resolves its conditional sends.
func (c *keyClient) run(step func(ctx context.Context, key string)) {
	for c.awaitRound() {
		timeout := time.Second
		if c.rng.IntN(8) == 0 {
			timeout = upTo(c.rng, 50*time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(c.ctx, timeout)
		step(ctx, c.randomKey())
		cancel()
	}
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	for _, key := range accountKeys {
		if op, ok := c.unresolved[key]; ok && c.ctx.Err() == nil {
			c.sendIfUnchanged(ctx, key, op)
		}
		if op, ok := c.unresolved[key]; ok {
			assert.Error(c.t, c.ctx.Err(), "a healthy cluster has not resolved %+v", op)
			c.recorder.add(key, op, keyUnknown)
		}
	}
}

func (c *keyClient) awaitRound() bool {
	next := time.Now().Truncate(keyRound).Add(keyRound + upTo(c.rng, 40*time.Millisecond))
	return sleep.For(c.ctx, time.Until(next)) && !c.stopping.Load()
}

func (c *keyClient) randomKey() string { return c.keys[c.rng.IntN(len(c.keys))] }

// read calls History, or makes a conditional send that must conflict.
func (c *keyClient) read(ctx context.Context, key string) {
	if last, exists := c.recorder.outdatedOffset(key); exists && c.rng.IntN(4) == 0 {
		c.sendIfUnchanged(ctx, key, c.newConditionalSend(last, fmt.Sprint("outdated", c.recorder.tick())))
		return
	}
	last := max(c.recorder.latest(key)-samsa.Offset(c.rng.IntN(20)), -1)
	if c.rng.IntN(20) == 0 {
		last = -1
	}
	if err := c.recorder.readHistory(ctx, c.client, key, last); ctx.Err() == nil {
		assert.NoError(c.t, err)
	}
}

func (c *keyClient) write(ctx context.Context, key string) {
	op, isRepeated := c.unresolved[key]
	switch choice := c.rng.IntN(30); {
	case isRepeated:
		c.sendIfUnchanged(ctx, key, op)
	case choice == 0:
		c.transact(key)
	case choice < 7:
		c.send(ctx, key, nil)
	case choice == 7: // usually another key's record, an aborted one, or beyond the end
		last := max(c.recorder.latest(key)+samsa.Offset(c.rng.IntN(9)-4), -1)
		c.sendIfUnchanged(ctx, key, c.newConditionalSend(last, fmt.Sprint("guess", c.recorder.tick())))
	default: // the same slot of another process sends equal records
		last := c.recorder.latest(key)
		c.sendIfUnchanged(ctx, key, c.newConditionalSend(last, fmt.Sprint("slot", c.slot, "after", last)))
	}
}

func (c *keyClient) newConditionalSend(last samsa.Offset, name string) keyOperation {
	op := keyOperation{isConditional: true, last: last, call: c.recorder.tick()}
	for i := range 1 + (int(last)+1+c.slot)%3 {
		op.events = append(op.events, event{unreported, fmt.Sprint(name, ".", i)})
	}
	return op
}

func eventRecord(key string, e event) samsa.Record {
	return samsa.Record{Topic: eventTopic, Key: []byte(key), Value: []byte(e.value)}
}

// sendIfUnchanged records a call and its repetitions as one operation. So if a repetition reports
// a conflict with the call's own records, no operation has stored them.
func (c *keyClient) sendIfUnchanged(ctx context.Context, key string, op keyOperation) {
	var recs []samsa.Record
	for _, e := range op.events {
		recs = append(recs, eventRecord(key, e))
	}
	stored, err := c.producer.SendIfUnchanged(ctx, op.last, recs)
	isUnknown := errors.Is(err, samsa.ErrOutcomeUnknown)
	switch {
	case err == nil:
		for i, rec := range stored {
			op.events[i].offset = rec.Offset
		}
		c.recorder.add(key, op, keyStored)
	case errors.Is(err, samsa.ErrConflict):
		assert.False(c.t, isUnknown, "a conflict is a known outcome: %v", err)
		c.recorder.add(key, op, keyConflict)
	case errors.Is(err, samsa.ErrOutOfRange):
		c.recorder.add(key, op, keyOutOfRange)
		if isUnknown { // a late request may find that the offset has become valid
			c.recorder.add(key, op, keyUnknown)
		}
	default:
		assert.Error(c.t, ctx.Err(), "SendIfUnchanged has failed early: %v", err)
		if isUnknown {
			c.recorder.count("unknown, to be repeated")
			c.unresolved[key] = op
		}
		return
	}
	delete(c.unresolved, key)
}

func (c *keyClient) newWrite(prefix string) keyOperation {
	call := c.recorder.tick()
	return keyOperation{call: call, events: []event{{unreported, fmt.Sprint(prefix, call)}}}
}

func (c *keyClient) send(ctx context.Context, key string, headers []samsa.Header) {
	op := c.newWrite("plain")
	rec := eventRecord(key, op.events[0])
	rec.Headers = headers
	stored, err := c.producer.Send(ctx, rec)
	if err == nil {
		op.events[0].offset = stored.Offset
	}
	c.recorder.addWrite(key, op, err)
}

// pad grows the partitions, because an index writes a run only after 256 KiB.
func (c *keyClient) pad(ctx context.Context, key string) {
	if c.rng.IntN(2) == 0 {
		c.send(ctx, "padding of "+key, []samsa.Header{{Key: "padding", Value: make([]byte, 64<<10)}})
	}
}

var errAbortedByClient = errors.New("aborted by the client")

// transact writes one or two records in a transaction, which may stay open for a while, or abort.
func (c *keyClient) transact(key string) {
	ctx, cancel := context.WithTimeout(c.ctx, killedTimeout)
	defer cancel()
	transactor, err := c.client.NewTransactor(samsa.TransactorConfig{Timeout: killedTimeout})
	if err != nil {
		return // the process was killed
	}
	defer transactor.Close()
	keys := []string{key, c.randomKey()}[:1+c.rng.IntN(2)]
	var writes []keyOperation
	err = transactor.Do(ctx, func(tx *samsa.Tx) error {
		for i, key := range keys {
			writes = append(writes, c.newWrite("tx"))
			if err := errors.Join(tx.Send(eventRecord(key, writes[i].events[0])), tx.Flush()); err != nil {
				return err
			}
			if c.rng.IntN(3) == 0 {
				sleep.For(ctx, upTo(c.rng, time.Second))
			}
		}
		if c.rng.IntN(3) == 0 {
			return errAbortedByClient
		}
		return nil
	})
	for i, op := range writes {
		c.recorder.addWrite(keys[i], op, err)
	}
	c.recorder.count("transactions")
}
