package samsatest

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/testhook"
)

// runFor lets d pass with regular checks.
func (l *pauseLog) runFor(d time.Duration) {
	for range d / pauseCheckInterval {
		time.Sleep(pauseCheckInterval)
		l.check()
	}
}

func (l *pauseLog) pauseFor(d time.Duration) {
	time.Sleep(maxCheckGap + d)
	l.check()
}

// newPausableCall returns a call in a run without brokers, whose pauses the test controls.
func newPausableCall(t *testing.T) (*call, *pauseLog) {
	c := &Cluster{
		cfg:         Config{Timeout: 10 * time.Second},
		hooks:       new(testhook.Registry),
		timing:      newTiming(),
		exploration: newExploredRun(nil, 0),
		pauses:      &pauseLog{lastCheck: time.Now()},
		origin:      originWithoutDump(),
	}
	return &call{cluster: c, t: t, begun: time.Now()}, c.pauses
}

func TestPauseLogSumsPausesAfterAGivenTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		l := &pauseLog{lastCheck: began}
		requirePaused := func(since time.Time, wantTotal, wantLongest time.Duration) {
			t.Helper()
			total, longest := l.pausedSince(since)
			require.Equal(t, wantTotal, total)
			require.Equal(t, wantLongest, longest)
		}
		l.pauseFor(5 * time.Second)
		resumed := time.Now()
		l.runFor(time.Second)
		l.pauseFor(2 * time.Second)
		requirePaused(began, 7*time.Second, 5*time.Second)
		requirePaused(resumed.Add(-time.Second), 3*time.Second, 2*time.Second)
		requirePaused(time.Now(), 0, 0)

		time.Sleep(maxCheckGap + 6*time.Second) // not recorded yet
		requirePaused(resumed, 8*time.Second, 6*time.Second)
		require.Equal(t, time.Second+3*maxCheckGap, l.since(began))
	})
}

func TestWatchPausesRecordsNoneInARunningProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		l, stop := watchPauses()
		defer stop()
		time.Sleep(time.Second)
		require.Equal(t, time.Second, l.since(began))
	})
}

func TestCallTimeoutExcludesPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, l := newPausableCall(t)
		defer k.startTimeout()()
		l.pauseFor(time.Minute)
		l.runFor(9 * time.Second)
		require.NoError(t, k.ctx.Err())
		l.runFor(time.Second)
		require.ErrorIs(t, context.Cause(k.ctx), context.DeadlineExceeded)
	})
}

func TestOnlyALongTimeoutIsConclusiveAfterAPause(t *testing.T) {
	for timeout, want := range map[time.Duration]bool{conclusiveTimeout - time.Second: false, conclusiveTimeout: true} {
		synctest.Test(t, func(t *testing.T) {
			k, l := newPausableCall(t)
			k.cluster.cfg.Timeout = timeout
			defer k.startTimeout()()
			failure := errors.New("a handler is running")
			l.pauseFor(time.Hour)
			require.False(t, k.isConclusive(failure))
			l.runFor(timeout)
			require.Equal(t, want, k.isConclusive(failure))
			require.False(t, k.isConclusive(&activeGoroutineError{dumps: 1}))
		})
	}
}

func TestPauseIsNoSilenceOfAKafkaClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, l := newPausableCall(t)
		c := k.cluster
		c.hooks.Endpoints.Add(testhook.Endpoint{
			Process: &instance{deployment: new(Deployment), exited: t.Context()},
			State:   func() testhook.EndpointState { return testhook.EndpointState{} },
		})
		l.runFor(c.timing.giveUp)
		c.activity.progress.touch()
		l.runFor(c.timing.quiet)
		require.NoError(t, k.checkUnobserved())

		c.activity.progress.touch()
		l.pauseFor(time.Hour)
		require.False(t, k.hasGivenUp())
		l.runFor(c.timing.quiet)
		require.Error(t, k.checkUnobserved(), "the client may be backing off")
		l.runFor(c.timing.afterFault)
		require.NoError(t, k.checkUnobserved())
	})
}

func TestExcuseNeedsEvidenceAgainstTheMachine(t *testing.T) {
	timeout := errors.New("timed out")
	shortPauses := []time.Duration{2 * time.Second, time.Second}
	for name, tt := range map[string]struct {
		pauses  []time.Duration
		isRetry bool
		failure error
		excused bool
	}{
		"no pause":                {failure: timeout},
		"one short pause":         {pauses: shortPauses[:1], failure: timeout},
		"short pauses":            {pauses: shortPauses, failure: timeout, excused: true},
		"short pauses in a retry": {pauses: shortPauses, isRetry: true, failure: timeout},
		"long pause in a retry":   {pauses: []time.Duration{disruptivePause}, isRetry: true, failure: timeout, excused: true},
		"briefly active":          {failure: &activeGoroutineError{dumps: hungDumps - 1}, excused: true},
		"hung":                    {pauses: shortPauses, failure: &activeGoroutineError{dumps: hungDumps}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k, l := newPausableCall(t)
				r := k.cluster.exploration
				r.isRetry = tt.isRetry
				for _, d := range tt.pauses {
					l.pauseFor(d)
				}
				require.Equal(t, tt.excused, k.cluster.excuse(tt.failure))
				require.Equal(t, tt.excused, errors.Is(r.whyInconclusive(), tt.failure))
			})
		})
	}
}

func TestCheckInactiveCountsTheDumpsOfAHungGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, _ := newPausableCall(t)
		k.cluster.pauses = nil // a bubble must not use the shared dumps
		held := make([]sync.Mutex, 3)
		for i := range held {
			held[i].Lock()
			defer held[i].Unlock()
			go held[i].Lock()
			var active *activeGoroutineError
			require.ErrorAs(t, k.checkInactive(), &active)
			require.Equal(t, i+1, active.dumps)
		}
	})
}

func TestDumpSharerServesWaitingCallersWithOneLaterDump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const duration = 100 * time.Millisecond
		began := time.Now()
		var starts []time.Duration
		s := dumpSharer{dump: func() *goroutineDump {
			starts = append(starts, time.Since(began))
			time.Sleep(duration)
			return &goroutineDump{byID: map[int64]goroutine{int64(len(starts)): {}}}
		}}
		var callers sync.WaitGroup
		for range 32 {
			callers.Go(func() { s.next() })
			time.Sleep(time.Millisecond)
		}
		dump := s.next()
		callers.Wait()
		require.Equal(t, []time.Duration{0, (1 + dumpSpacing) * duration}, starts)
		require.Contains(t, dump.byID, int64(2), "the first dump began before the call")
		require.Equal(t, testhook.GoroutineID(), dump.self)
	})
}
