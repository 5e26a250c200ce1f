package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	standbyIntervals = 3 // how long a writer pauses after another one's point
	minMaxAge        = 5 * time.Minute
	warningInterval  = 10 * time.Minute

	lastPointAttempts = 4
	lastPointBackoff  = 250 * time.Millisecond
)

// A schedule decides when a writer works, and tracks the age of the backup.
type schedule struct {
	*writer
	maxAge       time.Duration
	completeAt   time.Time // as of when the archive is complete; the start of Run if it never was
	complete     bool
	standbyUntil time.Time
	failedAt     time.Time // when the ongoing failure was last logged
	reportDenied bool
	repairs      backgroundRepairs
	keep         keepPublisher

	brokers   cluster.BackupWatch
	changedAt time.Time // when the cluster or the store last changed, as far as skipIdleSteps knows
}

// run makes points until ctx ends, and then a last one unless aborted ends too.
func (s *schedule) run(ctx, aborted context.Context, background *backgroundUpkeep) error {
	defer background.stop()
	if err := s.loop(ctx, background); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPointTimeout)
	defer cancel()
	defer context.AfterFunc(aborted, cancel)()
	err := s.makeLastPoint(ctx)
	if err == nil {
		s.keep.publish(ctx, s.writer)
	}
	defer context.AfterFunc(background.ctx, cancel)()
	// A program that never runs for a whole interval must still repair its archive, and erase deleted records.
	if err == nil && background.await(ctx) {
		if _, err := s.update(ctx, rewriteBytes); err != nil && background.ctx.Err() == nil {
			s.cfg.Logger.Warn("backup not pruned or checked", "archive", s.store.String(), "error", err)
		}
	}
	return err
}

// makeLastPoint repeats a point that has failed although the cluster and the store are available. A rolling
// restart moves leaders and coordinators, and no later point would make up for this one.
func (s *schedule) makeLastPoint(ctx context.Context) error {
	err := s.record(s.update(ctx, 0))
	for attempt := 1; attempt < lastPointAttempts && s.isTransient(err) && sleep.For(ctx, lastPointBackoff); attempt++ {
		s.cfg.Logger.Warn("backup failed; retrying", "archive", s.store.String(), "error", err)
		err = s.record(s.update(ctx, 0))
	}
	if err != nil && s.router.Context().Err() != nil {
		return samsa.ErrClosed
	}
	s.repairs.finish(ctx, s.writer, s.report(ctx, err))
	return err
}

// isTransient reports whether a point that has failed with err may succeed if it is repeated at once.
func (s *schedule) isTransient(err error) bool {
	if err == nil || isStoreFailure(err) || isPermanent(err) || errors.Is(err, samsa.ErrDenied) || s.router.Context().Err() != nil {
		return false
	}
	isOffline := func(p *partition.State) bool { return p.Leader == partition.NoBroker }
	return !slices.ContainsFunc(s.router.View.Topics(), func(t partition.Topic) bool { return slices.ContainsFunc(t.Partitions, isOffline) })
}

// loop returns nil when ctx ends.
func (s *schedule) loop(ctx context.Context, background *backgroundUpkeep) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.router.Context(), cancel)()
	defer s.repairs.stop()
	for ctx.Err() == nil {
		if err := s.stepAndWait(ctx, background); err != nil {
			return err
		}
	}
	if s.router.Context().Err() != nil {
		return samsa.ErrClosed
	}
	return nil
}

// stepAndWait returns only permanent errors.
func (s *schedule) stepAndWait(ctx context.Context, background *backgroundUpkeep) error {
	began := time.Now()
	next := began.Add(s.cfg.Interval)
	unchanged, stop := whileStoreUnchanged(ctx, s.store)
	defer stop()
	if unchanged != nil && s.complete {
		s.brokers.Mark(ctx, s.router, s.status(nil))
	}
	err := s.step(ctx, background)
	if ctx.Err() != nil {
		return nil
	}
	damaged := s.report(ctx, err)
	if isPermanent(err) {
		return err
	}
	s.repairs.poll(ctx, s.writer, damaged)
	if s.logOutcome(err); err == nil && unchanged != nil && !s.upToDate.Before(began) {
		next = s.skipIdleSteps(unchanged, next, background)
	}
	s.waitUntil(ctx, next, err == nil)
	return nil
}

func (s *schedule) step(ctx context.Context, background *backgroundUpkeep) error {
	err := s.follow(ctx)
	if mayNeedPruning(err) {
		background.poll()
	}
	if err != nil {
		return err
	}
	s.keep.publish(ctx, s.writer)
	if time.Now().Before(s.standbyUntil) {
		return nil
	}
	background.poll()
	s.paceUntil = time.Now().Add(s.cfg.Interval / 5)
	err = s.record(s.makePoint(ctx, rewriteBytes))
	s.paceUntil = time.Time{}
	if errors.Is(err, errOvertaken) {
		return s.follow(ctx)
	}
	return err
}

