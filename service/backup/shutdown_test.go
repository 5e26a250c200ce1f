package backup_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
)

func (f *fixture) slowDownStore() {
	f.store.intercept(func(string, string) error { time.Sleep(100 * time.Millisecond); return nil })
}

func TestShutdownMakesPointAfterProducers(t *testing.T) {
	for name, tc := range map[string]struct {
		sinceCancel time.Duration
		want        int
	}{"running": {0, 2}, "stopping": {350 * time.Millisecond, 2}, "stopped": {time.Minute, 2}, "stopped long ago": {6 * time.Minute, 1}} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				g, broker := f.openBroker("")
				stop := g.startService(backup.Config{})
				g.slowDownStore()
				if tc.sinceCancel > 0 {
					go stop()
					time.Sleep(tc.sinceCancel)
				}
				producer, err := g.client.NewProducer(samsa.ProducerConfig{Linger: 5 * time.Second})
				require.NoError(f, err)
				producer.SendAsync(f.ctx, samsa.Record{Topic: "orders", Value: []byte("b")}, nil)
				require.NoError(f, broker.Shutdown(f.ctx))
				require.Len(f, f.archived(0, "orders", 0), tc.want)
				f.requireRecoveryAfter(0)
			})
		})
	}
}

func TestShutdownReportsFailedLastPoint(t *testing.T) {
	run(t, func(f *fixture) {
		g, broker := f.openBroker("")
		g.startService(backup.Config{})
		g.send("orders", 0, "b")
		g.unplugStore()
		require.ErrorIs(f, broker.Shutdown(f.ctx), errUnplugged)
	})
}

func TestShutdownNeedsNoStoreIfStoppedBackupIsCurrent(t *testing.T) {
	run(t, func(f *fixture) {
		g, broker := f.openBroker("")
		require.NoError(f, g.startService(backup.Config{})())
		g.unplugStore()
		require.NoError(f, broker.Shutdown(f.ctx))
	})
}

func TestHungStoreLeavesShutdownHalfOfItsTime(t *testing.T) {
	run(t, func(f *fixture) {
		g, broker := f.openBroker("")
		g.startService(backup.Config{})
		g.store.intercept(func(string, string) error { time.Sleep(time.Minute); return errUnplugged })
		ctx, cancel := context.WithTimeout(f.ctx, 4*time.Second)
		defer cancel()
		require.ErrorContains(f, broker.Shutdown(ctx), "may lack the newest records")
		require.NoError(f, ctx.Err())
		time.Sleep(2 * time.Minute) // for the abandoned calls to end
	})
}

func TestBrokersWithBackupsRestartAndStopInTurn(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		c.create(samsa.TopicConfig{Name: "orders"})
		start := func(id samsa.BrokerID) {
			embedded := c.withStore(c.store)
			embedded.slowDownStore()
			embedded.client = c.cluster.Broker(id).Client()
			embedded.start(backup.Config{})
			time.Sleep(3 * time.Second)
		}
		for _, id := range c.cluster.Brokers() {
			start(id)
		}
		for _, id := range c.cluster.Brokers() {
			require.NoError(f, c.cluster.Broker(id).Shutdown(f.ctx))
			require.NoError(f, c.cluster.Kill(id))
			require.NoError(f, c.cluster.Restart(f.ctx, id))
			start(id)
		}
		c.send("orders", 0, "a")
		for _, id := range c.cluster.Brokers() {
			require.NoError(f, c.cluster.Broker(id).Shutdown(f.ctx))
		}
		require.Zero(f, f.logs.count("backup stopped"))
		f.requireRecoveryAfter(0)
		require.Equal(f, []string{"0:a"}, f.contents("orders", 0))
	})
}

func TestClientCloseWaitsForLastPoint(t *testing.T) {
	run(t, func(f *fixture) {
		stop := f.startService(backup.Config{})
		f.send("orders", 0, "b")
		f.slowDownStore()
		go stop()
		time.Sleep(time.Millisecond)
		require.NoError(f, f.client.Close())
		require.Len(f, f.archived(0, "orders", 0), 2)
	})
}

func TestShutdownSoonAfterCrashWaitsForLease(t *testing.T) {
	run(t, func(f *fixture) {
		dir := f.TempDir()
		g, broker := f.openBroker(dir)
		g.startService(backup.Config{})
		g.unplugStore()
		require.NoError(f, broker.Close())
		g, broker = f.openBroker(f.copyDir(dir))
		g.send("orders", 0, "b")
		require.ErrorContains(f, g.start(backup.Config{})(), "its last writer may still be running")
		require.NoError(f, broker.Shutdown(f.ctx))
		require.Len(f, f.archived(0, "orders", 0), 2)
	})
}

