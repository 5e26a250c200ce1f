package service

import (
	"context"
	"errors"
	"strings"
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

func TestTimerFollowsRecordsThatArrivedDuringAnOutage(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client())
		stop := c.Go(t, m.Run)
		m.request(numbered("ride-%d", 200)...)
		m.request("lonely")
		c.WaitIdle(t)
		stop()

		other := openFixture(t, Config{Client: c.Client()})
		c.Go(t, other.Run) // delivers the timers while the process is down
		other.accept(numbered("ride-%d", 200)...)
		time.Sleep(time.Hour)
		m = openMatching(t, c.Client())
		c.Go(t, m.Run)
		c.WaitIdle(t)
		m.requireDecisions(append(numbered("ride-%d matched", 200), "lonely canceled")...)
	})
}

func TestTimersWaitForAnInputThatIsBehind(t *testing.T) {
	sample.Heavy(t)
	slowKey := func(a rideAcceptance) string { time.Sleep(10 * time.Minute); return a.Ride }
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client())
		slow := JSON[rideAcceptance]("slow", nil)
		On(m.process, slow, slowKey, func(ctx context.Context, a rideAcceptance, _ *ride) error {
			return errors.Join(decisions.Send(ctx, m.App, a.Ride+" seen"), ClearTimer(ctx, noDriver))
		})
		c.Go(t, m.Run)
		m.request("a", "b")
		c.WaitIdle(t)
		require.NoError(t, slow.Send(t.Context(), m.App, rideAcceptance{Ride: "a"}))
		time.Sleep(5 * time.Minute)
		m.requireDecisions()
		require.Contains(t, m.logged(), `the timers of process \"matching\" wait for group \"matching.inputs\": the record at slow/`)

		// This record was sent after the timers fell due, and does not hold them.
		require.NoError(t, slow.Send(t.Context(), m.App, rideAcceptance{Ride: "late"}))
		time.Sleep(6 * time.Minute)
		m.requireDecisions("a seen", "b canceled")
		time.Sleep(5 * time.Minute)
	})
}

func TestTimersWaitForARecordBehindAnOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client())
		c.Go(t, m.Run)
		m.request("a")
		c.Advance(t, noDriverTimeout-5*time.Second)
		transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		defer transactor.Close()
		require.ErrorIs(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			rec, _ := acceptances.Record(rideAcceptance{"other", "driver of a"})
			require.NoError(t, tx.Send(rec))
			time.Sleep(time.Second)
			m.accept("a")
			time.Sleep(8 * time.Second)
			return errPlanned
		}), errPlanned)
		c.Advance(t, 10*time.Second)
		m.requireDecisions("a matched")
	})
}

func TestTimersWaitWhileAnInputIsOffline(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		m := openMatching(t, c.Client())
		fragile := JSON("fragile", func(s string) string { return s }).With(samsa.TopicConfig{Partitions: 1, Replicas: 1})
		On(m.process, fragile, nil, func(ctx context.Context, _ string, _ *ride) error { return ClearTimer(ctx, noDriver) })
		c.Go(t, m.Run)
		m.request("a")
		c.Advance(t, noDriverTimeout-5*time.Second)
		leader, err := c.Leader(t.Context(), "fragile", 0)
		require.NoError(t, err)
		require.NoError(t, c.Kill(leader))
		time.Sleep(time.Minute)
		m.requireDecisions()
		require.Contains(t, m.logged(), "input fragile/0 has no leader")
		require.NoError(t, c.Restart(t.Context(), leader))
		time.Sleep(30 * time.Second)
		m.requireDecisions("a canceled")
	})
}

func TestRetryHoldsOnlyTheTimersOfItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client())
		m.failing.Store(new("stuck"))
		c.Go(t, m.Run)
		m.request("stuck", "lonely")
		c.WaitIdle(t)
		m.accept("stuck")
		c.Advance(t, noDriverTimeout+time.Minute)
		m.requireDecisions("lonely canceled")
		m.failing.Store(nil)
		c.Advance(t, 20*time.Minute)
		m.requireDecisions("lonely canceled", "stuck matched")
	})
}

