package service_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/cron"
)

var cronOutput = service.JSON[string]("reports", nil).With(samsa.TopicConfig{Partitions: 1, Retention: -1})

// A cronFixture runs the job "report", which sends its slot to cronOutput. A bubble begins at midnight on
// 2000-01-01.
type cronFixture struct {
	*samsatest.Cluster
	t      *testing.T
	layout string
	work   func(context.Context, time.Time) error

	mu       sync.Mutex
	warnings strings.Builder
}

func inCronBubble(t *testing.T, cfg samsatest.Config, layout string, test func(*testing.T, *cronFixture)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &cronFixture{Cluster: samsatest.SetupConfig(t, cfg), t: t, layout: layout, work: func(context.Context, time.Time) error { return nil }})
	})
}

func (f *cronFixture) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.warnings.Write(b)
}

func (f *cronFixture) log() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.warnings.String()
}

func (f *cronFixture) open(client *samsa.Client, schedule string, options ...service.HandlerOption) *service.App {
	app, err := service.Open(f.t.Context(), service.Config{Client: client, Logger: slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	require.NoError(f.t, err)
	app.Cron("report", schedule, func(ctx context.Context, slot time.Time) error {
		return errors.Join(cronOutput.Send(ctx, app, slot.Format(f.layout)), f.work(ctx, slot))
	}, options...)
	return app
}

func (f *cronFixture) start(schedule string, options ...service.HandlerOption) (stop func()) {
	return f.Go(f.t, f.open(f.Client(), schedule, options...).Run)
}

func (f *cronFixture) runFor(schedule string, d time.Duration) {
	defer f.Go(f.t, f.open(f.Broker(1).Client(), schedule).Run)()
	f.Advance(f.t, d)
}

func (f *cronFixture) requireRuns(want string) {
	f.t.Helper()
	require.Equal(f.t, want, strings.Join(samsatest.CollectKeyed(f.t, f.Cluster, cronOutput, 0), " "), f.log())
}

func TestCronRunsOnceAmongInstancesAcrossDaylightSaving(t *testing.T) {
	sample.Heavy(t)
	inCronBubble(t, samsatest.Config{Brokers: 1}, "Jan2T15:04-07", func(t *testing.T, f *cronFixture) {
		for range 3 {
			f.start("CRON_TZ=Europe/Berlin 30 2 26,29 3,10 *")
		}
		f.Advance(t, 365*24*time.Hour)
		f.requireRuns("Mar26T03:00+02 Mar29T02:30+02 Oct26T02:30+02 Oct29T02:30+02")
		require.Empty(t, f.log())
	})
}

func TestCronRunsOnlyTheLatestMissedSlot(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "Jan2", func(t *testing.T, f *cronFixture) {
		time.Sleep(7 * time.Hour)
		f.runFor("0 6 * * *", 0)
		f.requireRuns("")
		time.Sleep(20 * 24 * time.Hour)
		f.runFor("0 6 * * *", 0)
		f.requireRuns("Jan21")
		f.runFor("0 6 * * *", 24*time.Hour)
		f.requireRuns("Jan21 Jan22")
		require.Contains(t, f.log(), "first_skipped=2000-01-02T06:00")
	})
}

func TestCronYearlyJobOutlivesRetentionAndItsGroup(t *testing.T) {
	sample.Heavy(t)
	inCronBubble(t, samsatest.Config{Brokers: 1}, "2006", func(t *testing.T, f *cronFixture) {
		f.runFor("0 6 1 1 *", 7*time.Hour)
		for _, want := range []string{"2000", "2000 2001"} {
			time.Sleep(200 * 24 * time.Hour)
			require.NoError(t, f.Client().Group("report").Delete(t.Context()))
			f.runFor("0 6 1 1 *", time.Minute)
			f.requireRuns(want)
		}
	})
}

func TestCronUnfinishedRunOutlivesGroupExpiry(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{GroupExpiry: time.Hour}}, "Jan2", func(t *testing.T, f *cronFixture) {
		f.work = func(_ context.Context, slot time.Time) error {
			if time.Since(slot) < time.Hour {
				return errors.New("no paper")
			}
			return nil
		}
		f.runFor("0 6 1 * *", 6*time.Hour+time.Minute)
		time.Sleep(48 * time.Hour)
		f.runFor("0 6 1 * *", time.Minute)
		f.requireRuns("Jan1")
	})
}

func TestCronLongRunSucceedsWhileInstancesJoin(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "Jan2", func(t *testing.T, f *cronFixture) {
		var calls atomic.Int32
		f.work = func(ctx context.Context, _ time.Time) error {
			calls.Add(1)
			sleep.For(ctx, 10*time.Minute)
			return ctx.Err()
		}
		for range 3 {
			f.start("1 0 * * *")
			time.Sleep(4 * time.Minute)
			require.Empty(t, health.Check(t.Context(), health.Config{Client: f.Client()}).Problems)
		}
		require.EqualValues(t, 1, calls.Load())
		f.requireRuns("Jan1")
		require.Empty(t, f.log())
	})
}