func TestShutdownWaitsForRunThatIsAboutToStart(t *testing.T) {
	run(t, func(f *fixture) {
		g, broker := f.openBroker("")
		g.recover()
		g.create(samsa.TopicConfig{Name: "orders"})
		g.send("orders", 0, "a")
		time.AfterFunc(100*time.Millisecond, func() { _ = backup.Run(f.ctx, g.client, g.store, backup.Config{}) })
		require.NoError(f, broker.Shutdown(f.ctx))
		require.Len(f, f.archived(0, "orders", 0), 1)
	})
}

func TestShutdownMakesNoPointWithoutRun(t *testing.T) {
	run(t, func(f *fixture) {
		g, broker := f.openBroker("")
		g.recover()
		g.create(samsa.TopicConfig{Name: "orders"})
		began := time.Now()
		require.NoError(f, broker.Shutdown(f.ctx))
		require.Less(f, time.Since(began), time.Second)
		require.Empty(f, f.objects("points"))
	})
}

func TestLastBrokerWarnsOnceAndShutsDown(t *testing.T) {
	for _, state := range []string{"running", "stopping", "stopped"} {
		t.Run(state, func(t *testing.T) {
			run(t, func(f *fixture) {
				c := f.newCluster(3)
				c.client = c.cluster.Broker(3).Client()
				stop := c.startService(backup.Config{})
				if state == "stopped" {
					require.NoError(f, stop())
				}
				require.NoError(f, c.cluster.Broker(1).Shutdown(f.ctx))
				require.NoError(f, c.cluster.Broker(2).Shutdown(f.ctx))
				if state == "stopping" {
					go stop()
					time.Sleep(time.Millisecond)
				}
				require.NoError(f, c.cluster.Broker(3).Shutdown(f.ctx))
				_ = stop()
				require.Equal(f, 1, f.logs.count("no last backup point"))
			})
		})
	}
}

// moveLeaderContinuously makes every cut of the cluster fail, until stop is called.
func (f *fixture) moveLeaderContinuously() (stop func()) {
	for _, from := range []samsa.BrokerID{1, 2} {
		f.cluster.Delay(3, from, 20*time.Millisecond) // the writer runs in broker 3
	}
	ctx, cancel := context.WithCancel(f.ctx)
	var mover sync.WaitGroup
	mover.Go(func() {
		for to := samsa.BrokerID(1); ctx.Err() == nil; to = 3 - to {
			_ = f.cluster.Client().TransferLeader(ctx, "orders", 0, to) // the next round makes up for a failure
			time.Sleep(7 * time.Millisecond)
		}
	})
	time.Sleep(100 * time.Millisecond)
	return func() { cancel(); mover.Wait() }
}

func TestLastPointIsRepeatedAfterLeaderChanges(t *testing.T) {
	sample.Heavy(t)
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		c.client = c.cluster.Broker(3).Client()
		stop := c.startService(backup.Config{Interval: time.Hour})
		c.send("orders", 0, "b")
		stopMoving := c.moveLeaderContinuously()
		defer stopMoving()
		stopped := make(chan error, 1)
		go func() { stopped <- stop() }()
		for len(stopped) == 0 && f.logs.count("retrying") == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(f, 1, f.logs.count("retrying"))
		stopMoving()
		require.NoError(f, <-stopped)
		require.Len(f, f.archived(0, "orders", 0), 2)
	})
}

func TestFailedLastPointIsAWarning(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, writers := range []int{1, 2} {
		t.Run(fmt.Sprint(writers, " writers"), func(t *testing.T) {
			run(t, func(f *fixture) {
				c := f.newCluster(3)
				c.client = c.cluster.Broker(3).Client()
				stop := c.startService(backup.Config{Interval: time.Hour})
				if c.client = c.cluster.Client(); writers == 2 {
					defer c.start(backup.Config{Interval: time.Hour})()
					time.Sleep(time.Minute)
				}
				defer c.moveLeaderContinuously()()
				err := stop()
				require.Error(f, err)
				require.Equal(f, writers == 2, errors.Is(err, cluster.ErrBackupContinues), "%v", err)
				require.Equal(f, 1, f.logs.count("no last backup point"))
				err = c.cluster.Broker(3).Shutdown(f.ctx)
				require.Equal(f, writers == 2, err == nil, "%v", err)
				require.Zero(f, f.logs.count("level=ERROR"))
			})
		})
	}
}

func TestLastPointIsNotRepeatedWhileAPartitionIsOffline(t *testing.T) {
	run(t, func(f *fixture) {
		c := f.newCluster(3)
		stop := c.startService(backup.Config{Interval: time.Hour})
		c.create(samsa.TopicConfig{Name: "single", Replicas: 1})
		info, err := c.client.Topic("single").Partition(0).Info(f.ctx)
		require.NoError(f, err)
		require.NoError(f, c.cluster.Broker(info.Leader).Shutdown(f.ctx))
		require.ErrorContains(f, stop(), "no leader")
		require.Zero(f, f.logs.count("retrying"))
		require.Zero(f, f.logs.count("backup stopped"))
	})
}
