package handle

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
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
//
// [Permanent] for a whole batch makes all its records dead letters, unless it is one of several joined
// errors.
func RunBatch(ctx context.Context, client *samsa.Client, cfg Config, fn BatchFunc) error {
	if fn == nil {
		return errNilHandler
	}
	return run(ctx, client, cfg, handlers{batch: fn, single: func(ctx context.Context, rec samsa.Record) error {
		results, _ := splitResults(fn(ctx, []samsa.Record{rec}), 1)
		return results[0]
	}})
}

// runBatch makes one attempt for each record of a batch. It returns the worker's next attempt.
func (w *workers) runBatch(batch []attempt) (next attempt) {
	results := slices.Repeat([]attemptResult{resultNotStarted}, len(batch))
	finish := func() attempt {
		for i, a := range batch[:len(batch)-1] {
			w.finishAttemptInBatch(a.partition, a.item, results[i])
		}
		last := batch[len(batch)-1]
		return w.finishAttempt(last.partition, last.item, results[len(batch)-1])
	}
	generation, ok := w.admit(batch...)
	if !ok {
		return finish()
	}
	defer w.isolationLock.unlockShared(generation)

	var handled []attempt // the part of batch that the handler gets
	var indexes []int
	for i, a := range batch {
		var decided bool
		if results[i], decided = w.resultWithoutHandler(a.partition, a.item); !decided {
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
			go w.work(finish())
		}
	}()
	handlerResults, output := w.callBatchHandler(handled)
	returned = true
	if output != nil {
		for i, a := range batch {
			if !slices.Contains(indexes, i) {
				w.finishAttemptInBatch(a.partition, a.item, results[i])
			}
		}
		return w.finishBatchWithOutput(handled, handlerResults, output)
	}
	for k, res := range handlerResults {
		results[indexes[k]] = res
	}
	return finish()
}

// finishBatchWithOutput applies the results of a handler call that has used Send, and returns the worker's
// next attempt. Its records are completed together, or not at all.
func (w *workers) finishBatchWithOutput(batch []attempt, results []attemptResult, output *outputChunk) (next attempt) {
	var succeeded []attempt
	for i, a := range batch {
		if results[i].failed {
			w.finishAttemptInBatch(a.partition, a.item, results[i])
		} else {
			succeeded = append(succeeded, a)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outbox.awaitCapacity(batch[0].partition)
	res, now := resultNotStarted, time.Now()
	w.dispatcher.adaptBatchSize(len(batch), len(succeeded))
	accepted := len(succeeded) == len(batch) && !slices.ContainsFunc(batch, attempt.isCanceled) && w.outbox.accept(output, batch...)
	if accepted {
		res = attemptResult{}
	}
	for _, a := range succeeded {
		w.applyResult(a.partition, a.item, res, now)
	}
	return w.dispatcher.releaseWorker(now)
}

// callBatchHandler calls the handler, and converts a panic into failed results.
func (w *workers) callBatchHandler(batch []attempt) (results []attemptResult, output *outputChunk) {
	ctx, cancel := context.WithCancel(w.handlerCtx)
	defer cancel()
	recs, partitions := make([]samsa.Record, len(batch)), make(map[*partitionState]bool)
	for i, a := range batch {
		interruptOf(a.item).attach(&cancel)
		if recs[i] = a.item.Record; !partitions[a.partition] {
			partitions[a.partition] = true
			defer context.AfterFunc(a.partition.ctx, cancel)()
		}
	}
	limited, cancelTimeout := w.withTimeout(ctx)
	defer cancelTimeout()
	convert := func(err error) {
		errs, shared := splitResults(err, len(batch))
		shared = shared || limited.Err() != nil // one slow record may have used up the time of the others
		results = make([]attemptResult, len(batch))
		for i, err := range errs {
			results[i] = resultOf(w.explainTimeout(limited, err))
			results[i].sharedWithBatch = shared && len(batch) > 1
			if results[i].failed && ctx.Err() != nil { // another partition may have canceled the call
				results[i] = resultNotStarted
			}
		}
	}
	first := batch[0]
	parent := scheduler.WithBatch(limited, recs)
	call := &attemptContext{Context: parent, rec: &first.item.Record, attempt: first.item.Attempt, committer: w.outputCommitter}
	defer func() {
		output = call.output.end()
		if p := recover(); p != nil {
			err := fmt.Errorf("panic: %v", p)
			convert(err)
			w.logPanic(first.item, err)
		}
	}()
	defer first.partition.counters.startTimer()()
	convert(w.handlers.batch(call, recs))
	return results, nil // the deferred function sets output
}
