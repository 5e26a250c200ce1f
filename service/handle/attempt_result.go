package handle

import (
	"cmp"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// An attemptResult is the outcome of one attempt. It must be computed without holding the monitor,
// because doing so calls application code.
type attemptResult struct {
	failed           bool
	errText          string        // error message, truncated to fit in a dead letter
	reportable       bool          // the failure is trouble, unlike Later without an error
	deadLetterReason Reason        // why the failure is permanent; empty if a retry may succeed
	postponed        bool          // the attempt does not count toward Config.Attempts
	refusedByLimit   bool          // it is postponed until there is space for a key or a job
	sharedWithBatch  bool          // another record of the batch may have caused the failure
	retryDelay       time.Duration // delay before the next attempt
	output           *outputChunk  // what a successful handler has passed to Send; nil for a batch handler
	state            *stateCall    // the other effects of an attempt of RunState

	decodeErr *samsa.DecodeError // the cause of the failure, if it is one
	noRoute   bool               // the cause is ErrNoRoute

	forwardedToOtherMember bool // the dead letter was moved to a forward topic; no handler was called
	skipped                bool // the record is Samsa's own, so its success says nothing about an outage

	letter        *Letter // the dead letter that resolveFailure has tried to write, if any
	letterWritten bool
}

// resultNotStarted is the result of an attempt that was canceled while waiting for the isolation
// lock, or whose output had to be discarded through no fault of its own.
var resultNotStarted = attemptResult{failed: true, postponed: true}

// isPlainSuccess reports whether the record can be completed without any I/O.
func (res *attemptResult) isPlainSuccess() bool { return !res.failed && res.output == nil }

// resultOf converts the error of an attempt into its result.
func resultOf(err error) attemptResult {
	if err == nil {
		return attemptResult{}
	}
	res := attemptResult{failed: true, reportable: true, errText: truncatedErrorText(err)}
	res.decodeErr, _ = errors.AsType[*samsa.DecodeError](err)
	res.noRoute = errors.Is(err, ErrNoRoute)
	if permanent, ok := errors.AsType[*permanentError](err); ok {
		res.deadLetterReason = permanent.reason
	} else if postponed, ok := errors.AsType[*postponedError](err); ok {
		res.postponed = true
		res.retryDelay = postponed.wait
		res.reportable = postponed.err != nil
		res.refusedByLimit = errors.Is(postponed.err, samsa.ErrLimitExceeded)
	}
	return res
}

// resolveFailure completes the result of a failed attempt: it writes a dead letter, or determines the
// delay of the retry. The caller must not hold the monitor.
func (w *workers) resolveFailure(s *partitionState, it *window.Item, res attemptResult) attemptResult {
	if res.letterWritten { // by an earlier attempt
		return res
	}
	w.mu.Lock()
	canceled := s.isGone() || s.ctx.Err() != nil || interruptOf(it).isRaised()
	exhausted := s.window.AttemptsExhausted(it)
	w.mu.Unlock()
	if canceled {
		return resultNotStarted
	}
	exhausted = exhausted && !w.liftsAttemptLimit(it)
	res = w.holdIfNeeded(s, it, res, exhausted)
	permanent := res.deadLetterReason != ""
	switch {
	case res.postponed:
	case permanent, exhausted && !res.sharedWithBatch:
		res.letter = newLetter(it, res)
		err := w.deadLetters.write(s, it, res.letter, res.state)
		res.letterWritten = err == nil
		if errors.Is(err, samsa.ErrOutcomeUnknown) {
			res.retryDelay = deadLetterWriteTimeout // the dead letter may still arrive
		}
		return res
	case exhausted:
		res.postponed = true
		it.Unbatched = true
	default:
		res.retryDelay = w.backoff.delay(it.Attempt)
	}
	if res.reportable {
		w.logFailure(it, res)
	}
	return res
}

// discardResult drops the output, state and dead letter of a canceled job. The caller must hold the monitor,
// which is released if the cancellation has arrived during the write of a dead letter.
func (w *workers) discardResult(s *partitionState, res *attemptResult) {
	if res.letterWritten && res.state == nil { // with state, the write was left to the transaction
		w.mu.Unlock()
		defer w.mu.Lock()
		w.deadLetters.retract(s.ctx, res.letter)
	}
	*res = resultNotStarted
}

// endCanceledAttempt replaces applyResult for a job that has been canceled. The caller must hold the monitor.
func (w *workers) endCanceledAttempt(s *partitionState, it *window.Item, now time.Time) {
	s.failures.forget(it)
	s.window.Postponed(now, it, 0) // the window schedules no retry for it
	w.memory.add(s, -it.Bytes)
	s.counters.add(outcomePostponed)
	w.dispatcher.endAttempt(s, it, now)
}

func (w *workers) logFailure(it *window.Item, res attemptResult) {
	if suppressed, ok := w.failureLog.Count(failureLogInterval); ok {
		w.cfg.Logger.Warn("handler failed; its record will be retried", "group", w.cfg.Group, "topic", it.Record.Topic, "partition", it.Record.Partition,
			"offset", it.Record.Offset, "attempt", it.Attempt, "retry_in", res.retryDelay, "error", res.errText, "suppressed", suppressed)
	}
}

func newLetter(it *window.Item, res attemptResult) *Letter {
	l := &Letter{Record: it.Record, Attempts: it.Attempt, Reason: cmp.Or(res.deadLetterReason, ReasonAttempts), Error: res.errText, Returns: it.Returns}
	if l.Reason == ReasonCrash {
		l.Attempts-- // the current attempt never called the handler
	}
	return l
}
