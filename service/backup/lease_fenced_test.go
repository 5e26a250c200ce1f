package backup_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
	"github.com/samsalog/samsa/transport"
)

// An instance is a broker with a backup in its process.
type instance struct {
	*fixture
	broker *samsa.Broker
	stop   func() error
}

// startInstances starts a broker in each directory, on a new network. They are the first of three voters.
func (f *fixture) startInstances(dirs ...string) (all []*instance) {
	cfg := samsa.Config{Transport: transport.NewNetwork(), Logger: f.logger()}
	for id := range samsa.BrokerID(3) {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: id + 1, Addr: fmt.Sprint("broker-", id+1)})
	}
	for i, dir := range dirs {
		cfg.ID, cfg.Addr, cfg.Dir = cfg.Voters[i].ID, cfg.Voters[i].Addr, dir
		cfg.InMemory = cfg.Dir == ""
		broker, err := samsa.Open(f.ctx, cfg)
		require.NoError(f, err)
		f.Cleanup(func() { _ = broker.Close() })
		in := &instance{fixture: f.withStore(f.store.Store), broker: broker}
		in.client = broker.Client()
		all = append(all, in)
	}
	for _, in := range all {
		require.NoError(f, in.broker.Ready(f.ctx))
	}
	for _, in := range all {
		in.stop = in.start(backup.Config{})
	}
	return all
}

// startAndLoseInstance returns the two survivors of three instances, and their directories.
func (f *fixture) startAndLoseInstance() (survivors []*instance, dirs []string) {
	dirs = []string{f.TempDir(), f.TempDir(), f.TempDir()}
	all := f.startInstances(dirs...)
	all[0].create(samsa.TopicConfig{Name: "orders"})
	time.Sleep(15 * time.Second)
	require.Len(f, f.newestLease().Writers, 3)
	all[2].unplugStore()
	require.NoError(f, all[2].broker.Close())
	time.Sleep(15 * time.Second)
	return all[:2], dirs[:2]
}

func (f *fixture) newestLease() archive.Lease {
	names := f.objects(archive.LeaseDir)
	name := names[len(names)-1]
	number, _ := archive.ParseLeaseName(name)
	l, err := archive.DecodeLease(number, f.readObject(name))
	require.NoError(f, err)
	return l
}

func TestRestartAfterLostInstanceDoesNotPauseBackup(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		survivors, dirs := f.startAndLoseInstance()
		for _, in := range survivors {
			require.NoError(f, in.broker.Shutdown(f.ctx))
		}
		// New directories rule out the shortcut for a broker that restarts in place.
		restarted := f.startInstances(f.copyDir(dirs[0]), f.copyDir(dirs[1]))
		restarted[0].send("orders", 0, "a")
		require.NoError(f, restarted[0].stop())
		require.Equal(f, []string{"0:a"}, f.archived(0, "orders", 0))
		require.Zero(f, f.logs.count("waiting to see whether"))
	})
}

func TestCloneDoesNotWriteArchiveAfterLostInstance(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		survivors, dirs := f.startAndLoseInstance()
		require.NoError(f, survivors[0].stop()) // one running writer is enough
		clones := f.startInstances(f.copyDir(dirs[0]), f.copyDir(dirs[1]))
		clones[0].send("orders", 0, "test")
		time.Sleep(2 * leaseTerm)
		for _, clone := range clones {
			require.ErrorIs(f, clone.stop(), backup.ErrForeign)
			require.Zero(f, clone.store.written())
		}
		survivors[1].send("orders", 0, "real")
		require.NoError(f, survivors[1].stop())
		require.Equal(f, []string{"0:real"}, f.archived(0, "orders", 0))
	})
}

// Only the changes of the brokers wake these writers.
func TestSleepingWritersUpdateLeaseWhenBrokerIsFencedAndReturns(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		store := struct {
			backup.Store
			idle.Watchable
		}{f.store, f.store.Store.(idle.Watchable)}
		for _, id := range c.cluster.Brokers() {
			client := c.cluster.Broker(id).Client()
			c.cluster.Go(f, func(ctx context.Context) error {
				return backup.Run(ctx, client, store, backup.Config{Interval: time.Hour})
			})
		}
		time.Sleep(time.Minute)
		before := f.newestLease()
		require.Len(f, before.Writers, 3)

		c.cluster.Isolate(1)
		time.Sleep(time.Minute)
		require.Len(f, f.newestLease().Writers, 2)
		require.Equal(f, before.Number+1, f.newestLease().Number)

		c.cluster.Heal()
		time.Sleep(time.Minute)
		require.ElementsMatch(f, before.Writers, f.newestLease().Writers)
	})
}
