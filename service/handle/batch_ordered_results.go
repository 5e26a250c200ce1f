package handle

import (
	"slices"
	"time"
)

// The results of an ordered batch follow these rules:
//
//  1. Those of a key apply in order, until a record is neither handled nor dead. The later ones are put back.
//  2. An error of the whole call counts for no record. They are put back, and continue in batches of half the size.
//  3. Later for the whole call pauses the dispatcher instead, unless a limit has refused some record.
//  4. Output is accepted only if all records have succeeded. Otherwise the successes are put back, and each failed
//     record continues alone, or it would keep them from ever succeeding.

// finishOrderedBatch applies the results of a call of RunOrderedBatch, and returns the worker's next attempt.
func (w *workers) finishOrderedBatch(c *batchCall) (next attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(c.passed) > 0 {
		w.paceBatches(c.passed)
	}
	if c.output != nil && !w.acceptBatchOutput(c) {
		repeatWithoutOutput(c.passed)
	}
	var unfinished [][]batchEntry
	now := time.Now()
	for rest := c.entries; len(rest) > 0; { // the monitor stays held, because of the output
		var key []batchEntry
		key, rest = cutFirstKey(rest)
		for ; len(key) > 0 && key[0].res.isPlainSuccess(); key = key[1:] {
			w.applyResult(key[0].partition, key[0].item, key[0].res, now)
		}
		if len(key) > 0 {
			unfinished = append(unfinished, key)
		}
	}
	for _, key := range slices.Backward(unfinished) { // each is then put back at the front, without a search
		w.finishKey(key, len(c.passed))
	}
	return w.dispatcher.releaseWorker(time.Now())
}

func cutFirstKey(entries []batchEntry) (key, rest []batchEntry) {
	n := 1
	for n < len(entries) && entries[n].followsKey {
		n++
	}
	return entries[:n], entries[n:]
}

func (res *attemptResult) failsWholeCall() bool { return res.failed && res.sharedWithBatch }

// splitsBatch reports whether smaller batches may find the record that has failed the whole call.
func (res *attemptResult) splitsBatch() bool {
	return res.failsWholeCall() && (!res.postponed || res.refusedByLimit)
}

// paceBatches lets the results of a call delay the next one, and reports an error of the whole call.
func (w *workers) paceBatches(passed []*batchEntry) {
	first, now := passed[0], time.Now()
	res := first.res
	switch {
	case slices.ContainsFunc(passed, func(e *batchEntry) bool { return !e.res.failed }):
		w.dispatcher.recordBatchSuccess()
	case res.failsWholeCall() && !res.splitsBatch():
		w.dispatcher.pauseBatches(now.Add(res.retryDelay))
	case !res.postponed && res.deadLetterReason == "" && first.item.Attempt == 1:
		w.dispatcher.recordBatchFailure(now)
	}
	if res.failsWholeCall() && res.reportable {
		first.partition.failures.lastError = res.errText
		first.partition.failures.open.update(first.item, &res)
		w.streaks.recordFailure(first.item.Route, now)
		if suppressed, ok := w.batchFailureLog.Count(failureLogInterval); ok {
			w.cfg.Logger.Warn("batch failed; its records will be passed again", "group", w.cfg.Group, "topic", first.item.Record.Topic,
				"records", len(passed), "next_call_in", w.dispatcher.remainingBatchPause(now), "error", res.errText, "suppressed", suppressed)
		}
	}
}

// repeatWithoutOutput applies rule 4 to a call whose output is discarded.
func repeatWithoutOutput(passed []*batchEntry) {
	for _, e := range passed {
		if !e.res.failed {
			e.res = resultNotStarted
		} else if e.res != resultNotStarted && !e.res.sharedWithBatch {
			e.item.BatchLimit = 1
		}
	}
}

// finishKey applies rule 1. It releases the monitor to resolve a failure, and completes each dead letter before it
// writes the next, because a partition has few intents.
func (w *workers) finishKey(key []batchEntry, callSize int) {
	for i, e := range key {
		if e.res == resultNotStarted || e.res.failsWholeCall() {
			w.putBack(key[i:], callSize)
			return
		}
		res := e.res
		if res.failed {
			w.mu.Unlock()
			res = w.resolveFailure(e.partition, e.item, res)
			w.mu.Lock()
		}
		now := w.settleResult(e.partition, e.item, &res)
		staysOpen := res.failed && !res.letterWritten && !e.isCanceled()
		if staysOpen {
			w.putBack(key[i+1:], callSize) // first, or the wait log could take only a part of the key
		}
		w.applyResult(e.partition, e.item, res, now)
		if staysOpen {
			return
		}
	}
}

// putBack ends the last attempts of a key without counting them.
func (w *workers) putBack(key []batchEntry, callSize int) {
	now := time.Now()
	for _, e := range slices.Backward(key) {
		s := e.partition
		if e.res.splitsBatch() {
			e.item.BatchLimit = max((callSize+1)/2, 1)
		}
		if e.res.failsWholeCall() && !e.res.postponed {
			s.counters.add(outcomeRetried)
		} else if e.passed {
			s.counters.add(outcomePostponed)
		}
		if e.isCanceled() {
			s.failures.forget(e.item)
			w.memory.add(s, -e.item.Bytes)
		}
		s.window.PutBack(now, e.item)
		w.dispatcher.endAttempt(s, e.item, now)
	}
}
