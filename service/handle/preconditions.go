package handle

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/internal/handover"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/pause"
	"github.com/samsalog/samsa/service/internal/rename"
)

// preconditionsOf lists, in order, all that must hold before handlers join their group.
func preconditionsOf(r *renamer, guard *handover.Guard) preconditions {
	all := preconditions{
		preparation(r.pause.ensureSources), // the topics that an App has declared exist
		preparation(r.claimGroupTopics),    // the topics for dead letters exist, and belong to the group
		r.precondition(),                   // no other group has the handlers' progress
		preparation(r.warnIfFormerGroupIgnored),
		handoverPrecondition(guard), // no handler or process with the same name has their progress
	}
	if r.state != nil {
		all = append(all, r.state.precondition(r.Client, r.pause)) // the state can be used
	}
	return all
}

// A readiness is the result of an attempt to meet a precondition.
type readiness uint8

const (
	ready         readiness = iota
	waiting                 // the cause may pass by itself
	needsOperator           // the wait goes on until a person acts
	fatal                   // the wait ends, and [pauseReporter.pausesFor] decides whether Run does too
)

// readinessOf classifies the error of an attempt. A precondition may treat further errors as fatal.
func readinessOf(err error) readiness {
	verdict, isVerdict := errors.AsType[*deploy.Verdict](err)
	switch {
	case err == nil:
		return ready
	case errors.Is(err, samsa.ErrClosed):
		return fatal
	case isVerdict && verdict.Action == deploy.Pause, errors.Is(err, rename.ErrNameReserved), isRefusal(err), keystate.NeedsOperator(err):
		return needsOperator
	default:
		return waiting
	}
}

// A precondition is something for which handlers wait outside their group.
type precondition struct {
	// attempt tries to meet it once. It returns the cause unless it is ready.
	attempt func(context.Context, *wait) (readiness, error)
	// report logs and publishes a cause that is not fatal. It may change the delay of the wait.
	report     func(context.Context, *wait, error)
	maxBackoff time.Duration

	isPreparation bool // a member that only rejoins its group skips it
}

// preparation returns a precondition for which every error is fatal.
func preparation(do func(context.Context) error) precondition {
	return precondition{isPreparation: true, attempt: func(ctx context.Context, _ *wait) (readiness, error) {
		if err := do(ctx); err != nil {
			return fatal, err
		}
		return ready, nil
	}}
}

// A wait is the state of the attempts to meet one precondition.
type wait struct {
	began, attemptBegan time.Time
	readiness           readiness       // of the last attempt
	delay               time.Duration   // until the next one
	wake                <-chan struct{} // ends the delay early; may be nil

	reporter *pause.Reporter // has announced the wait, and withdraws its cause at the end; may be nil
	rule     string          // of the last verdict that needed an operator
	log      loglimit.Limiter
}

type preconditions []precondition

// await returns nil once all preconditions have been met, and otherwise a fatal cause or the error of ctx.
func (all preconditions) await(ctx context.Context, isRejoining bool) error {
	for _, p := range all {
		if p.isPreparation && isRejoining {
			continue
		}
		if err := p.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p precondition) await(ctx context.Context) (cause error) {
	w := &wait{began: time.Now()}
	for backoff := minStateBackoff; ctx.Err() == nil; backoff = min(2*backoff, p.maxBackoff) {
		w.attemptBegan, w.delay = time.Now(), backoff
		w.readiness, cause = p.attempt(ctx, w)
		if w.readiness == ready || w.readiness == fatal || ctx.Err() != nil {
			break
		}
		p.report(ctx, w, cause)
		sleep.UntilEvent(ctx, w.wake, w.delay)
	}
	if w.reporter != nil {
		w.reporter.Clear()
	}
	return cmp.Or(ctx.Err(), cause)
}

const (
	maxDeployBackoff = 2 * time.Second
	// deployDuration is how long the former build may run before the wait for it is a problem.
	deployDuration = 5 * time.Minute
	// transientErrorDuration is the same for failed requests.
	transientErrorDuration = 30 * time.Second
)

// reportDeploy reports a wait for a former build, which it announces with message. It returns whether health
// checks should show the cause.
func (w *wait) reportDeploy(reporter *pause.Reporter, message string, cause error) (isProblem bool) {
	if w.reporter == nil {
		reporter.Logger.Info(message, "group", reporter.Group, "reason", cause)
		w.reporter = reporter
	}
	verdict, ok := errors.AsType[*deploy.Verdict](cause)
	if !ok {
		verdict = new(deploy.Verdict)
	}
	switch waited := time.Since(w.began); {
	case w.readiness == needsOperator:
		if verdict.Rule != w.rule { // the next remedy must not wait for the log's rate limit
			reporter.Clear()
			w.rule = verdict.Rule
		}
		reporter.Report(cause)
		w.delay = pauseRetryDelay
		return true
	case waited >= deployDuration, verdict.Action != deploy.Wait && waited >= transientErrorDuration:
		reporter.Warn(cause)
		return true
	}
	reporter.Clear()
	return false
}
