package samsatest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// This file makes the runs in real time. Such a run is inconclusive if it would fail for a reason that may
// be the machine's fault. Nothing can take back the failure of a test, so that must be decided before
// the scenario reaches its assertions.

const (
	realTimeAttempts = 4

	// A wait that lasts for conclusiveTimeout, without its pauses, has let the service recover from them.
	conclusiveTimeout = time.Minute

	// A run is on a busy machine once its pauses add up to noticeablePause. A disruptivePause can expire the requests
	// and sessions of a correct service.
	noticeablePause = time.Second
	disruptivePause = 3 * time.Second

	// Runs start startInterval apart, plus the pauses of the last startWindow.
	startInterval = 20 * time.Millisecond
	startWindow   = 2 * time.Second

	// hungDumps is the number of consecutive dumps in which a goroutine must be active to count as hung.
	hungDumps = 10
)

// runInRealTime runs the scenario in a subtest, and again while that is inconclusive. It returns only if an
// attempt has passed, and otherwise fails or skips t.
func (x *explorer) runInRealTime(t *testing.T, faults trial, conclusion string) *exploredRun {
	t.Helper()
	var reason error
	for attempt := range realTimeAttempts {
		var r *exploredRun
		completed := false
		passed := t.Run("attempt", func(t *testing.T) {
			r = x.newRun(t, faults)
			r.isRetry = attempt > 0
			x.play(t, r, conclusion)
			completed = true
		})
		if !passed {
			t.FailNow()
		}
		reason = r.whyInconclusive()
		if reason == nil && completed {
			return r
		}
		if reason == nil {
			t.SkipNow()
		}
	}
	replayed := t.Name()
	if len(faults) == 0 {
		replayed = x.testName
	}
	// A skip would let a service that hangs pass on a machine that keeps pausing.
	t.Fatalf("samsatest: the run was inconclusive in %d attempts: %v\nthe service or the machine may be at fault, so on a less busy one, %s",
		realTimeAttempts, reason, replayCommand(replayed, x.pkg, len(faults) > 0))
	return nil
}

// delayNextRun keeps the runs from starting faster than a busy machine can serve them.
func (x *explorer) delayNextRun() {
	if x.Parallel > 1 {
		paused, _ := x.pauses.pausedSince(time.Now().Add(-startWindow))
		time.Sleep(startInterval + paused)
	}
}

// pausesOfRun returns the total length of the pauses in the cluster's run, and that of the longest. c may be nil.
func (c *Cluster) pausesOfRun() (total, longest time.Duration) {
	if c == nil || c.pauses == nil {
		return 0, 0
	}
	return c.pauses.pausedSince(c.exploration.began)
}

// whyInconclusive returns nil unless the run is inconclusive. r may be nil.
func (r *exploredRun) whyInconclusive() error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inconclusive
}

// excuse makes the run inconclusive, and returns true, if the machine may have caused a failure. Short pauses
// excuse only the first attempt, so that a service that hangs is blamed on a busy machine too.
func (c *Cluster) excuse(failure error) bool {
	r := c.exploration
	if c.pauses == nil {
		return false
	}
	var doubt string
	total, longest := c.pausesOfRun()
	active, isActive := errors.AsType[*activeGoroutineError](failure)
	switch {
	case isActive && active.dumps >= hungDumps:
		return false
	case longest >= disruptivePause, total >= disruptivePause && !r.isRetry:
		doubt = fmt.Sprintf("the test's process did not run for %v", total.Round(time.Second))
	case isActive:
		doubt = "no goroutine was seen to hang, but some were always active"
	default:
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inconclusive == nil {
		r.inconclusive = fmt.Errorf("%s, which may explain this: %w", doubt, failure)
	}
	return true
}

// skipIfInconclusive ends an inconclusive run.
func (k *call) skipIfInconclusive() {
	k.t.Helper()
	r := k.cluster.exploration
	if reason := r.whyInconclusive(); reason != nil && !k.t.Failed() {
		k.t.Skipf("samsatest: the attempt is inconclusive: %v", reason)
	}
}

// skipIfExcused ends the run as inconclusive if the machine may have caused a failure of the call.
func (k *call) skipIfExcused(failure error) {
	k.t.Helper()
	if !k.isConclusive(failure) {
		k.cluster.excuse(fmt.Errorf("%s: %w", k.name, failure))
	}
	k.skipIfInconclusive()
}

// isConclusive reports whether the call has waited for so long that no pause explains its failure. Active
// goroutines have their own rule.
func (k *call) isConclusive(failure error) bool {
	_, isActive := errors.AsType[*activeGoroutineError](failure)
	timedOut := errors.Is(context.Cause(k.ctx), context.DeadlineExceeded)
	return timedOut && !isActive && k.timeout() >= conclusiveTimeout
}

// describePauses returns a line for the report of a failed run whose process was often not running, or "".
func (r *exploredRun) describePauses() string {
	paused, _ := r.cluster.pausesOfRun()
	if paused < noticeablePause {
		return ""
	}
	return fmt.Sprintf("\nthe machine was busy: the test's process did not run for %v of this run, which matters if the scenario "+
		"has its own sleeps or timeouts", paused.Round(time.Second))
}
