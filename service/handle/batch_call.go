package handle

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// A batchCall is one call of the function of RunBatch or RunOrderedBatch.
type batchCall struct {
	entries []batchEntry   // those of a key are adjacent, and in order
	passed  []*batchEntry  // those that the handler gets
	records []samsa.Record // of passed
	decoder batchDecoder   // has the values of passed; nil for RunBatch
	output  *outputChunk   // what the handler has passed to Send, or nil
}

// A batchEntry is an attempt of a batch, with its result.
type batchEntry struct {
	attempt
	res    attemptResult
	passed bool
}

type batchCallKey struct{}

// CurrentBatch returns the records of a handler's call, in the order of its values. They must not be modified.
// If ctx is not a handler's context or derived from one, it returns nil.
func CurrentBatch(ctx context.Context) []samsa.Record {
	if c, ok := ctx.Value(batchCallKey{}).(*batchCall); ok {
		return c.records
	}
	if rec, attempt := Current(ctx); attempt > 0 {
		return []samsa.Record{rec}
	}
	return nil
}

// runBatch makes one attempt for each record of a batch. It returns the worker's next attempt.
func (w *workers) runBatch(batch []attempt) (next attempt) {
	c := &batchCall{entries: make([]batchEntry, len(batch))}
	for i, a := range batch {
		c.entries[i] = batchEntry{attempt: a, res: resultNotStarted}
	}
	finish := w.finishBatch
	if w.ordersBatches {
		finish, c.decoder = w.finishOrderedBatch, w.handlers.newDecoder(len(batch))
	}
	generation, ok := w.admit(batch...)
	if !ok {
		return finish(c)
	}
	defer w.isolationLock.unlockShared(generation)

	returned := false
	defer func() {
		if !returned { // this goroutine is exiting, so another one takes its place
			go w.work(finish(c))
		}
	}()
	w.chooseRecords(c)
	if len(c.passed) > 0 {
		w.callBatchHandler(c)
	}
	returned = true
	return finish(c)
}

// chooseRecords sets the records that the handler gets. It must not see those behind an unfinished one of their key.
func (w *workers) chooseRecords(c *batchCall) {
	c.passed, c.records = make([]*batchEntry, 0, len(c.entries)), make([]samsa.Record, 0, len(c.entries))
	ctx := &attemptContext{Context: w.handlerCtx, committer: w.outputCommitter}
	keyHasStopped := false
	for i := range c.entries {
		e := &c.entries[i]
		if keyHasStopped = keyHasStopped && e.followsKey; keyHasStopped {
			continue
		}
		if res, decided := w.resultWithoutHandler(e.partition, e.item); decided {
			e.res = res
		} else if c.decoder == nil || w.decode(ctx, c, e) {
			e.res, e.passed = resultNotStarted, true
			c.passed, c.records = append(c.passed, e), append(c.records, e.item.Record)
		}
		keyHasStopped = !e.passed && !e.res.isPlainSuccess()
	}
}

// callBatchHandler calls the handler, and sets the results and the output. A panic fails the whole call.
func (w *workers) callBatchHandler(c *batchCall) {
	ctx, cancel := context.WithCancel(w.handlerCtx)
	defer cancel()
	partitions := make(map[*partitionState]bool)
	for _, e := range c.passed {
		interruptOf(e.item).attach(&cancel)
		if !partitions[e.partition] {
			partitions[e.partition] = true
			defer context.AfterFunc(e.partition.ctx, cancel)()
		}
	}
	limited, cancelTimeout := w.withTimeout(ctx)
	defer cancelTimeout()
	first, current := c.passed[0], &c.passed[0].item.Record
	if w.ordersBatches {
		current = firstWithSharedHeaders(c.records)
	}
	parent := context.WithValue(scheduler.WithBatch(limited, c.records), batchCallKey{}, c)
	call := &attemptContext{Context: parent, rec: current, attempt: first.item.Attempt, committer: w.outputCommitter}
	setResults := func(err error) { w.setResults(limited, c, err, ctx.Err() != nil) }
	returned := false
	defer func() {
		c.output = call.output.end()
		if p := recover(); p != nil {
			err := fmt.Errorf("panic: %v", p)
			setResults(err)
			w.logPanic(first.item, err)
		} else if !returned {
			setResults(errGoexit)
		}
	}()
	first.partition.counters.addBatch(len(c.passed))
	defer first.partition.counters.startTimer()()
	setResults(w.handlers.batch(call, c.records))
	returned = true
}

// setResults converts the error of a call. limited is its context with the timeout.
func (w *workers) setResults(limited context.Context, c *batchCall, err error, canceled bool) {
	errs, shared := splitResults(err, len(c.passed))
	shared = shared || limited.Err() != nil // one slow record may have used up the time of the others
	for i, e := range c.passed {
		e.res = resultOf(w.explainTimeout(limited, errs[i]))
		e.res.sharedWithBatch = shared && len(c.passed) > 1
		if e.res.failed && canceled { // another partition may have canceled the call
			e.res = resultNotStarted
		}
	}
}

// acceptBatchOutput takes the output of a call if all its records have succeeded. The caller must hold the monitor,
// and then complete them before it releases that.
func (w *workers) acceptBatchOutput(c *batchCall) (accepted bool) {
	if slices.ContainsFunc(c.passed, func(e *batchEntry) bool { return e.res.failed }) {
		return false
	}
	w.outbox.awaitCapacity(c.passed[0].partition)
	attempts := make([]attempt, len(c.passed))
	for i, e := range c.passed {
		attempts[i] = e.attempt
	}
	return !slices.ContainsFunc(attempts, attempt.isCanceled) && w.outbox.accept(c.output, attempts...)
}
