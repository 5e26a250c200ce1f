package service_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

func (f *cronFixture) runNow() time.Time {
	f.t.Helper()
	slot, err := jobs.RunCron(f.t.Context(), f.Client(), "report")
	require.NoError(f.t, err)
	return slot
}

func sleepUntilMinute(minute int) {
	time.Sleep(time.Until(time.Date(2000, 1, 1, 0, minute, 0, 0, time.UTC)))
}

func TestManualCronRunsNeitherOverlapNorDisplaceSlots(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "04", func(t *testing.T, f *cronFixture) {
		var running, overlaps atomic.Int32
		f.work = func(ctx context.Context, _ time.Time) error {
			if running.Add(1) > 1 {
				overlaps.Add(1)
			}
			defer running.Add(-1)
			sleep.For(ctx, 3*time.Minute)
			return nil
		}
		for range 3 {
			f.start("*/10 * * * *")
		}
		for _, minute := range []int{9, 21, 32, 33} { // before a slot, during its run, and two in a row
			sleepUntilMinute(minute)
			f.runNow()
		}
		sleepUntilMinute(45)
		f.requireRuns("09 10 20 21 30 32 33 40")
		require.Zero(t, overlaps.Load())
		require.Empty(t, f.log())
	})
}

// Instances of every release derive their next slot from the job's topic, so a manual run must not write to it.
func TestManualCronRunGetsItsSlotAndLeavesTheScheduleAlone(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, time.RFC3339Nano, func(t *testing.T, f *cronFixture) {
		f.start("CRON_TZ=Europe/Berlin 0 6 * * *")
		sleepUntilMinute(1)
		slots := f.Client().Topic(topics.CronTopic("report")).Partition(0)
		_, before, err := slots.Bounds(t.Context())
		require.NoError(t, err)
		require.Equal(t, "2000-01-01T01:01:00.001+01:00", f.runNow().Format(time.RFC3339Nano))
		f.WaitIdle(t)
		f.requireRuns("2000-01-01T01:01:00.001+01:00")
		_, after, err := slots.Bounds(t.Context())
		require.NoError(t, err)
		require.Equal(t, before, after)
	})
}

func TestManualCronRunSurvivesARestartAndBecomesADeadLetter(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "04", func(t *testing.T, f *cronFixture) {
		var repaired atomic.Bool
		f.work = func(context.Context, time.Time) error {
			if !repaired.Load() {
				return errors.New("no paper")
			}
			return nil
		}
		stop := f.start("@daily")
		sleepUntilMinute(1)
		f.runNow()
		sleepUntilMinute(2)
		stop()
		f.start("@daily")
		sleepUntilMinute(59)
		f.runNow() // must not remove the first one's dead letter
		sleepUntilMinute(120)
		repaired.Store(true)
		for letter, err := range handle.Letters(t.Context(), f.Client(), "report") {
			require.NoError(t, err)
			require.NoError(t, handle.SendBack(t.Context(), f.Client(), "report", letter))
		}
		f.WaitIdle(t)
		f.requireRuns("01 59")
	})
}

func TestCronDescriptionFollowsTheInstances(t *testing.T) {
	inCronBubble(t, samsatest.Config{Brokers: 1}, "15", func(t *testing.T, f *cronFixture) {
		requireJob := func(schedule string, hour, instances int) {
			t.Helper()
			time.Sleep(time.Minute)
			job, err := jobs.Cron(t.Context(), f.Client(), "report")
			require.NoError(t, err)
			require.Equal(t, jobs.CronJob{Name: "report", Schedule: schedule, Next: time.Date(2000, 1, 1, hour, 0, 0, 0, time.UTC), Instances: instances}, job)
		}
		requireRefusal := func(want error) {
			t.Helper()
			_, err := jobs.RunCron(t.Context(), f.Client(), "report")
			require.ErrorIs(t, err, want)
		}
		requireRefusal(jobs.ErrNotCron)
		stopOld := f.start("0 6 * * *", func(c *handle.Config) { c.Consumer.Client = "without a label, as in 0.4.0" })
		requireJob("0 6 * * *", 6, 1)
		stopNew := f.start("0 9 * * *")
		requireJob("0 9 * * *", 9, 2)
		stopNewest := f.start("0 11 * * *")
		requireJob("0 9 * * *", 9, 3)
		stopOld()
		stopNew()
		stopNewest()
		requireJob("0 11 * * *", 11, 0)
		requireRefusal(jobs.ErrNoHandler)

		app, err := service.Open(t.Context(), service.Config{Client: f.Client()})
		require.NoError(t, err)
		for _, group := range []string{"report", "mail"} {
			service.Handle(app, group, cronOutput, func(context.Context, string) error { return nil })
		}
		f.Go(t, app.Run)
		requireJob("0 11 * * *", 11, 0)
		requireRefusal(jobs.ErrNoHandler)
		_, err = jobs.Cron(t.Context(), f.Client(), "mail")
		require.ErrorIs(t, err, jobs.ErrNotCron)
		require.NotErrorIs(t, err, samsa.ErrUnknownGroup)
	})
}
