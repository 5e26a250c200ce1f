package backup_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
)

// idleKeep is short, so that upkeep soon comes to rest.
const idleKeep = 8 * time.Minute

// startIdle starts a backup that can watch its store, and sleeps until upkeep has come to rest. It returns
// the number of the store's calls from then on.
func (f *fixture) startIdle() *atomic.Int64 {
	f.create(samsa.TopicConfig{Name: "orders", Partitions: 3, Replicas: 1, Retention: -1}) // a record changes only one broker
	f.send("orders", 0, "secret")
	store := struct {
		backup.Store
		idle.Watchable
	}{f.store, f.store.Store.(idle.Watchable)}
	f.cluster.Go(f, func(ctx context.Context) error {
		return backup.Run(ctx, f.client, store, backup.Config{Keep: idleKeep})
	})
	time.Sleep(48*time.Hour + time.Second)
	calls := new(atomic.Int64)
	f.store.intercept(func(string, string) error { calls.Add(1); return nil })
	return calls
}

func runIdle(t *testing.T, test func(f *fixture, calls *atomic.Int64)) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			run(t, func(f *fixture) {
				f = f.newCluster(brokers)
				test(f, f.startIdle())
			})
		})
	}
}

func TestIdleBackupSleepsButIsNotStale(t *testing.T) {
	runIdle(t, func(f *fixture, calls *atomic.Int64) {
		time.Sleep(24 * time.Hour)
		require.Zero(f, calls.Load())
		require.Zero(f, f.staleBackups())
		require.Zero(f, f.logs.count("backup"))
	})
}

func TestSleepingBackupSavesEachChangeWithinAnInterval(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	runIdle(t, func(f *fixture, _ *atomic.Int64) {
		changes := []func(){
			func() { f.send("orders", 0, "a") }, func() { f.send("orders", 1, "b") }, func() { f.send("orders", 2, "c") },
			func() { require.NoError(f, f.client.Group("mail").Commit(f.ctx, position("orders", 0, 1, ""))) },
			func() { f.create(samsa.TopicConfig{Name: "prices"}) },
		}
		for i, change := range changes {
			before := f.points()[0].Number
			change()
			time.Sleep(10 * time.Second)
			require.Greater(f, f.points()[0].Number, before, "change %d", i)
			time.Sleep(time.Hour)
		}
	})
}

func TestSleepingBackupErasesDeletedRecords(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	runIdle(t, func(f *fixture, _ *atomic.Int64) {
		_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, 1)
		require.NoError(f, err)
		require.True(f, f.archiveContains("secret"))
		time.Sleep(2*idleKeep + idleKeep/2)
		require.False(f, f.archiveContains("secret"))
	})
}

func TestSleepingBackupDefendsItsLease(t *testing.T) {
	runIdle(t, func(f *fixture, _ *atomic.Int64) {
		staging, began := f.newCluster(1), time.Now()
		require.ErrorIs(f, staging.tryRecover(), backup.ErrForeign)
		require.LessOrEqual(f, time.Since(began), 11*time.Second)
	})
}

func TestAgeOfAFailingBackupCountsFromTheEndOfItsSleep(t *testing.T) {
	runIdle(t, func(f *fixture, _ *atomic.Int64) {
		f.unplugStore()
		f.send("orders", 0, "a")
		time.Sleep(4 * time.Minute)
		require.Zero(f, f.staleBackups()+f.logs.count("backup is stale"))
		time.Sleep(2 * time.Minute)
		require.Equal(f, 1, f.staleBackups())
		f.store.intercept(nil)
	})
}
