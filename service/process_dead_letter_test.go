package service

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// changeFirstJob applies an operator's action to a job of the process "script".
func (s *scriptApp) changeFirstJob(state jobs.State, action jobAction) {
	s.t.Helper()
	page, err := jobs.List(s.t.Context(), s.Client(), "script", jobs.Query{State: state})
	require.NoError(s.t, err)
	require.NotEmpty(s.t, page.Jobs)
	_, err = action(s.t.Context(), s.Client(), "script", page.Jobs[0].Ref)
	require.NoError(s.t, err)
	s.cluster.WaitIdle(s.t)
}

type jobAction func(ctx context.Context, client *samsa.Client, group, ref string) (bool, error)

func TestLostTimerFiresOnceIfItIsSetAgain(t *testing.T) {
	sample.Heavy(t)
	for name, test := range map[string]struct {
		err      error
		runEarly bool
		discard  []jobs.State
	}{
		"canceled":           {err: errPlanned, discard: []jobs.State{jobs.Retrying}},
		"dropped":            {err: handle.Permanent(errPlanned), discard: []jobs.State{jobs.Dead}},
		"dead":               {err: handle.Permanent(errPlanned)},
		"run early and dead": {err: handle.Permanent(errPlanned), runEarly: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				s := openScript(t, c)
				var repaired atomic.Bool
				On(s.process, inbox, nil, func(ctx context.Context, _ string, _ *int) error {
					return SetTimerAt(ctx, "a", s.began.Add(time.Minute))
				})
				s.process.OnTimer("a", func(ctx context.Context, key string, _ *int) error {
					if !repaired.Load() {
						return test.err
					}
					return decisions.Send(ctx, s.App, key)
				})
				c.Go(t, s.Run)
				samsatest.SeedKeyed(t, c, inbox, "k")
				c.WaitIdle(t)
				if test.runEarly {
					_, err := jobs.RunNow(t.Context(), s.Client(), "script.timers", jobs.ByID(topics.TimerTopic("script"), "a/k"))
					require.NoError(t, err)
					c.WaitIdle(t)
				} else {
					c.Advance(t, 2*time.Minute)
				}
				for _, state := range test.discard {
					s.changeFirstJob(state, jobs.Cancel)
				}

				repaired.Store(true)
				samsatest.SeedKeyed(t, c, inbox, "k")
				c.Advance(t, 2*time.Minute)
				s.requireDecisions("k")
				if test.discard == nil {
					s.changeFirstJob(jobs.Dead, jobs.RunNow)
					s.requireDecisions("k")
				}
			})
		})
	}
}

// startExpiringScript runs a process whose keys expire after an hour. A record of inbox adds 10 to
// its key, but becomes a dead letter until repaired is set.
func startExpiringScript(t *testing.T, repaired *atomic.Bool) *scriptApp {
	s := openScript(t, samsatest.Setup(t))
	On(s.process, inbox, nil, func(_ context.Context, _ string, count *int) error {
		*count += 10
		if !repaired.Load() {
			return handle.Permanent(errPlanned)
		}
		return nil
	})
	s.process.ExpireAfter(time.Hour)
	s.cluster.Go(t, s.Run)
	return s
}

func TestKeyExpiresOnlyAfterAllItsDeadLettersHaveSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		s := startExpiringScript(t, &repaired)
		s.run("k count")
		samsatest.SeedKeyed(t, s.cluster, inbox, "k", "k")
		s.cluster.WaitIdle(t)
		s.changeFirstJob(jobs.Dead, jobs.RunNow) // fails again
		s.run("k count")
		repaired.Store(true)
		for range 2 {
			s.cluster.Advance(t, 2*time.Hour)
			s.changeFirstJob(jobs.Dead, jobs.RunNow)
		}
		count, _, err := scriptCounts.Get(t.Context(), s.App, "k")
		require.NoError(t, err)
		require.Equal(t, 22, count)
		require.NotContains(t, s.logged(), "may have expired")
		s.cluster.Advance(t, time.Hour+time.Minute)
		require.False(t, s.hasKey("k"))
	})
}

func TestDeadLetterThatOutlivesItsExpiredKeyIsAppliedWithAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		s := startExpiringScript(t, &repaired)
		s.run("k count")
		samsatest.SeedKeyed(t, s.cluster, inbox, "k")
		s.cluster.Advance(t, 30*24*time.Hour+59*time.Minute)
		require.True(t, s.hasKey("k"))
		s.cluster.Advance(t, 2*time.Minute)
		require.False(t, s.hasKey("k"))
		repaired.Store(true)
		s.changeFirstJob(jobs.Dead, jobs.RunNow)
		require.Contains(t, s.logged(), "the key may have expired")
	})
}

func TestDeadTimerThatOutlivesItsKeyIsDroppedWithAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScript(t, samsatest.Setup(t))
		s.process.OnTimer("x", func(context.Context, string, *int) error { return handle.Permanent(errPlanned) })
		s.cluster.Go(t, s.Run)
		s.run("k set x 1m")
		s.cluster.Advance(t, 2*time.Minute)
		s.run("k delete")
		s.changeFirstJob(jobs.Dead, jobs.RunNow)
		require.Contains(t, s.logged(), "timer that was sent back does not fire")
	})
}

func TestRejectedUpdateKeepsTheStoredValueFromExpiring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		texts := JSONState[string]("texts")
		p := NewProcess(f.App, "p", texts, func(c *handle.Config) { c.Attempts = 1 })
		On(p, inbox, nil, func(_ context.Context, _ string, text *string) error {
			*text = "x" + strings.Repeat(*text, 2<<20)
			return nil
		})
		p.ExpireAfter(time.Hour)
		c.Go(t, f.Run)
		samsatest.SeedKeyed(t, c, inbox, "k", "k")
		c.Advance(t, 2*time.Hour)
		require.Len(t, f.deadLetterErrors("p"), 1)
		text, _, err := texts.Get(t.Context(), f.App, "k")
		require.NoError(t, err)
		require.Equal(t, "x", text)
	})
}

func TestValueAtTheSizeLimitDoesNotBlockADeadLetterOfItsProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		p := NewProcess(f.App, "p", JSONState[string]("texts"), func(c *handle.Config) {
			c.Attempts = -1
			c.Backoff = func(int) time.Duration { return time.Millisecond }
		})
		On(p, inbox, nil, func(ctx context.Context, _ string, text *string) error {
			if *text != "" {
				return handle.Permanent(errPlanned)
			}
			_, attempt := handle.Current(ctx)
			*text = strings.Repeat("x", 1<<20-16*attempt) // shrinks until it just fits
			return nil
		})
		p.ExpireAfter(time.Hour)
		c.Go(t, f.Run)
		samsatest.SeedKeyed(t, c, inbox, "k", "k")
		c.WaitIdle(t)
		require.Contains(t, f.logged(), "keep less in the value")
		require.Equal(t, []string{errPlanned.Error()}, f.deadLetterErrors("p"))
	})
}
