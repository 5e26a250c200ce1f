package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

const (
	minSweepInterval = time.Second
	// sweepPauseFactor times the duration of a sweep is the least time until the next, whatever the window.
	sweepPauseFactor = 4
	// sweepRetryDelay follows a failure, unless the interval is shorter.
	sweepRetryDelay = 10 * time.Second
)

// errSweepDenied does not wrap the denial, because the candidate may still deliver jobs.
var errSweepDenied = errors.New("this App may not check the progress of the jobs' group, so another one gets its turn")

// A sweeper frees the IDs of queued jobs whose end has gone unreported, as after a reset or under an earlier build.
// It runs beside an owner, and does nothing until a job has been queued for half its window. It then compares the
// table with the group's unfinished records. Its results are commands, so they follow the report of any end that it
// has seen.
type sweeper struct {
	*candidate
	firstCheck atomic.Int64  // 0 if no job is queued
	wakeup     chan struct{} // capacity 1
}

// setFirstCheck sets the time at which the oldest queued job is due for a check, or 0 if no job is queued.
func (s *sweeper) setFirstCheck(at int64) {
	if s.firstCheck.Swap(at) == 0 && at != 0 {
		chans.Notify(s.wakeup)
	}
}

// run returns when ctx ends, or if the client lacks a permission that another candidate may have.
func (s *sweeper) run(ctx context.Context) error {
	var warning loglimit.Limiter
	for s.awaitCheck(ctx) {
		began := time.Now()
		interval, err := s.sweep(ctx)
		denied := errors.Is(err, samsa.ErrDenied)
		if err != nil && !denied {
			interval = min(interval, sweepRetryDelay)
		}
		s.nextSweep = began.Add(max(interval, minSweepInterval, sweepPauseFactor*time.Since(began)))
		if err != nil && ctx.Err() == nil && warning.Allow(warningInterval) {
			s.logger.Warn("IDs of queued jobs not checked; they stay in use", "error", err,
				"remedy", `run an App that has the grants "schedule" and "handle" for the topic, such as that of its handlers`)
		}
		if denied {
			return errSweepDenied
		}
	}
	return ctx.Err()
}

// awaitCheck waits until a sweep is due, and returns false if ctx ends first.
func (s *sweeper) awaitCheck(ctx context.Context) bool {
	for ctx.Err() == nil {
		at := s.firstCheck.Load()
		switch delay := max(time.UnixMilli(at).Sub(s.service.now()), time.Until(s.nextSweep)); {
		case at == 0:
			select {
			case <-s.wakeup:
			case <-ctx.Done():
			}
		case delay > 0:
			sleep.For(ctx, delay)
		default:
			return true
		}
	}
	return false
}

// overdueJobs are the queued jobs that are due for a check.
type overdueJobs struct {
	byGroup     map[string]claimedJobs
	latestGroup string        // that the newest claim in the table names
	interval    time.Duration // half of their shortest window
}

// claimedJobs maps the tokens of claims to the keys of their jobs.
type claimedJobs map[uint64]jobtable.Key

// sweep ends the overdue jobs that their groups have passed, and returns the time until the next sweep.
func (s *sweeper) sweep(ctx context.Context) (interval time.Duration, err error) {
	overdue, err := s.findOverdue(ctx)
	if err != nil {
		return sweepRetryDelay, err
	}
	var ends []samsa.Record
	for _, group := range slices.Sorted(maps.Keys(overdue.byGroup)) {
		jobs := overdue.byGroup[group]
		search := unfinishedSearch{client: s.service.client, router: s.service.router, topic: s.topic, jobs: jobs}
		for range 2 { // one search can miss a job that moves meanwhile
			if err := search.removeUnfinished(ctx, group, overdue.latestGroup); err != nil {
				return overdue.interval, fmt.Errorf("group %q: %w", group, err)
			}
		}
		if search.groupIsMissing {
			s.logger.Warn("IDs stay in use for a group that has no progress in their topic", "group", group,
				"remedy", "start its handlers, or correct the name in UniqueUntilHandled; none if it has just been renamed")
		}
		for token, key := range jobs {
			ends = append(ends, s.recordOfEnd(jobtable.End{Key: key, Token: token}))
		}
	}
	_, err = s.service.producers[partition.ForJobEnd].SendAll(ctx, ends)
	return overdue.interval, err
}

func (s *sweeper) findOverdue(ctx context.Context) (overdueJobs, error) {
	overdue := overdueJobs{byGroup: make(map[string]claimedJobs)}
	snapshot, err := openSnapshot(ctx, s.service.router, s.names)
	if err != nil || snapshot.table == nil {
		return overdue, err
	}
	claims := make(map[jobtable.Key]jobtable.Claim)
	now, window := s.service.now().UnixMilli(), int64(math.MaxInt64/time.Millisecond)
	err = snapshot.table.Scan(ctx, snapshot.start, snapshot.end, func(rec *log.Record) {
		if !jobtable.IsEntry(rec.Key) {
			return
		}
		delete(claims, jobtable.Key(rec.Key))
		e, err := jobtable.DecodeEntry(rec.Value)
		if err != nil || e.Status == jobtable.StatusUnknown {
			return
		}
		overdue.latestGroup = e.Claim.Group
		clockWasAhead := e.At > now+e.Window
		if e.Status == jobtable.StatusQueued && (e.CheckAt() <= now || clockWasAhead) {
			claims[jobtable.Key(rec.Key)], window = e.Claim, min(window, e.Window)
		}
	})
	for key, claim := range claims {
		if overdue.byGroup[claim.Group] == nil {
			overdue.byGroup[claim.Group] = make(claimedJobs)
		}
		overdue.byGroup[claim.Group][claim.Token] = key
	}
	if len(claims) > 0 {
		overdue.interval = time.Duration(window) * time.Millisecond / 2
	}
	return overdue, err
}
