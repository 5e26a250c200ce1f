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
	"github.com/samsalog/samsa/internal/notbefore"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	maxIsolationJitter            = 10 * time.Second // maximum random delay in runCrashSuspectAlone
	deadLetterWritesBeforeBackoff = 5                // failed dead-letter writes before exponential backoff starts
)

// admitAndRunAttempt acquires the isolation lock and runs an attempt. It returns the
// worker's next attempt.
func (r *runner) admitAndRunAttempt(s *partitionState, it *window.Item) (next attempt) {
	if it.Alone {
		return r.runCrashSuspectAlone(s, it)
	}
	generation, ok := r.isolationLock.lockShared(s.attemptStartCtx)
	if !ok {
		return r.finishAttempt(s, it, resultNotStarted)
	}
	defer r.isolationLock.unlockShared(generation)
	return r.runAttempt(s, it)
}

// runCrashSuspectAlone runs a crash suspect while no other handler of the client runs. The attempt
// is committed first, so that it counts if the process crashes. Its result is committed before any
// other handler can crash the process.
func (r *runner) runCrashSuspectAlone(s *partitionState, it *window.Item) (next attempt) {
	release := r.isolationLock.lockExclusive(s.attemptStartCtx)
	defer release()
	defer context.AfterFunc(s.ctx, release)() // release even if the handler ignores its context
	if it.Attempt > 1 && r.isolationJitterApplied.CompareAndSwap(false, true) {
		// Other clients in this process have their own isolation locks. A random delay keeps their
		// crash suspects from overlapping with this one after every restart.
		select {
		case <-time.After(1 + rand.N(maxIsolationJitter)):
		case <-s.attemptStartCtx.Done():
		}
	}
	if s.attemptStartCtx.Err() != nil {
		return r.finishAttempt(s, it, resultNotStarted)
	}
	commit := func() {
		r.mu.Lock()
		r.awaitOutput(baseCommitTimeout, s)
		r.mu.Unlock()
		if err := r.commitPositions(s.ctx, s); err != nil {
			r.cfg.Logger.Debug("commit of an isolated attempt failed", "topic", s.tp.Topic, "partition", s.tp.Partition, "error", err)
		}
	}
	r.mu.Lock()
	s.window.SetAttemptCountsOnCrash(it, true)
	r.mu.Unlock()
	commit()
	defer commit()
	return r.runAttempt(s, it)
}

// runAttempt makes one attempt for a record and records its result, even if the handler calls
// runtime.Goexit.
func (r *runner) runAttempt(s *partitionState, it *window.Item) (next attempt) {
	if res, ok := r.resultWithoutHandler(s, it); ok {
		return r.finishAttempt(s, it, res)
	}
	returned := false
	defer func() {
		if !returned { // this goroutine is exiting, so another one takes its place
			go r.work(r.finishAttempt(s, it, resultOf(errGoexit)))
		}
	}()
	res := r.callHandler(s, it)
	returned = true
	return r.finishAttempt(s, it, res)
}

// resultWithoutHandler completes an attempt for a record that the handler must not get. For any other
// record, it returns ok == false.
func (r *runner) resultWithoutHandler(s *partitionState, it *window.Item) (res attemptResult, ok bool) {
	if r.needsForwardingToOtherMember(s, it) {
		return r.forwardDeadLetter(s, it), true
	}
	if s.window.Crashed(it) {
		return resultOf(errCrashed), true
	}
	if _, err := notbefore.Parse(it.Record.Headers); err != nil && !s.isRequeueTopic {
		return resultOf(&permanentError{ReasonDecode, err}), true
	}
	return attemptResult{}, false
}

// callHandler calls the handler and converts a panic into a failed result.
func (r *runner) callHandler(s *partitionState, it *window.Item) (res attemptResult) {
	limited, cancel := r.withTimeout(s.ctx)
	defer cancel()
	ctx := &attemptContext{Context: limited, rec: &it.Record, attempt: it.Attempt, runner: r}
	defer func() {
		output := ctx.output.end()
		if p := recover(); p != nil {
			err := fmt.Errorf("panic: %v", p)
			res = resultOf(err)
			r.logPanic(it, err)
		} else if !res.failed {
			res.output = output
		}
	}()
	defer s.counters.startTimer()()
	return resultOf(r.explainTimeout(limited, r.handlers.single(ctx, it.Record)))
}

// withTimeout applies Config.Timeout to the context of a handler call.
func (r *runner) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.cfg.Timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, r.cfg.Timeout)
}

// explainTimeout names Config.Timeout in the error of a call whose context has expired.
func (r *runner) explainTimeout(ctx context.Context, err error) error {
	if err == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("the handler exceeded its Timeout of %v: %w", r.cfg.Timeout, err)
}

func (r *runner) logPanic(it *window.Item, err error) {
	r.cfg.Logger.Warn("handler panicked", "topic", it.Record.Topic, "partition", it.Record.Partition, "offset", it.Record.Offset,
		"error", err, "stack", string(debug.Stack()))
}

