package clocks

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestLongStopKeepsOnlyUnreadRecordsForADay(t *testing.T) {
	for name, stop := range map[string]func(*fixture){
		"close":     (*fixture).stop,
		"power cut": func(f *fixture) { require.NoError(f, f.cluster.PowerFailAll()) },
		"no clock file": func(f *fixture) {
			f.stop()
			f.cluster.Disk(1).Revive()
			require.NoError(f, f.cluster.Disk(1).Remove("samsa/clock"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, samsa.TopicConfig{}, func(f *fixture) {
				f.send("read")
				time.Sleep(day)
				f.send("unread")
				f.commit("fast", 2)
				f.commit("slow", 1)
				stop(f)
				time.Sleep(60 * day)
				f.start()
				f.requireAfter(time.Minute, "unread")
				f.requireAfter(day-2*time.Minute, "unread")
				f.requireAfter(3 * time.Minute)
				require.Equal(f, 1, f.logged(graceWarning))
			})
		})
	}
}

func TestGracePeriodEndsWhenTheGroupHasRead(t *testing.T) {
	run(t, 3, samsa.TopicConfig{}, func(f *fixture) {
		f.send("job")
		f.commit("workers", 0)
		f.stopFor(60 * day)
		f.requireAfter(10*time.Minute, "job")
		f.commit("workers", 1)
		f.requireAfter(2 * time.Minute)
	})
}

func TestRecordThatExpiresAfterAStopGetsNoGracePeriod(t *testing.T) {
	run(t, 1, samsa.TopicConfig{}, func(f *fixture) {
		f.send("job")
		f.commit("workers", 0)
		f.stopFor(7*day - time.Hour)
		f.requireAfter(time.Hour)
		require.Zero(f, f.logged(graceWarning))
	})
}

// The record would get the grace period if it shared a segment with one that has expired during the stop.
func TestRecordAfterAStopAndAReducedRetentionGetsNoGracePeriod(t *testing.T) {
	run(t, 1, samsa.TopicConfig{}, func(f *fixture) {
		f.send("read")
		f.commit("workers", 1)
		f.stopFor(time.Hour)
		time.Sleep(time.Minute)
		require.NoError(f, f.client().AlterTopic(f.Context(), samsa.TopicConfig{Name: topic, Retention: 10 * time.Minute}))
		synctest.Wait()
		f.send("unread")
		f.requireAfter(time.Minute, "unread")
		f.requireAfter(10 * time.Minute)
		require.Zero(f, f.logged(graceWarning))
	})
}

func TestUnreadTombstoneSurvivesALongStopForADay(t *testing.T) {
	run(t, 1, samsa.TopicConfig{Compact: true}, func(f *fixture) {
		f.send("value")
		f.commit("cache", 1)
		f.send("")
		f.requireAfter(day, "")
		f.stopFor(60 * day)
		f.requireAfter(day-time.Minute, "")
		f.requireAfter(3 * time.Minute)
	})
}

func TestUnreadRecordSurvivesBriefRunsBetweenLongStops(t *testing.T) {
	for name, briefRuns := range map[string]func(*fixture){
		"maintenance command": func(*fixture) { time.Sleep(5 * time.Second) },
		"crash loop": func(f *fixture) {
			for range 12 {
				time.Sleep(5 * time.Second)
				require.NoError(f, f.cluster.KillAll())
				time.Sleep(5 * time.Minute)
				f.start()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, samsa.TopicConfig{}, func(f *fixture) {
				f.send("job")
				f.commit("workers", 0)
				f.stopFor(30 * day)
				briefRuns(f)
				f.stopFor(2 * day)
				f.requireAfter(20*time.Hour, "job")
				f.requireAfter(time.Hour + 2*time.Minute)
			})
		})
	}
}

func TestBriefRunsDoNotRenewTheGracePeriod(t *testing.T) {
	run(t, 1, samsa.TopicConfig{Retention: time.Hour}, func(f *fixture) {
		f.send("job")
		f.commit("abandoned", 0)
		for range 9 { // the first start begins the day, and each further stop takes three hours of it
			f.stopFor(9 * time.Hour)
			f.requireAfter(100*time.Millisecond, "job")
		}
		f.stopFor(0)
		f.requireAfter(100 * time.Millisecond)
	})
}

func TestBriefRunsExpireRecordsFromTheFuture(t *testing.T) {
	run(t, 1, samsa.TopicConfig{Retention: 60 * time.Hour}, func(f *fixture) {
		f.restartWithClock(1, decade)
		f.send("job")
		f.restartWithClock(1, 0)
		for range 3 {
			f.stopFor(day)
			f.requireAfter(100*time.Millisecond, "job")
		}
		f.stopFor(0)
		f.requireAfter(100 * time.Millisecond)
	})
}