func TestCronSlowRunsSkipSlots(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "05", func(t *testing.T, f *cronFixture) {
		f.work = func(_ context.Context, slot time.Time) error {
			if slot.Second() == 10 {
				time.Sleep(35 * time.Second)
			}
			return nil
		}
		f.start("@every 10s")
		f.start("@every 10s")
		f.Advance(t, 53*time.Second)
		f.requireRuns("10 40 50")
	})
}

func TestCronKeepsUpWithASlotPerSecond(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "5", func(t *testing.T, f *cronFixture) {
		f.runFor("@every 1s", 5500*time.Millisecond)
		f.requireRuns("1 2 3 4 5")
	})
}

func TestCronContinuesAfterADeadLetter(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "04", func(t *testing.T, f *cronFixture) {
		f.work = func(_ context.Context, slot time.Time) error {
			if slot.Minute() == 10 && time.Since(slot) < 30*time.Minute {
				return errors.New("no paper")
			}
			return nil
		}
		stopFirst := f.start("*/10 * * * *")
		f.Advance(t, 11*time.Minute)
		f.start("*/10 * * * *")
		f.start("*/10 * * * *")
		f.Advance(t, time.Minute)
		stopFirst()
		f.Advance(t, 29*time.Minute)
		f.requireRuns("30 40")
		for letter, err := range handle.Letters(t.Context(), f.Client(), "report") {
			require.NoError(t, err)
			require.NoError(t, handle.SendBack(t.Context(), f.Client(), "report", letter))
		}
		f.WaitIdle(t)
		f.requireRuns("30 40 10")
		info, err := f.Client().Group("report").Info(t.Context())
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool { return len(m.Assigned) == 0 }), "a second member could overlap a run")
	})
}

func TestCronFollowsBothSchedulesDuringARollingDeploy(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "15", func(t *testing.T, f *cronFixture) {
		stopOld := f.start("0 1,4,5,8 * * *")
		f.Advance(t, 3*time.Hour)
		f.start("0 2,4,6,9 * * *")
		f.Advance(t, 4*time.Hour)
		stopOld()
		f.Advance(t, 3*time.Hour)
		f.requireRuns("01 04 05 06 09")
	})
}

func TestCronRetriesAtItsOwnPaceWithoutDeadLetters(t *testing.T) {
	sample.Heavy(t)
	inCronBubble(t, samsatest.Config{Brokers: 1}, "04", func(t *testing.T, f *cronFixture) {
		recovery := time.Now().Add(17*time.Minute + 30*time.Second)
		f.work = func(context.Context, time.Time) error {
			if time.Now().Before(recovery) {
				return errors.New("no paper")
			}
			return nil
		}
		f.runFor("* * * * *", 18*time.Minute+30*time.Second)
		f.requireRuns("01 18")
	})
}

func TestCronKeepsTheRetriesOfItsOptions(t *testing.T) {
	for want, option := range map[int32]service.HandlerOption{
		1: func(c *handle.Config) { c.Backoff = func(int) time.Duration { return time.Hour } },
		6: func(c *handle.Config) { c.Attempts = 2 },
	} {
		inCronBubble(t, samsatest.Config{Brokers: 1}, "", func(t *testing.T, f *cronFixture) {
			var calls atomic.Int32
			f.work = func(context.Context, time.Time) error { calls.Add(1); return errors.New("no paper") }
			f.start("* * * * *", option)
			time.Sleep(3*time.Minute + 30*time.Second)
			require.Equal(t, want, calls.Load())
		})
	}
}

func TestCronWarnsOfDaysThatDifferFromLinux(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "Jan2", func(t *testing.T, f *cronFixture) {
		f.runFor("0 9 */3 * MON", 4*24*time.Hour)
		f.requireRuns("Jan1 Jan3 Jan4")
		require.Contains(t, f.log(), "SUN#1")
	})
}

func TestCronReportsASharedNameButNoDeploy(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "", func(t *testing.T, f *cronFixture) {
		problemsAfter := func(d time.Duration) []health.Problem {
			time.Sleep(d)
			return health.Check(t.Context(), health.Config{Client: f.Client()}).Problems
		}
		f.start("0 6 * * *")
		f.start("0 6 * * *")
		require.Empty(t, problemsAfter(2*time.Hour))
		rollBack := f.start("0 7 * * *")
		require.Empty(t, problemsAfter(50*time.Minute))
		rollBack()
		require.Empty(t, problemsAfter(25*time.Hour))
		require.Empty(t, f.log())

		stopOther := f.start("0 7 * * *")
		problems := problemsAfter(62 * time.Minute)
		require.Len(t, problems, 1)
		require.Equal(t, health.CronConflict, problems[0].Kind)
		require.Contains(t, problems[0].Message, "'0 7 * * *' in github.com/samsalog/samsa/service_test")
		require.Equal(t, 1, strings.Count(f.log(), "cron job is defined in several ways"))
		stopOther()
		require.Empty(t, problemsAfter(time.Second))
	})
}