// finishAttempt applies the result of an attempt: it writes a dead letter if one is due, updates
// the window and the statistics, and starts further attempts. The caller must run the first of
// those, which it returns.
func (r *runner) finishAttempt(s *partitionState, it *window.Item, res attemptResult) (next attempt) {
	if res.failed {
		res = r.resolveFailure(s, it, res)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if res.output != nil && !r.acceptOutput(res.output, attempt{partition: s, item: it}) {
		res = resultNotStarted
	}
	r.applyResult(s, it, res, now)
	return r.releaseWorker(now)
}

// releaseWorker ends a handler call, and starts further attempts. The caller must hold r.mu, and run the
// first of those, which it returns.
func (r *runner) releaseWorker(now time.Time) (next attempt) {
	r.busyWorkers--
	next = r.nextAttempt(now)
	r.dispatchToWorkers(now)
	r.progress.Broadcast()
	return next
}

// finishAttemptInBatch is like finishAttempt, but keeps the worker and starts nothing, so that the
// records which the batch unblocks can form the next one.
func (r *runner) finishAttemptInBatch(s *partitionState, it *window.Item, res attemptResult) {
	if res.failed {
		res = r.resolveFailure(s, it, res)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applyResult(s, it, res, time.Now())
}

// applyResult updates the window and the statistics after an attempt. The caller must hold r.mu and
// dispatch afterwards.
func (r *runner) applyResult(s *partitionState, it *window.Item, res attemptResult, now time.Time) {
	counted := outcomePostponed
	s.failures.lastError = cmp.Or(res.errText, s.failures.lastError)
	s.failures.open.update(it, &res)
	writeFailures := s.failures.deadLetterWrites[it]
	delete(s.failures.deadLetterWrites, it)
	switch {
	case !res.failed:
		s.window.Handled(now, it)
		if s.isRequeueTopic {
			if source := r.partitions[samsa.TopicPartition{Topic: it.Record.Topic, Partition: it.Record.Partition}]; source != nil {
				source.window.ClearKeyFailure(it.Record.Key)
			}
		}
		counted = outcomeHandled
	case res.letterWritten:
		s.window.MarkDeadLettered(now, it, res.letter.Reason == ReasonAttempts || res.letter.Reason == ReasonCrash)
		counted = outcomeDeadLettered
	case res.letter == nil && s.ctx.Err() != nil: // the handler was canceled
		s.window.Postponed(now, it, 0)
	case res.letter != nil:
		s.failures.deadLetterWrites[it] = writeFailures + 1
		s.window.Postponed(now, it, defaultBackoff(writeFailures-deadLetterWritesBeforeBackoff+2))
	case res.postponed:
		s.window.Postponed(now, it, res.retryDelay)
	default:
		s.window.Failed(now, it, res.retryDelay)
		counted = outcomeRetried
	}
	if !res.failed || res.letterWritten {
		r.addMemoryUsage(s, -it.Bytes)
	}
	if s.isGone() && counted != outcomeDeadLettered { // the partition's new owner will get the record
		counted = outcomePostponed
	}
	if !res.forwardedToOtherMember {
		s.counters.add(counted)
	}
	r.runningAttempts--
	r.releaseKey(it)
	if s.isGone() {
		r.endStaleAttempt(s.tp)
	}
	r.updatePartition(s, now)
}

// writeDeadLetter gives l a unique ID, appends it to the dead-letter topic and logs the outcome.
func (r *runner) writeDeadLetter(s *partitionState, l *Letter) error {
	ctx, cancel := context.WithTimeout(s.ctx, deadLetterWriteTimeout)
	defer cancel()
	topic := topics.DeadLetterTopic(r.cfg.Group)
	err := r.deadLetterIDs.reserveUniqueID(ctx, l)
	if errors.Is(err, samsa.ErrUnknownTopic) { // an operator deleted the topic
		if err = createTopic(ctx, r.client, r.cfg.Group, topic, r.cfg.Topics...); err == nil {
			err = r.deadLetterIDs.reserveUniqueID(ctx, l)
		}
	}
	if err == nil {
		err = r.appendDeadLetter(s.ctx, topic, l)
	}
	attrs := []any{
		"group", r.cfg.Group, "topic", l.Record.Topic, "partition", l.Record.Partition, "offset", l.Record.Offset,
		"attempts", l.Attempts, "reason", l.Reason, "error", l.Error,
	}
	if err != nil {
		level := slog.LevelWarn
		if errors.Is(err, samsa.ErrTooLarge) { // retrying will not help
			level = slog.LevelError
		}
		r.cfg.Logger.Log(s.ctx, level, "dead letter not written; its record stays open", append(attrs, "refusal", err)...)
		return err
	}
	r.cfg.Logger.Error("record became a dead letter", attrs...)
	return nil
}

// appendDeadLetter appends a dead letter to the group's dead-letter topic or to a requeue topic.
func (r *runner) appendDeadLetter(ctx context.Context, topic string, l *Letter) error {
	rec := l.encode(r.cfg.Group)
	rec.Topic = topic
	alterCtx, cancel := context.WithTimeout(ctx, deadLetterWriteTimeout)
	defer cancel()
	return sendRaisingBatchLimit(alterCtx, r.client, topic, func() error {
		_, err := r.deadLetterProducer.Send(ctx, rec)
		return err
	})
}