func TestDeadLettersAndUndeliveredJobsHoldNoTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client(), func(c *handle.Config) { c.Attempts = 1 })
		m.failing.Store(new("dead"))
		c.Go(t, m.Run)
		m.request("dead", "job", "not before")
		c.WaitIdle(t)
		m.accept("dead", "")
		require.NoError(t, acceptances.Send(t.Context(), m.App, rideAcceptance{"job", "x"}, After(time.Hour)))
		_, err := acceptances.Codec.SendAt(t.Context(), m.Producer(), nil, rideAcceptance{"not before", "x"}, time.Now().Add(time.Hour))
		require.NoError(t, err)
		c.Advance(t, noDriverTimeout)
		m.requireDecisions("dead canceled", "job canceled", "not before canceled")
	})
}

func TestTimersWaitForARecordThatOnlyANewerBuildDecodes(t *testing.T) {
	sample.Heavy(t)
	type newAcceptance struct {
		Ride   string
		Driver int
	}
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		m := openMatching(t, c.Client(), MaxOutage(6*time.Minute))
		c.Go(t, m.Run)
		m.request("a")
		c.WaitIdle(t)
		samsatest.SeedValues(t, c, samsa.JSON[newAcceptance]("acceptances"), newAcceptance{"a", 7}) // without a key
		time.Sleep(5 * time.Minute)
		m.requireDecisions()
		time.Sleep(2 * time.Minute)
		m.requireDecisions("a canceled")
		require.Len(t, m.deadLetterErrors("matching.inputs"), 1)
	})
}

func TestTimersWaitForTheInputsOfAnotherBuildOnlyWhileItRuns(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		older := openMatching(t, c.Client())
		c.Go(t, older.Run)
		c.WaitIdle(t) // it keeps the timer topic

		newer, added := openMatching(t, c.Client(), MaxOutage(time.Hour)), JSON[int]("added", nil)
		On(newer.process, added, nil, func(context.Context, int, *ride) error { return nil })
		rollBack := c.Go(t, newer.Run)
		older.request("a")
		c.WaitIdle(t)
		samsatest.SeedValues(t, c, samsa.JSON[string]("added"), "waits for a deploy")
		time.Sleep(2 * noDriverTimeout)
		older.requireDecisions()
		rollBack()
		time.Sleep(time.Minute)
		older.requireDecisions("a canceled")
	})
}

func TestTimerCommands(t *testing.T) {
	sample.Heavy(t)
	for name, c := range map[string]struct {
		commands []string
		fired    []string
		jobs     int // pending after the commands
	}{
		"two timers":          {[]string{"k set a 2h, set b 1h"}, []string{"k a 2h0m0s", "k b 1h0m0s"}, 2},
		"two keys":            {[]string{"k set a 1h", "l set a 1h"}, []string{"k a 1h0m0s", "l a 1h0m0s"}, 2},
		"postponed":           {[]string{"k set a 1h", "k set a 2h", "k set a 3h"}, []string{"k a 3h0m0s"}, 1},
		"moved forward":       {[]string{"k set a 3h", "k set a 1h"}, []string{"k a 1h0m0s"}, 1},
		"cleared":             {[]string{"k set a 1h, set b 1h", "k clear a"}, []string{"k b 1h0m0s"}, 1},
		"cleared when near":   {[]string{"k set a 1m", "k clear a"}, nil, 1},
		"cleared and set":     {[]string{"k set a 1m", "k clear a", "k set a 2h"}, []string{"k a 2h0m0s"}, 1},
		"deleted":             {[]string{"k set a 1h", "k set b 1h, delete"}, nil, 0},
		"overdue":             {[]string{"k set a -1h"}, []string{"k a 0s"}, 0},
		"set by failed call":  {[]string{"k set a 1h, fail"}, nil, 0},
		"kept by failed call": {[]string{"k set a 1h", "k clear a, fail", "k set a 2h, fail"}, []string{"k a 1h0m0s"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Setup(t)
				s := openScript(t, cluster, "a", "b")
				cluster.Go(t, s.Run)
				s.run(c.commands...)
				pending, err := jobs.List(t.Context(), s.Client(), "script.timers", jobs.Query{State: jobs.Scheduled})
				require.NoError(t, err)
				require.Len(t, pending.Jobs, c.jobs)
				cluster.Advance(t, 4*time.Hour)
				s.requireDecisions(c.fired...)
				require.False(t, s.hasKey("k"), "it has neither a value nor a timer")
			})
		})
	}
}