func TestCronContinuesAfterAClockThatWasAYearAhead(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, time.DateOnly, func(t *testing.T, f *cronFixture) {
		f.runFor("0 6 * * *", 7*time.Hour)
		require.NoError(t, f.SetClockOffset(1, 366*24*time.Hour))
		f.runFor("0 6 * * *", time.Minute)
		require.NoError(t, f.SetClockOffset(1, 0))
		f.runFor("0 6 * * *", 48*time.Hour)
		f.requireRuns("2000-01-01 2001-01-01 2000-01-02 2000-01-03")
		require.Contains(t, f.log(), "ahead of the clock")
	})
}

func TestCronInstanceWhoseClockIsBehindEnqueuesNothing(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "04", func(t *testing.T, f *cronFixture) {
		require.NoError(t, f.SetClockOffset(1, 5*time.Hour))
		time.Sleep(72 * time.Hour) // until the broker trusts its clock
		f.start("* * * * *")
		time.Sleep(90 * time.Second)
		require.Empty(t, f.Collect(t, topics.CronTopic("report"), 0))
		require.Contains(t, f.log(), "cron slot not enqueued")
	})
}

func TestCronContinuesAfterARestore(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "Jan2", func(t *testing.T, f *cronFixture) {
		f.runFor("0 6 * * *", 7*time.Hour)
		store := storetest.Memory()
		_, err := backup.Once(t.Context(), f.Client(), store, backup.Config{})
		require.NoError(t, err)
		for _, want := range []string{"Jan1", "Jan1 Jan2"} {
			time.Sleep(15 * time.Hour)
			f.Cluster = samsatest.Setup(t)
			_, err = backup.Recover(t.Context(), f.Client(), store)
			require.NoError(t, err)
			f.runFor("0 6 * * *", time.Minute)
			f.requireRuns(want)
		}
	})
}

func TestCronEnqueuesEachSlotOnceUnderFaults(t *testing.T) {
	sample.Heavy(t)
	inCronBubble(t, samsatest.Config{Brokers: 3, Timeout: time.Minute}, time.TimeOnly, func(t *testing.T, f *cronFixture) {
		const schedule = "@every 20s"
		r := rand.New(rand.NewPCG(1, 0))
		stops := []func(){f.start(schedule), f.start(schedule), f.start(schedule)}
		f.WaitIdle(t)
		for round := range 3 {
			i := r.IntN(3)
			id := samsa.BrokerID(i + 1)
			stops[i]()
			stops[i] = f.start(schedule)
			f.FailNextTransaction(t, []samsatest.Outcome{samsatest.Rejected, samsatest.RequestLost, samsatest.ResponseLost}[round])
			for broker := range samsa.BrokerID(3) {
				f.Delay(0, broker+1, 150*time.Millisecond) // so that the instances' transactions overlap
			}
			time.Sleep(time.Until(time.Now().Truncate(20*time.Second)) + 20*time.Second + time.Duration(r.IntN(5000))*time.Millisecond)
			require.NoError(t, f.Kill(id))
			f.Heal()
			require.NoError(t, f.Restart(t.Context(), id))
		}
		f.Advance(t, time.Minute)
		for _, stop := range stops {
			stop()
		}
		var enqueued []string
		for _, entry := range samsatest.CollectValues(t, f.Cluster, samsa.JSON[cron.Entry](topics.CronTopic("report")), 3) {
			if entry.Run {
				enqueued = append(enqueued, entry.Time.Format(f.layout))
			}
		}
		require.IsIncreasing(t, enqueued)
		f.requireRuns(strings.Join(enqueued, " "))
	})
}

// The instance that wrote the last entry stalls between its decision and its transaction.
func TestCronStalledInstanceDoesNotRepeatASlot(t *testing.T) {
	for _, op := range []samsa.Operation{samsa.OpTransact, samsa.OpWrite} {
		var stall atomic.Bool
		broker := samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == op && stall.Swap(false) {
				time.Sleep(1500 * time.Millisecond)
			}
			return nil
		}}
		inCronBubble(t, samsatest.Config{Brokers: 1, Broker: broker}, "15", func(t *testing.T, f *cronFixture) {
			f.start("@hourly")
			f.WaitIdle(t)
			f.Go(t, f.open(f.Broker(1).Client(), "@hourly").Run)
			f.Advance(t, time.Minute)
			stall.Store(true)
			f.Advance(t, time.Hour)
			require.False(t, stall.Load())
			f.requireRuns("01")
		})
	}
}

func TestCronReportsMistakesAtStart(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "", func(t *testing.T, f *cronFixture) {
		require.ErrorContains(t, f.open(f.Client(), "0 0 31 4 *").Run(t.Context()), `cron job "report": schedule "0 0 31 4 *": it never fires`)
		for name, want := range map[string]string{"report": "registered twice", "": "name is empty", "daily report": "a-z"} {
			app := f.open(f.Client(), "@daily")
			app.Cron(name, "@daily", f.work)
			require.ErrorContains(t, app.Run(t.Context()), want)
		}
	})
}
