package backup_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	oneDay = 24 * time.Hour

	usesStoredKeep = "backup uses the archive's keep"
	keepIsUnknown  = "kept points for longer than the default"
)

func runKeepTest(t *testing.T, test func(f *fixture)) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders", Partitions: 1, Retention: -1})
		test(f)
	})
}

// runBriefly runs a backup for one step and a last point.
func (f *fixture) runBriefly(keep time.Duration) {
	f.Helper()
	stop := f.start(backup.Config{Keep: keep})
	time.Sleep(time.Second)
	require.NoError(f, stop())
}

func (f *fixture) onceWithKeep(keep time.Duration) {
	f.Helper()
	_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Keep: keep})
	require.NoError(f, err)
}

// writeDaily makes a full point on each of the next days.
func (f *fixture) writeDaily(days int, write func(keep time.Duration), keep time.Duration) {
	f.Helper()
	for range days {
		time.Sleep(oneDay)
		f.send("orders", 0, "order")
		write(keep)
	}
}

// daysKept returns the age of the oldest point in whole days.
func (f *fixture) daysKept() int {
	points := f.points()
	return int(time.Since(points[len(points)-1].Time) / oneDay)
}

func (f *fixture) storedKeeps() (keeps []time.Duration) {
	for _, name := range f.objects(archive.KeepDir) {
		s, ok := archive.ParseKeepName(name)
		require.True(f, ok, name)
		keeps = append(keeps, s.Keep)
	}
	return keeps
}

func TestWriterWithoutKeepUsesTheStoredOneOrTheDefault(t *testing.T) {
	for stored, days := range map[time.Duration]int{-1: 12, 10 * oneDay: 10, time.Hour: 7} {
		runKeepTest(t, func(f *fixture) {
			f.runBriefly(stored)
			f.writeDaily(11, f.onceWithKeep, 0)
			f.writeDaily(1, f.runBriefly, 0)
			require.Equal(f, days, f.daysKept())
			require.Len(f, f.storedKeeps(), 1)
			require.Equal(f, 12, f.logs.count(usesStoredKeep))
			require.Zero(f, f.logs.count("level=WARN"))
		})
	}
}

func TestExplicitKeepWinsAndOnlyRunStoresIt(t *testing.T) {
	runKeepTest(t, func(f *fixture) {
		f.writeDaily(6, f.runBriefly, -1)
		f.onceWithKeep(3 * oneDay)
		require.Equal(f, 3, f.daysKept())
		require.Equal(f, 1, f.logs.count(`msg="deleted expired points and data" archive=memory keep=72h0m0s points=2 `))
		f.newCluster(1).restore(backup.RestoreConfig{})
		require.Equal(f, []time.Duration{archive.Forever}, f.storedKeeps())

		f.runBriefly(2 * oneDay)
		require.Equal(f, 2, f.daysKept())
		require.Equal(f, []time.Duration{archive.Forever, 2 * oneDay}, f.storedKeeps())
	})
}

func TestKeepSurvivesARecovery(t *testing.T) {
	runKeepTest(t, func(f *fixture) {
		f.writeDaily(10, f.runBriefly, 30*oneDay)
		f = f.newCluster(1)
		f.recover()
		f.runBriefly(0)
		require.Equal(f, 9, f.daysKept())
		require.Equal(f, []time.Duration{30 * oneDay}, f.storedKeeps())
	})
}

// Once stores no Keep, so its archive is like that of a release up to 0.7.0.
func TestLongArchiveWithoutStoredKeepIsNotPruned(t *testing.T) {
	sample.Heavy(t)
	runKeepTest(t, func(f *fixture) {
		f.writeDaily(12, f.onceWithKeep, -1)
		f.writeDaily(1, f.onceWithKeep, 0)
		require.Equal(f, 1, f.logs.count(keepIsUnknown))

		stop := f.start(backup.Config{Interval: time.Hour})
		f.writeDaily(2, func(time.Duration) {}, 0)
		require.NoError(f, stop())
		require.Equal(f, 14, f.daysKept())
		require.Equal(f, 2, f.logs.count(keepIsUnknown), "one warning per writer")
		require.Zero(f, f.logs.count("deleted expired"))

		f.onceWithKeep(7 * oneDay)
		f.writeDaily(1, f.onceWithKeep, 0)
		require.Equal(f, 7, f.daysKept())
		require.Equal(f, 2, f.logs.count(keepIsUnknown))
	})
}