// follow reads the points of other writers, and leaves the archive to one that is doing well.
func (s *schedule) follow(ctx context.Context) error {
	before := s.head.number
	if err := s.claimArchive(ctx); err != nil || s.head.number == before {
		return err
	}
	h := s.head.header
	if before != 0 && s.head.number > before && h.Writer != s.id && !h.Blocked {
		s.standbyUntil = time.Now().Add(standbyIntervals * s.cfg.Interval)
	}
	s.recordCompletePoint(ctx, h)
	return nil
}

// recordCompletePoint takes the age from the newest complete point up to h.
func (s *schedule) recordCompletePoint(ctx context.Context, h archive.Header) {
	var err error
	if h.Partial && h.LastComplete != 0 {
		h, err = s.header(ctx, h.LastComplete)
	}
	at := time.Now().Add(-max(s.age(h), 0))
	if err == nil && h.Number != 0 && !h.Partial && (!s.complete || at.After(s.completeAt)) {
		s.completeAt, s.complete = at, true
	}
}

func (s *schedule) record(completeAt time.Time, err error) error {
	if err == nil {
		s.completeAt, s.complete = completeAt, true
	}
	return err
}

func (s *schedule) status(failure error) protocol.BackupReport {
	report := protocol.BackupReport{Archive: s.store.String(), Age: time.Since(s.completeAt), Complete: s.complete, MaxAge: s.maxAge, Point: s.head.number}
	if failure != nil {
		report.Error = failure.Error()
	}
	if isPermanent(failure) {
		report.MaxAge = cluster.StoppedBackupMaxAge
	}
	return report
}

// report sends the status to the brokers, and returns the partitions that await a repair.
func (s *schedule) report(ctx context.Context, failure error) []partition.ID {
	damaged, err := s.router.Backups().ReportAndListDamage(ctx, s.status(failure))
	if errors.Is(err, samsa.ErrDenied) && !s.reportDenied {
		s.reportDenied = true
		s.cfg.Logger.Warn("backup age not reported; allow OpOperate", "archive", s.store.String())
	}
	return damaged
}

func (s *schedule) logOutcome(err error) {
	age := time.Since(s.completeAt)
	switch {
	case err == nil && !s.failedAt.IsZero():
		s.failedAt = time.Time{}
		s.cfg.Logger.Info("backup resumed", "archive", s.store.String())
	case err == nil || time.Since(s.failedAt) < warningInterval:
	case age < s.maxAge:
		s.failedAt = time.Now()
		s.cfg.Logger.Warn("backup failed; retrying", "archive", s.store.String(), "error", err)
	default:
		s.failedAt = time.Now()
		s.cfg.Logger.Error("backup is stale", "archive", s.store.String(), "age", age.Round(time.Second), "error", err)
	}
}

// waitUntil sleeps until the next point is due. With watch, it returns early when an archived topic gets
// more partitions: a restore can protect their offsets from reuse only if it knows of them.
func (s *schedule) waitUntil(ctx context.Context, next time.Time, watch bool) {
	ctx, cancel := context.WithDeadline(ctx, next)
	defer cancel()
	watch = watch && s.head.point != nil && !time.Now().Before(s.standbyUntil)
	_ = s.router.WaitUntil(ctx, func() bool { return watch && s.partitionsWereAdded() })
}

func (s *schedule) partitionsWereAdded() bool {
	return slices.ContainsFunc(s.head.point.Topics, func(t archive.Topic) bool {
		now, _ := s.router.View.TopicByID(t.ID)
		return len(now.Partitions) > len(t.Partitions)
	})
}

// A backgroundUpkeep runs one round of upkeep per period, so that none delays a point.
type backgroundUpkeep struct {
	*writer
	ctx    context.Context
	cancel context.CancelFunc
	round  *upkeep       // the latest one
	done   chan struct{} // nil unless it is running
}

// poll hands the findings of a finished round to the writer, and starts the next round if it is due.
func (b *backgroundUpkeep) poll() {
	select {
	case <-b.done:
		b.done = nil
		b.takeFindings(b.round)
		return // the next round must see the effect
	default:
	}
	since := b.head.header.Time
	if b.round != nil {
		since = b.round.now
	}
	if b.done == nil && b.head.number > 0 && (b.round == nil || time.Since(since) >= archive.Period(b.cfg.Keep)) {
		round, done := b.newUpkeep(since), make(chan struct{})
		b.round, b.done = round, done
		go func() {
			defer close(done)
			round.err = round.run(b.ctx)
		}()
	}
}

// await hands the findings of the pending round to the writer, and reports whether there was one in time.
func (b *backgroundUpkeep) await(ctx context.Context) bool {
	if b.done == nil {
		return false
	}
	select {
	case <-b.done:
		if b.ctx.Err() != nil {
			return false
		}
		b.poll()
		return true
	case <-ctx.Done():
		return false
	}
}

func (b *backgroundUpkeep) stop() {
	b.cancel()
	if b.done != nil {
		<-b.done
	}
}
