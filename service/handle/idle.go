package handle

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/testhook"
	"github.com/samsalog/samsa/service/handle/window"
)

// An activityReporter lets package samsatest determine whether a call of Run is idle.
type activityReporter struct {
	runner     atomic.Pointer[runner] // nil while there is no group member
	unregister func()
}

// newActivityReporter registers a call of Run with the client's test cluster, if it has one. The
// call counts as busy whenever it has no runner.
func newActivityReporter(client *samsa.Client, group string) *activityReporter {
	a := &activityReporter{unregister: func() {}}
	if hooks := testhook.OfClient(client); hooks != nil {
		a.unregister = hooks.Handlers.Add(testhook.Handler{Group: group, State: a.state})
	}
	return a
}

// track reports the state of r, whose consumer must exist, until the returned function is called.
func (a *activityReporter) track(r *runner) (untrack func()) {
	a.runner.Store(r)
	return func() { a.runner.Store(nil) }
}

func (a *activityReporter) state() (state testhook.HandlerState) {
	r := a.runner.Load()
	if r == nil {
		return testhook.HandlerState{Busy: "is starting"}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.stopping || r.readCtx.Err() != nil:
		state.Busy = "is stopping"
	case r.runningAttempts > 0:
		state.Busy = fmt.Sprintf("has %d calls in progress", r.runningAttempts)
	case r.outbox.lastErr != nil:
		state.Busy = fmt.Sprintf("has output that it failed to commit (%v)", r.outbox.lastErr)
	case !r.outbox.isEmpty():
		state.Busy = "has output to commit"
	}
	now := time.Now()
	for _, s := range r.partitions {
		status := s.window.Status()
		for i, next := range []window.Waiter{status.NextRetry, status.NextScheduled} {
			if !next.Due.IsZero() {
				state.Waiting = append(state.Waiting, testhook.WaitingRecord{
					Partition: testhook.Partition{Topic: s.tp.Topic, Number: int(s.tp.Partition)}, Offset: int64(next.Offset), Due: next.Due, Retry: i == 0,
					LastError: s.failures.lastError,
				})
			}
		}
		switch {
		case state.Busy != "":
		case s.isRestoring() || s.wait.writing || status.Loading:
			state.Busy = fmt.Sprintf("is using the wait topic of %s/%d", s.tp.Topic, s.tp.Partition)
		case status.Runnable, s.window.Throttled(now):
			state.Busy = fmt.Sprintf("has records of %s/%d to start", s.tp.Topic, s.tp.Partition)
		}
	}
	return state
}
