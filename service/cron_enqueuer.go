package service

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/cron"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/pause"
)

const (
	cronStepTimeout = time.Minute
	// cronClockInterval bounds the delay after a step of the clock or a suspension, which timers miss.
	cronClockInterval = 10 * time.Second
	// cronRivalDelay is the head start of the instance that wrote the last entry. It only avoids conflicts.
	cronRivalDelay = 500 * time.Millisecond
	// cronCommitWait is how long a test's WaitIdle expects the commit of a run that has ended.
	cronCommitWait = 2 * time.Second
)

var errRunUnfinished = errors.New("the previous run has not finished")

// A cronEnqueuer appends the entries of one job. Every instance runs one, and none is elected: a writer
// takes over the job's transactional ID before it reads the last entry, so its append fails if another
// writer has come in between.
//
// An entry is appended only after the job's group has committed the previous one. So at most one slot is
// enqueued, however slow the runs are.
type cronEnqueuer struct {
	client   *samsa.Client
	logger   *slog.Logger
	group    string
	topic    Topic[cron.Entry]
	schedule *cron.Schedule

	attempts  chan struct{}             // signalled when this instance's handler returns
	idleUntil atomic.Pointer[time.Time] // for tests; nil while the enqueuer is working

	// Only run uses these.
	planner      *cron.Planner
	lastWritten  time.Time // the Time of this instance's latest entry
	groupStarted bool      // the job's group is known to have had a commit
}

func newCronEnqueuer(a *App, group string, topic Topic[cron.Entry], schedule *cron.Schedule) *cronEnqueuer {
	return &cronEnqueuer{client: a.client, logger: a.logger, group: group, topic: topic, schedule: schedule, attempts: make(chan struct{}, 1)}
}

// now returns the machine's time, unless the peers of an embedded broker have outvoted that.
func (e *cronEnqueuer) now() time.Time {
	return unexported.Router(e.client).Clock.Corrected(time.Now())
}

func (e *cronEnqueuer) attemptEnded() { chans.Notify(e.attempts) }

// run enqueues slots until ctx ends. It fails only if the cluster has no transactions at the start.
func (e *cronEnqueuer) run(ctx context.Context) error {
	if hooks := unexported.Router(e.client).TestHooks(); hooks != nil {
		defer hooks.Handlers.Add(testhook.Handler{Group: e.group, State: e.testState})()
	}
	e.planner = cron.NewPlanner(e.schedule, e.now())
	maxBackoff := min(e.schedule.MinGap()/2, time.Minute) // even with its jitter, a backoff must not outlast a slot
	denied := &pause.Reporter{Client: e.client, Logger: e.logger, Group: e.group, Stateless: true}
	defer denied.Clear()
	var warned time.Time
	for since, starting := time.Now(), true; ctx.Err() == nil; {
		planned := e.now()
		wake, err := e.step(ctx)
		if !errors.Is(err, samsa.ErrDenied) {
			denied.Clear()
		}
		backoff := min(max(time.Since(since)/4, 50*time.Millisecond), maxBackoff)
		switch {
		case err == nil:
			e.sleepUntil(ctx, planned, wake)
			since, starting = time.Now(), false
		case errors.Is(err, errRunUnfinished):
			if e.awaitAttempt(ctx, backoff, time.Since(since) < cronCommitWait) {
				since = time.Now()
			}
		case starting && errors.Is(err, samsa.ErrUnsupported):
			return err
		case errors.Is(err, samsa.ErrDenied):
			denied.Report(denial.Explain(err, samsa.MayRunCron, e.group))
			sleep.For(ctx, cronClockInterval)
		case ctx.Err() == nil:
			if time.Since(since) > 10*time.Second && time.Since(warned) > 10*time.Minute && !errors.Is(err, samsa.ErrFenced) {
				e.logger.Warn("cron slot not enqueued; trying again", "job", e.group, "error", err,
					"remedy", "check the cluster and this machine's clock; if the job's topic was deleted, restart the service")
				warned = time.Now()
			}
			sleep.For(ctx, backoff+rand.N(backoff))
		}
	}
	return nil
}

// step appends an entry if one is due, and returns the time of the next step, where zero means now.
func (e *cronEnqueuer) step(ctx context.Context) (wake time.Time, _ error) {
	ctx, cancel := context.WithTimeout(ctx, cronStepTimeout)
	defer cancel()
	last, offset, err := e.readLast(ctx)
	if err != nil {
		return wake, err
	}
	if plan := e.planner.Plan(e.now(), last); plan.Append == nil {
		if last.Run || e.groupStarted {
			return plan.Wake, nil
		}
		// Until its group has a commit, a renamed job may still get the former one's entry, with a missed slot.
		_, err := e.checkCommitted(ctx, offset)
		e.groupStarted = err == nil
		return wake, err
	}
	if offset >= 0 {
		members, err := e.checkCommitted(ctx, offset)
		if err != nil {
			return wake, err
		}
		if members > 1 && !last.Time.Equal(e.lastWritten) {
			sleep.For(ctx, cronRivalDelay+rand.N(cronRivalDelay))
			if _, current, err := e.readLast(ctx); err != nil || current != offset {
				return wake, err
			}
		}
	}
	return e.appendAfter(ctx, offset)
}