func TestTimerFunctionsRejectMisuse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.ErrorContains(t, SetTimer(t.Context(), "a", time.Hour), "needs the context of a function of a Process")
		c := samsatest.Setup(t)
		s, retained := openScript(t, c, "a"), make(chan context.Context, 1)
		On(s.process, inbox, nil, func(ctx context.Context, _ string, _ *int) error {
			retained <- ctx
			return handle.Permanent(SetTimerAt(ctx, "a", time.Time{}))
		})
		c.Go(t, s.Run)
		require.NoError(t, inbox.Send(t.Context(), s.App, "x"))
		s.run("k set typo 1h", "k clear typo", "k delete, set a 1h")
		require.ErrorIs(t, ClearTimer(<-retained, "a"), samsa.ErrClosed)
		letters := strings.Join(s.deadLetterErrors("script"), "\n")
		for _, want := range []string{`SetTimer "typo": process "script" has no such timer`, `ClearTimer "typo"`, "has deleted the key", "the time is 0001"} {
			require.Contains(t, letters, want)
		}
	})
}

func TestTimerOfARolledBackBuildBecomesADeadLetterThatCanBeSentBack(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		newer := openScript(t, c, "a", "b")
		stop := c.Go(t, newer.Run)
		newer.run("k set b 1h")
		stop()
		older := openScript(t, c, "a")
		stop = c.Go(t, older.Run)
		older.run("k count") // keeps the timer that it does not know
		c.Advance(t, 3*time.Hour)
		require.Contains(t, strings.Join(older.deadLetterErrors("script"), ""), `no route for timer "b"`)
		stop()
		newer = openScript(t, c, "a", "b")
		c.Go(t, newer.Run)
		newer.requeueOnlyDeadLetter("script")
		c.WaitIdle(t)
		newer.requireDecisions("k b 0s")
	})
}

func TestTimerOfANewerBuildWaitsForTheEndOfItsDeploy(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		newer := openScript(t, c, "a", "b")
		stop := c.Go(t, newer.Run)
		newer.run(numbered("k%d set b 1m", 12)...)
		stop()
		stop = c.Go(t, openScript(t, c, "a").Run)
		newer = openScript(t, c, "a", "b")
		c.Go(t, newer.Run)
		c.Advance(t, 25*time.Minute) // outlasts the retries
		require.Less(t, len(newer.values(decisions)), 12)
		stop()
		c.Advance(t, time.Minute)
		require.Len(t, newer.values(decisions), 12)
	})
}

func TestSendMiddlewareCannotLoseATimer(t *testing.T) {
	for _, skips := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c, "a")
			s.UseForSends(func(ctx context.Context, rec samsa.Record, next func(context.Context, samsa.Record) error) error {
				if rec.Topic == topics.TimerTopic("script") {
					if skips {
						return nil
					}
					rec.Key, rec.Value, rec.Headers = []byte("other"), []byte("encrypted"), []samsa.Header{{Key: "content-type", Value: []byte("x/y")}}
				}
				return next(ctx, rec)
			})
			c.Go(t, s.Run)
			s.run("k set a 1m")
			c.Advance(t, time.Minute)
			s.requireDecisions("k a 1m0s")
		})
	}
}

func TestOperatorCanRunATimerButNotCancelIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		c.Go(t, s.Run)
		s.run("k set a 1h")
		timer := jobs.ByID(topics.TimerTopic("script"), "a/k")
		_, err := jobs.Cancel(t.Context(), s.Client(), "script.timers", timer)
		require.ErrorContains(t, err, `only process "script" can clear`)
		_, err = jobs.RunNow(t.Context(), s.Client(), "script.timers", timer)
		require.NoError(t, err)
		c.WaitIdle(t)
		s.requireDecisions("k a 0s")
	})
}

