package handle

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// A changed value is output of its key's home partition, so the rules of the outbox cover state:
//
//   - The transaction has the home's position. It fails if the member has lost that partition, and the
//     next owner waits for its verdict.
//   - No later result in that partition is committed before it, even one that has only read the value.
//   - If it is discarded, the partition is dropped, and with it the store.

// batchBytes keeps the batches of a transaction small, because a cache miss reads the whole batch of its value.
// With the index, misses are the rule for a large state.
func (l *stateLayout) batchBytes() int {
	if l.Indexed {
		return 8 << 10
	}
	return 32 << 10
}

var noOutput = new(outputChunk)

// acceptResult adds the effects of an attempt with output or state to the outbox, like accept.
// The caller must hold the monitor.
func (o *outbox) acceptResult(s *partitionState, res *attemptResult, now time.Time) (accepted bool) {
	call, output := res.state, res.output
	switch {
	case call == nil:
		return o.accept(output, attempt{partition: s})
	case res.failed && !res.letterWritten:
		return true
	}
	if output == nil {
		// The tombstone of a job is fenced only in a transaction. Otherwise a former owner could finish
		// the job on the basis of an outdated value.
		mayBeJob := s.wait.index != nil
		if !call.changed && len(call.letters) == 0 && call.home == s && !mayBeJob {
			return true
		}
		output = noOutput
	}
	home := call.home
	if home == nil {
		home = s
	}
	if !o.accept(output, attempt{partition: s}, attempt{partition: home}) {
		return false
	}
	if call.changed {
		o.putState(home, call.key, call.previous, &call.record)
	}
	if call.receipt != "" {
		key := home.state.store.AddReceipt(now, call.receipt)
		o.putState(home, key, keystate.Version{}, &samsa.Record{Topic: o.layout.State, Partition: home.tp.Partition, Offset: -1, Key: []byte(key)})
	}
	o.addAddressed(call.letters...)
	if o.isBacklogged() {
		o.urgent.fire()
	}
	return true
}

func (o *outbox) putState(home *partitionState, key string, previous keystate.Version, rec *samsa.Record) {
	o.updates++
	if growth := home.state.store.Put(key, previous, rec); growth != 0 {
		o.bytes += growth
		o.barrier.add([]samsa.Record{{Topic: o.layout.State}})
	}
}

func (o *outbox) addAddressed(recs ...samsa.Record) {
	for i := range recs {
		o.addressed, o.bytes = append(o.addressed, recs[i]), o.bytes+recordOverheadBytes+recordSize(&recs[i])
	}
}

// beginStateWrite adds the changed values of a partition to t, and its mark if it has none. The caller must
// hold the monitor.
func (o *outbox) beginStateWrite(t *transaction, s *partitionState) {
	if store := s.state.store; store != nil {
		t.values = store.BeginWrite(t.values)
	}
	if o.layout != nil && !o.marked[s.tp] {
		if mark, needed := o.layout.Mark(s.tp); needed {
			t.addressed = append(t.addressed, mark)
		}
	}
}

// completeStateWrite follows the commit of t. The caller must hold the monitor.
func (o *outbox) completeStateWrite(t *transaction) {
	if o.layout == nil {
		return
	}
	values := t.values
	for _, s := range t.partitions {
		o.marked[s.tp] = true
		if store := s.state.store; store != nil {
			values = store.CompleteWrite(values)
		}
	}
}

// writeState adds the records of RunState to a transaction, and sets the offsets of t.values.
func (c *outputCommitter) writeState(tx *samsa.Tx, t *transaction) error {
	if c.layout == nil {
		return nil
	}
	if err := tx.Send(t.addressed...); err != nil {
		return err
	}
	if err := unexported.StoreInTransaction(tx, t.values); err != nil {
		return err
	}
	return c.layout.Check() // the values may have gone to a new topic of the same name
}

// validateState returns an error if the records of RunState in t can no longer be committed.
func (c *outputCommitter) validateState(ctx context.Context, t *transaction) error {
	if c.layout == nil {
		return nil
	}
	if err := c.layout.Check(); err != nil {
		return err
	}
	return c.validateOutput(ctx, slices.Concat(t.values, t.addressed))
}

// Back to back, the transactions of a hot key would spend a third of the CPU time on values that are
// outdated at once. These pauses grow to their maximum if keys are overwritten 5,000 times per second,
// and vanish at lower rates.
const (
	pausePerSupersededUpdate = 200 * time.Microsecond
	minHotKeyPause           = time.Millisecond
	maxHotKeyPause           = 100 * time.Millisecond
)

// pauseForHotKeys delays the transaction after t, unless someone waits for it.
func (o *outbox) pauseForHotKeys(ctx context.Context, t *transaction) {
	pause := min(time.Duration(t.updates-len(t.values))*pausePerSupersededUpdate, maxHotKeyPause)
	if pause < minHotKeyPause {
		return
	}
	sleep.UntilEvent(ctx, o.urgent, pause)
}
