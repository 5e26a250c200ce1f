package handle

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A BatchFunc handles several records in one call. It returns nil if all of them are handled, or
// [Results] to give each one its own result. Any other error, or a panic, is the result of every
// record. The results mean the same as those of a [Func].
//
// The records may come from different topics and partitions, but no two of them have the same key in
// the same partition. The context is canceled when one of the results can no longer be committed, and
// [Current] returns the first record. Output from [Send] belongs to the whole batch.
type BatchFunc func(ctx context.Context, recs []samsa.Record) error

// RunBatch is like [Run], but passes up to Config.BatchSize records to each call of fn, and runs up
// to Config.Workers calls concurrently.
//
// RunBatch does not wait for a batch to fill. Batches grow while all workers are busy, or while
// Config.Rate holds them back. Retries run in smaller and smaller batches, and the last one alone, so
// that a record which fails its whole batch does not turn the others into dead letters. With Attempts 1,
// such a failure does not count, and each record of the batch is passed to fn once more, alone.
func RunBatch(ctx context.Context, client *samsa.Client, cfg Config, fn BatchFunc) error {
	if fn == nil {
		return errNilHandler
	}
	return run(ctx, client, cfg, handlers{batch: fn, single: func(ctx context.Context, rec samsa.Record) error {
		results, _ := splitResults(fn(ctx, []samsa.Record{rec}), 1)
		return results[0]
	}})
}

// batchLimit returns the size of the largest batch in which a record may make the given attempt.
func (c *Config) batchLimit(it *window.Item, attempt int) int {
	if it.Unbatched || attempt > 1 && attempt == c.Attempts {
		return 1
	}
	return max(c.BatchSize>>(attempt-1), 1)
}

// fillBatch starts the attempts that can share a call with first. The caller must hold r.mu.
func (r *runner) fillBatch(first attempt, now time.Time) (batch []attempt) {
	batch = append(batch, first)
	for limit := min(r.cfg.batchLimit(first.item, first.item.Attempt), r.maxBatchSize); len(batch) < limit && r.runQueue.head != nil; {
		s := r.runQueue.head
		r.deferClaimedKeys(s, now)
		if number, alone, ok := s.window.Peek(now); ok && (alone || r.cfg.batchLimit(s.window.Next(), number) <= len(batch)) {
			break
		}
		if a := r.startFirstInQueue(now); a.item != nil {
			batch, limit = append(batch, a), min(limit, r.cfg.batchLimit(a.item, a.item.Attempt))
		}
	}
	return batch
}

// runBatch makes one attempt for each record of a batch. It returns the worker's next attempt.
func (r *runner) runBatch(batch []attempt) (next attempt) {
	results := slices.Repeat([]attemptResult{resultNotStarted}, len(batch))
	finish := func() attempt {
		for i, a := range batch[:len(batch)-1] {
			r.finishAttemptInBatch(a.partition, a.item, results[i])
		}
		last := batch[len(batch)-1]
		return r.finishAttempt(last.partition, last.item, results[len(batch)-1])
	}
	generation, ok := r.isolationLock.lockShared(batch[0].partition.attemptStartCtx)
	if !ok {
		return finish()
	}
	defer r.isolationLock.unlockShared(generation)

	var handled []attempt // the part of batch that the handler gets
	var indexes []int
	for i, a := range batch {
		var decided bool
		if results[i], decided = r.resultWithoutHandler(a.partition, a.item); !decided {
			handled, indexes = append(handled, a), append(indexes, i)
			results[i] = attemptResult{}
		}
	}
	if len(handled) == 0 {
		return finish()
	}
	returned := false
	defer func() {
		if !returned { // this goroutine is exiting, so another one takes its place
			for _, i := range indexes {
				results[i] = resultOf(errGoexit)
				results[i].sharedWithBatch = len(handled) > 1
			}
			go r.work(finish())
		}
	}()
	handlerResults, output := r.callBatchHandler(handled)
	returned = true
	if output != nil {
		for i, a := range batch {
			if !slices.Contains(indexes, i) {
				r.finishAttemptInBatch(a.partition, a.item, results[i])
			}
		}
		return r.finishBatchWithOutput(handled, handlerResults, output)
	}
	for k, res := range handlerResults {
		results[indexes[k]] = res
	}
	return finish()
}

// finishBatchWithOutput applies the results of a handler call that has used Send, and returns the worker's
// next attempt. Its records are completed together, or not at all.
func (r *runner) finishBatchWithOutput(batch []attempt, results []attemptResult, output *outputChunk) (next attempt) {
	var succeeded []attempt
	for i, a := range batch {
		if results[i].failed {
			r.finishAttemptInBatch(a.partition, a.item, results[i])
		} else {
			succeeded = append(succeeded, a)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	res, now := resultNotStarted, time.Now()
	switch {
	case len(succeeded) == len(batch):
		if r.maxBatchSize = min(r.maxBatchSize+1, r.cfg.BatchSize); r.acceptOutput(output, batch...) {
			res = attemptResult{}
		}
	case len(succeeded) > 0: // if failures are frequent, only a smaller batch can succeed
		r.maxBatchSize = min(r.maxBatchSize, len(batch)/2)
	}
	for _, a := range succeeded {
		r.applyResult(a.partition, a.item, res, now)
	}
	return r.releaseWorker(now)
}

// callBatchHandler calls the handler, and converts a panic into failed results.
func (r *runner) callBatchHandler(batch []attempt) (results []attemptResult, output *outputChunk) {
	ctx, cancel := context.WithCancel(r.handlerCtx)
	defer cancel()
	recs, partitions := make([]samsa.Record, len(batch)), make(map[*partitionState]bool)
	for i, a := range batch {
		if recs[i] = a.item.Record; !partitions[a.partition] {
			partitions[a.partition] = true
			defer context.AfterFunc(a.partition.ctx, cancel)()
		}
	}
	limited, cancelTimeout := r.withTimeout(ctx)
	defer cancelTimeout()
	convert := func(err error) {
		errs, shared := splitResults(err, len(batch))
		shared = shared || limited.Err() != nil // one slow record may have used up the time of the others
		results = make([]attemptResult, len(batch))
		for i, err := range errs {
			results[i] = resultOf(r.explainTimeout(limited, err))
			results[i].sharedWithBatch = shared && len(batch) > 1
			if results[i].failed && ctx.Err() != nil { // another partition may have canceled the call
				results[i] = resultNotStarted
			}
		}
	}
	first := batch[0]
	call := &attemptContext{Context: limited, rec: &first.item.Record, attempt: first.item.Attempt, runner: r}
	defer func() {
		output = call.output.end()
		if p := recover(); p != nil {
			err := fmt.Errorf("panic: %v", p)
			convert(err)
			r.logPanic(first.item, err)
		}
	}()
	defer first.partition.counters.startTimer()()
	convert(r.handlers.batch(call, recs))
	return results, nil // the deferred function sets output
}
