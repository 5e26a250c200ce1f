package samsatest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
)

// A call is one invocation of a function or method that takes a testing.TB.
type call struct {
	cluster *Cluster
	t       testing.TB
	name    string          // the invocation as failure messages show it
	ctx     context.Context // ends at the deadline
	begun   time.Time
	client  *samsa.Client // used by this call only

	activeDumps map[int64]int // by goroutine, the number of consecutive dumps in which it was active
}

// begin starts a call, which lasts until end is called.
func (c *Cluster) begin(t testing.TB, format string, args ...any) (_ *call, end func()) {
	t.Helper()
	k := &call{cluster: c, t: t, name: fmt.Sprintf(format, args...), begun: time.Now()}
	cancel := k.startTimeout()
	var err error
	if k.client, err = c.dialUnobserved(k.ctx); err != nil {
		cancel()
		k.must(err)
	}
	return k, func() { _ = k.client.Close(); cancel() }
}

// timeout returns Config.Timeout, plus the time to recover from the faults so far, and to give up on a Kafka client.
func (k *call) timeout() time.Duration {
	c := k.cluster
	recovery := time.Duration(c.recoveryTime.Load())
	if !c.hasKafkaServices() {
		return c.cfg.Timeout + recovery
	}
	if recovery > 0 { // the sessions and transactions of Kafka clients need not expire
		recovery += 2*c.timing.giveUp - recoveryTime
	}
	return c.cfg.Timeout + recovery + 4*c.timing.giveUp
}

// startTimeout sets k.ctx. It does not use t.Context, which has ended in a cleanup function.
func (k *call) startTimeout() (cancel func()) {
	if c := k.cluster; c.deployments.Load() == 0 && c.pauses == nil {
		k.ctx, cancel = context.WithTimeout(context.Background(), k.timeout())
	} else {
		k.ctx, cancel = c.pauses.withGrowingTimeout(context.Background(), k.timeout) // a crash during the call extends it
	}
	return cancel
}

// must ends the test unless err is nil.
func (k *call) must(err error) {
	k.t.Helper()
	if err != nil {
		k.skipIfExcused(err)
		k.t.Fatalf("samsatest: %s: %v", k.name, err)
	}
}

// A finalError is a reason why a wait cannot succeed, so that it ends before its timeout.
type finalError struct{ error }

func finalf(format string, args ...any) error { return finalError{fmt.Errorf(format, args...)} }

// nextPollDelay returns the delay before the next check of a wait. Most waits end within a few
// milliseconds, and a long one stays cheap.
func (c *Cluster) nextPollDelay(begun time.Time) time.Duration {
	return max(200*time.Microsecond, min(time.Since(begun)/4, c.cfg.Timeout/50))
}

// nextDelay is [Cluster.nextPollDelay], but skips an outage. The delays then start over.
func (k *call) nextDelay(begun *time.Time) time.Duration {
	if left := k.cluster.exploration.outageLeft(); left > 0 {
		*begun = time.Now().Add(left)
		return left
	}
	return k.cluster.nextPollDelay(*begun)
}

// poll calls check until it returns nil. The test ends, with the last error and a description of the
// cluster, if the call times out, check returns a finalError, or the test has failed in the
// background.
func (k *call) poll(check func() error) {
	k.t.Helper()
	var last error
	for begun := time.Now(); k.ctx.Err() == nil; sleep.For(k.ctx, k.nextDelay(&begun)) {
		if r := k.cluster.exploration; r != nil && r.superseded.Load() && r.ended.Err() == nil {
			k.t.Skip("samsatest: another run has failed")
		}
		err := check()
		k.skipIfInconclusive()
		if failure := k.cluster.failure.Load(); failure != nil {
			err = finalError{*failure}
		}
		if err == nil {
			return
		}
		if errors.As(err, new(finalError)) || errors.Is(err, samsa.ErrClosed) {
			k.must(fmt.Errorf("%w%s", err, k.describeCluster()))
		}
		if last == nil || k.ctx.Err() == nil { // the timeout may have cut the last check short
			last = err
		}
	}
	if last == nil {
		last = context.Cause(k.ctx)
	}
	k.must(fmt.Errorf("timed out after %v: %w%s", k.timeout(), last, k.describeCluster()))
}

// failInBackground fails the test from another goroutine than its own, and ends its waits.
func (c *Cluster) failInBackground(t testing.TB, err error) {
	t.Errorf("samsatest: %v", err)
	c.failure.CompareAndSwap(nil, &err)
}

// Go runs a service, such as a call of handle.Run, in a new goroutine. Its context is canceled when
// stop is called or the test ends, and both wait for it to return. If it returns an error other
// than that cancellation, the test fails, and a wait such as [Cluster.WaitIdle] ends at once.
func (c *Cluster) Go(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(ctx); err != nil && (ctx.Err() == nil || !errors.Is(err, context.Canceled)) {
			c.failInBackground(t, fmt.Errorf("the function passed to Go failed: %w", err))
		}
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}
