package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

var errNoResponse = errors.New("the coordinator did not respond")

// An Attempt sends one request to a coordinator. It returns the code of the response, or an error if
// there was no response.
type Attempt func(context.Context) (partition.Code, error)

// A RetryPolicy configures [Router.RetryCoordinator]. The zero value retries until the context ends,
// and waits between attempts as [Router.Pause] does.
type RetryPolicy struct {
	// Timeout limits all attempts together. Zero means no limit.
	Timeout time.Duration
	// AttemptTimeout limits one attempt, and doubles whenever it has expired. The default is Timeout.
	AttemptTimeout time.Duration

	// The backoff doubles from MinBackoff to MaxBackoff. Both default to 10 ms.
	MinBackoff, MaxBackoff time.Duration
	// FullBackoff keeps a metadata change or the router's closing from ending a backoff early.
	FullBackoff bool

	// Terminal lists the errors of an attempt that are not retried. Neither is a denial.
	Terminal []error
}

// RetryCoordinator calls attempt until it returns a code that is not retriable, or a terminal error.
//
// last is the error or code of the last attempt, and nil for OK. If that outcome is not final, stopped
// is the reason for giving up: the cause of ctx, [ErrClosed], or [produce.ErrTimeout] after p.Timeout.
func (r *Router) RetryCoordinator(ctx context.Context, p RetryPolicy, attempt Attempt) (last, stopped error) {
	start := time.Now()
	remaining := func() time.Duration { return cmp.Or(p.Timeout, math.MaxInt64) - time.Since(start) }
	timeout := cmp.Or(p.AttemptTimeout, p.Timeout)
	backoff := cmp.Or(p.MinBackoff, defaultBackoff)
	for {
		_, changed := r.View.Changed()
		attemptCtx, cancel := ctx, func() {}
		if timeout > 0 {
			attemptCtx, cancel = context.WithTimeoutCause(ctx, min(timeout, remaining()), errNoResponse)
		}
		code, err := attempt(attemptCtx)
		expired := attemptCtx.Err() != nil
		cancel()

		switch {
		case err == nil && !code.Retriable():
			return code.Err(), nil
		case err == nil:
			err = code
		case r.ctx.Err() != nil:
			return err, ErrClosed
		case p.isTerminal(err):
			return err, nil
		case expired:
			err = errNoResponse
			if previous, ok := last.(partition.Code); ok { // giving up may have cut this attempt short
				err = fmt.Errorf("%w; the last response was: %s", err, previous.Error())
			}
			timeout *= 2
		}
		last = err

		wait := max(min(backoff, remaining()), 1) // positive, so that the timer always blocks
		if cause := r.backOff(ctx, p, wait, changed); cause != nil {
			return last, cause
		}
		if remaining() <= 0 {
			return last, produce.ErrTimeout
		}
		backoff = min(2*backoff, cmp.Or(p.MaxBackoff, defaultBackoff))
	}
}

func (p RetryPolicy) isTerminal(err error) bool {
	return errors.Is(err, partition.Denied) || slices.ContainsFunc(p.Terminal, func(target error) bool { return errors.Is(err, target) })
}

func (r *Router) backOff(ctx context.Context, p RetryPolicy, wait time.Duration, changed <-chan struct{}) error {
	if p.FullBackoff {
		sleep.For(ctx, wait)
		return context.Cause(ctx)
	}
	return r.pauseFor(ctx, wait, changed)
}

// RelayToCoordinator retries attempt for up to timeout, on behalf of a client that retries too. It
// returns the code for that client: the last attempt's, or NotCoordinator if that got no response.
func (r *Router) RelayToCoordinator(ctx context.Context, timeout time.Duration, attempt Attempt) (code partition.Code) {
	_, _ = r.RetryCoordinator(ctx, RetryPolicy{Timeout: timeout}, func(ctx context.Context) (_ partition.Code, err error) {
		code, err = attempt(ctx)
		if err != nil && !errors.Is(err, partition.Denied) {
			code = partition.NotCoordinator
		}
		return code, err
	})
	return code
}

// askCoordinator is [Router.retryUnlessDamaged] with the cause in the error of a call that gives up.
func (r *Router) askCoordinator(ctx context.Context, deps Dependencies, attempt Attempt) error {
	var last lastAttempt
	err := r.retryUnlessDamaged(ctx, func(attemptCtx context.Context) (partition.Code, error) {
		code, err := attempt(attemptCtx)
		last.record(ctx, code, err)
		return code, err
	})
	return r.explainRetries(ctx, err, deps, last)
}

// retryUnlessDamaged retries attempt until ctx ends, unless the coordinator's partition of the offsets
// topic is damaged.
func (r *Router) retryUnlessDamaged(ctx context.Context, attempt Attempt) error {
	policy := RetryPolicy{AttemptTimeout: lostRequestTimeout, Terminal: []error{partition.ReplicaDamaged}}
	last, stopped := r.RetryCoordinator(ctx, policy, attempt)
	if stopped != nil {
		return r.annotateControllerTimeout(stopped)
	}
	return last
}