// checkCommitted returns errRunUnfinished unless the group has committed the entry at offset.
func (e *cronEnqueuer) checkCommitted(ctx context.Context, offset samsa.Offset) (members int, _ error) {
	info, err := e.client.Group(e.group).Info(ctx)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return 0, err
	}
	if !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool {
		return p.Topic == e.topic.Codec.Name && p.Partition == 0 && p.Committed > offset
	}) {
		return 0, errRunUnfinished
	}
	return len(info.Members), nil
}

// appendAfter appends the entry that is due, provided that the last one is still at offset. It returns the
// time of the next step.
func (e *cronEnqueuer) appendAfter(ctx context.Context, offset samsa.Offset) (wake time.Time, _ error) {
	transactor, err := e.client.NewTransactor(samsa.TransactorConfig{ID: e.topic.Codec.Name, Producer: samsa.ProducerConfig{Partitioner: samsa.Manual}})
	if err != nil {
		return wake, err
	}
	defer func() { _ = transactor.Close() }()
	if err := transactor.Init(ctx); err != nil {
		return wake, err
	}
	last, current, err := e.readLast(ctx)
	if err != nil || current != offset {
		return wake, err
	}
	planned := time.Now()
	plan := e.planner.Plan(e.now(), last)
	if plan.Append == nil {
		return wake, nil
	}
	rec, err := e.topic.Record(*plan.Append)
	if err != nil {
		return wake, err
	}
	rec.Time = planned // the leader rejects a plan that is stale, or was made by a wrong clock
	if err := transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(rec) }); err != nil {
		return wake, err
	}
	e.lastWritten = plan.Append.Time
	if !plan.FirstSkipped.IsZero() {
		e.logger.Warn("cron slots skipped; the latest one runs", "job", e.group, "first_skipped", plan.FirstSkipped, "slot", plan.Append.Time)
	}
	if plan.Rewound {
		e.logger.Warn("cron job is ahead of the clock; it continues from now", "job", e.group, "stored_time", last.Time,
			"remedy", "check this machine's clock, which is behind now or was ahead at the last run")
	}
	if plan.Append.Run { // after any other entry, the next step may have to wait for the group
		wake = e.planner.Plan(e.now(), *plan.Append).Wake
	}
	return wake, nil
}

// readLast returns the last entry and its offset, or -1 if there is none. It ignores the records of other
// programs.
func (e *cronEnqueuer) readLast(ctx context.Context) (last cron.Entry, offset samsa.Offset, _ error) {
	p := e.client.Topic(e.topic.Codec.Name).Partition(0)
	start, end, err := p.Bounds(ctx)
	if err != nil {
		return last, -1, err
	}
	tail := max(start, end.Offset-2) // usually an entry and its commit marker
	if last, offset, err = e.lastEntryIn(ctx, p, tail, end.Offset); err != nil || offset >= 0 {
		return last, offset, err
	}
	return e.lastEntryIn(ctx, p, start, tail)
}

func (e *cronEnqueuer) lastEntryIn(ctx context.Context, p *samsa.Partition, start, end samsa.Offset) (last cron.Entry, offset samsa.Offset, _ error) {
	for rec, err := range gaps.Backward(ctx, p, start, end) {
		if err != nil {
			return last, -1, err
		}
		if m, err := e.topic.Codec.Message(rec); err == nil && m.Value.Schedule != "" {
			return m.Value, rec.Offset, nil
		}
	}
	return last, -1, nil
}

// sleepUntil returns once the wall clock has reached wake, or has gone back to before planned.
func (e *cronEnqueuer) sleepUntil(ctx context.Context, planned, wake time.Time) {
	defer e.idleUntil.Store(nil)
	for now := e.now(); now.Before(wake) && !now.Before(planned) && ctx.Err() == nil; now = e.now() {
		wait := limitCronSleep(time.Now(), wake.Sub(now))
		e.idleUntil.Store(new(time.Now().Add(wait)))
		sleep.For(ctx, wait)
	}
}

// limitCronSleep returns the part of a wait that may pass before the clock must be read again.
func limitCronSleep(now time.Time, wait time.Duration) time.Duration {
	if !idle.HasMonotonicReading(now) { // the clock of a synctest bubble has no steps
		return wait
	}
	return min(wait, cronClockInterval)
}

// awaitAttempt reports whether this instance's handler has returned within the timeout.
func (e *cronEnqueuer) awaitAttempt(ctx context.Context, timeout time.Duration, expectsCommit bool) bool {
	if !expectsCommit {
		e.idleUntil.Store(new(time.Now().Add(timeout)))
		defer e.idleUntil.Store(nil)
	}
	select {
	case <-e.attempts:
		return true
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return false
}

func (e *cronEnqueuer) testState() testhook.HandlerState {
	if until := e.idleUntil.Load(); until == nil || !time.Now().Before(*until) {
		return testhook.HandlerState{Busy: "is enqueuing a slot of its schedule"}
	}
	return testhook.HandlerState{}
}
