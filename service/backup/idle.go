package backup

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// Other processes can change most stores, so writers must poll them. With a store and brokers that are
// all in this process, a writer skips the steps that would find no change.

// whileStoreUnchanged returns a context that ends when the store changes, or nil if it must be polled.
func whileStoreUnchanged(ctx context.Context, store Store) (unchanged context.Context, stop func()) {
	watchable, ok := store.(idle.Watchable)
	if !ok {
		return nil, func() {}
	}
	unchanged, cancel := context.WithCancel(ctx)
	stopWatching := watchable.Watch(idle.Waker(cancel))
	return unchanged, func() { stopWatching(); cancel() }
}

// skipIdleSteps follows a step that has found the archive complete, and returns the time of the next one
// that may have an effect. unchanged is the result of whileStoreUnchanged from before the step.
func (s *schedule) skipIdleSteps(unchanged context.Context, next time.Time, background *backgroundUpkeep) time.Time {
	firstStepFrom := func(t time.Time) time.Time {
		return next.Add((max(t.Sub(next), 0) + s.cfg.Interval - 1).Truncate(s.cfg.Interval))
	}
	ctx, cancel := context.WithCancel(unchanged)
	defer cancel()
	deadline := s.idleDeadline(background)
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(firstStepFrom(deadline)), cancel).Stop()
	}
	unchangedAt := s.brokers.AwaitChange(ctx, s.router, s.status(nil))
	if !unchangedAt.IsZero() {
		s.completeAt, s.upToDate = unchangedAt, unchangedAt
	}
	if deadline.IsZero() || unchangedAt.Before(firstStepFrom(deadline)) {
		s.changedAt = time.Now()
	}
	return firstStepFrom(time.Now())
}

// idleDeadline returns when the writer has work even if nothing changes, or zero.
func (s *schedule) idleDeadline(background *backgroundUpkeep) (deadline time.Time) {
	if background.round == nil || background.done != nil || len(s.unstable) > 0 {
		return time.Now()
	}
	deadline = s.repairs.deadline()
	for _, warnAt := range s.unmatched {
		deadline = times.Earlier(deadline, warnAt)
	}
	// Upkeep has come to rest once the last change has expired, and each slow check has been due.
	period, keep := archive.Period(s.cfg.Keep), background.round.keep
	if keep == archive.Forever {
		keep = defaultKeep
	}
	if background.round.now.Sub(s.changedAt)-2*period > keep {
		return deadline
	}
	return times.Earlier(deadline, background.round.now.Add(period))
}