func TestKeyWhoseTimerIsADeadLetterExpires30DaysLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c)
		s.process.OnTimer("a", func(context.Context, string, *int) error { return handle.Permanent(errPlanned) })
		s.process.ExpireAfter(time.Hour)
		c.Go(t, s.Run)
		s.run("k set a 2h")
		c.Advance(t, 30*24*time.Hour+3*time.Hour-time.Minute)
		require.True(t, s.hasKey("k"))
		c.Advance(t, 2*time.Minute)
		require.False(t, s.hasKey("k"))
	})
}

func TestIdleKeyExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		s.process.ExpireAfter(time.Hour)
		c.Go(t, s.Run)
		s.run("idle count", "busy count", "timed count, set a 3h")
		keys := func() []bool { return []bool{s.hasKey("idle"), s.hasKey("busy"), s.hasKey("timed")} }
		c.Advance(t, 59*time.Minute)
		require.Equal(t, []bool{true, true, true}, keys())
		s.run("busy look")
		c.Advance(t, 59*time.Minute)
		require.Equal(t, []bool{false, true, true}, keys())
		c.Advance(t, 2*time.Hour)
		require.Equal(t, []bool{false, false, true}, keys(), "the call of a timer counts")
		c.Advance(t, 3*time.Minute)
		require.Equal(t, []bool{false, false, false}, keys())
	})
}

func TestExpiryFollowsTheRunningBuild(t *testing.T) {
	sample.Heavy(t)
	for idleTime, lifetime := range map[time.Duration]time.Duration{0: 0, 3 * time.Hour: 3 * time.Hour, time.Minute: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t)
			s := openScript(t, c)
			s.process.ExpireAfter(time.Hour)
			stop := c.Go(t, s.Run)
			s.run("k count")
			stop()
			if s = openScript(t, c); idleTime > 0 {
				s.process.ExpireAfter(idleTime)
			}
			c.Go(t, s.Run)
			c.Advance(t, max(lifetime, time.Hour)-time.Minute)
			require.True(t, s.hasKey("k"))
			c.Advance(t, 2*time.Minute)
			require.Equal(t, lifetime == 0, s.hasKey("k"))
		})
	}
}

func TestPostponedTimerSendsNoJobPerRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c, "a")
		c.Go(t, s.Run)
		s.run("k set a 1h")
		commands := c.Client().Topic(topics.JobCommandTopic(topics.TimerTopic("script"))).Partition(0)
		_, before, err := commands.Bounds(t.Context())
		require.NoError(t, err)
		s.run(numbered("k set a 2h%ds", 50)...)
		_, after, err := commands.Bounds(t.Context())
		require.NoError(t, err)
		require.Equal(t, before, after)
	})
}

func TestOlderBuildKeepsAKeyThatHasOnlyNewerFields(t *testing.T) {
	type newRide struct{ Rider, Driver, Tier string }
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		newer := openFixture(t, Config{Client: c.Client()})
		On(NewProcess(newer.App, "p", StructState[newRide]("rides")), inbox, nil, func(_ context.Context, key string, r *newRide) error {
			r.Rider, r.Tier = "ann", strings.TrimPrefix(key, "plain")
			return nil
		})
		stop := c.Go(t, newer.Run)
		samsatest.SeedKeyed(t, c, inbox, "gold", "plain")
		c.WaitIdle(t)
		stop()
		older := openFixture(t, Config{Client: c.Client()})
		On(NewProcess(older.App, "p", rides), inbox, nil, func(_ context.Context, _ string, r *ride) error { *r = ride{}; return nil })
		c.Go(t, older.Run)
		samsatest.SeedKeyed(t, c, inbox, "gold", "plain")
		c.WaitIdle(t)
		for key, want := range map[string]bool{"gold": true, "plain": false} {
			_, exists, err := rides.Get(t.Context(), older.App, key)
			require.NoError(t, err)
			require.Equal(t, want, exists, key)
		}
	})
}

func TestTimerNameHasUpTo100Bytes(t *testing.T) {
	require.True(t, isTimerName(strings.Repeat("é", 50)))
	require.False(t, isTimerName(strings.Repeat("é", 50)+"x"))
}