func TestPauseDoesNotStopPruningOfADefaultArchive(t *testing.T) {
	sample.Heavy(t)
	for _, pause := range []time.Duration{2 * oneDay, 6 * oneDay, 30 * oneDay} {
		runKeepTest(t, func(f *fixture) {
			f.writeDaily(9, f.onceWithKeep, 0)
			before := f.points()[0].Number
			time.Sleep(pause)
			for range 4 { // new writers meet the archive while its pruning is delayed
				f.send("orders", 0, "order")
				f.runBriefly(0)
				time.Sleep(7 * time.Hour)
			}
			f.writeDaily(7, f.onceWithKeep, 0)
			points := f.points()
			require.Greater(f, points[len(points)-1].Number, before)
			require.Zero(f, f.logs.count(keepIsUnknown))
		})
	}
}

// With a long interval, the first round that trusts the clock comes much more than a day after the pause.
func TestRestartAfterAPauseDoesNotStopPruningOfADefaultArchive(t *testing.T) {
	sample.Heavy(t)
	runKeepTest(t, func(f *fixture) {
		f.writeDaily(3, f.onceWithKeep, 0)
		time.Sleep(30 * oneDay)
		f.send("orders", 0, "order")
		stop := f.start(backup.Config{Interval: 10 * time.Hour})
		time.Sleep(35 * time.Hour)
		f.send("orders", 0, "order")
		require.NoError(f, stop())
		require.Equal(f, archive.PointName(1), f.objects(archive.PointDir)[0])
		f.once()
		require.Equal(f, archive.PointName(3), f.objects(archive.PointDir)[0])
	})
}

func TestWriterThatCannotReadTheStoredKeepPrunesNothing(t *testing.T) {
	runKeepTest(t, func(f *fixture) {
		f.writeDaily(3, f.runBriefly, -1)
		time.Sleep(6 * oneDay)
		f.store.intercept(failKeepCalls("list"))
		f.send("orders", 0, "order")
		require.EqualValues(f, 4, f.once().Number)
		require.Equal(f, 8, f.daysKept())
		require.Equal(f, 1, f.logs.count("backup not pruned or checked"))
	})
}

func failKeepCalls(failing string) func(op, name string) error {
	return func(op, name string) error {
		if op == failing && strings.HasPrefix(name, archive.KeepDir) {
			return errStoreDown
		}
		return nil
	}
}

func TestRunMakesPointsWhileItRetriesToStoreItsKeep(t *testing.T) {
	for _, op := range []string{"list", "create"} {
		runKeepTest(t, func(f *fixture) {
			f.store.intercept(failKeepCalls(op))
			stop := f.start(backup.Config{Keep: -1, Interval: time.Minute})
			time.Sleep(150 * time.Second)
			require.Len(f, f.points(), 1)
			require.Empty(f, f.storedKeeps())
			require.Equal(f, 1, f.logs.count("backup keep not stored"))

			f.store.intercept(nil)
			require.NoError(f, stop())
			require.Equal(f, []time.Duration{archive.Forever}, f.storedKeeps())
		})
	}
}

func TestRunningWritersSettleOnTheLongestKeep(t *testing.T) {
	runKeepTest(t, func(f *fixture) {
		for _, keep := range []time.Duration{30 * oneDay, 10 * oneDay} {
			f.start(backup.Config{Keep: keep, Interval: 10 * time.Minute})
			time.Sleep(time.Minute)
		}
		time.Sleep(4 * time.Hour)
		require.Equal(f, []time.Duration{30 * oneDay, 10 * oneDay, 30 * oneDay}, f.storedKeeps())
	})
}

func TestForeignRunStoresNoKeep(t *testing.T) {
	runKeepTest(t, func(f *fixture) {
		f.once()
		err := backup.Run(f.ctx, f.newCluster(1).client, f.store, backup.Config{Keep: time.Hour})
		require.ErrorIs(f, err, backup.ErrForeign)
		require.Empty(f, f.storedKeeps())
	})
}

func TestSleepingBackupPrunesToAKeepThatWasStoredAfterItsStart(t *testing.T) {
	sample.Heavy(t)
	runKeepTest(t, func(f *fixture) {
		store := struct {
			backup.Store
			idle.Watchable
		}{f.store, f.store.Store.(idle.Watchable)}
		f.cluster.Go(f, func(ctx context.Context) error {
			return backup.Run(ctx, f.client, store, backup.Config{Interval: time.Hour})
		})
		time.Sleep(time.Minute)
		f.writeDaily(1, f.runBriefly, 10*oneDay)
		time.Sleep(9 * oneDay)
		require.Len(f, f.points(), 2)
		time.Sleep(2 * oneDay)
		require.Len(f, f.points(), 1)
		require.Equal(f, 1, f.logs.count(usesStoredKeep))
	})
}
