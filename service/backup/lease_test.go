package backup_test

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
)

const leaseTerm = 30 * time.Second

// openBroker returns a fixture for a single broker, with its own connection to the same store.
func (f *fixture) openBroker(dir string) (*fixture, *samsa.Broker) {
	broker, err := samsa.Open(f.ctx, samsa.Config{Dir: dir, InMemory: dir == "", Logger: f.logger()})
	require.NoError(f, err)
	f.Cleanup(func() { _ = broker.Close() })
	other := *f
	other.client, other.store = broker.Client(), &spyStore{Store: f.store.Store}
	return &other, broker
}

// startService sends the record "a", and returns once a running backup has archived it.
func (f *fixture) startService(cfg backup.Config) (stop func() error) {
	f.create(samsa.TopicConfig{Name: "orders"})
	f.send("orders", 0, "a")
	stop = f.start(cfg)
	time.Sleep(time.Second)
	return stop
}

var errUnplugged = errors.New("unplugged")

func (f *fixture) unplugStore() {
	f.store.intercept(func(string, string) error { return errUnplugged })
}

func (f *fixture) tryRecover() error {
	_, err := backup.Recover(f.ctx, f.client, f.store)
	return err
}

func (f *fixture) requireRecoveryAfter(wait time.Duration) {
	f.Helper()
	began := time.Now()
	require.NotZero(f, f.recover().Point.Number)
	require.WithinDuration(f, began.Add(wait), time.Now(), 2*time.Second)
}

func (f *fixture) copyDir(dir string) string {
	synctest.Wait() // a running broker replaces files
	clone := f.TempDir()
	require.NoError(f, os.CopyFS(clone, os.DirFS(dir)))
	return clone
}

func TestRecoverRefusesArchiveOfIdleOwner(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, interval := range []time.Duration{time.Second, 0, time.Hour} {
		run(t, func(f *fixture) {
			stop := f.startService(backup.Config{Interval: interval})
			time.Sleep(5*time.Minute + time.Millisecond) // the challenges never coincide with the owner's polls
			require.Len(f, f.objects("leases"), 1, "an idle owner only reads")
			staging := f.newCluster(1)
			for range 6 {
				require.ErrorIs(f, staging.tryRecover(), backup.ErrForeign)
			}
			require.Empty(f, unexported.KnownTopics(staging.client))
			require.Len(f, f.objects("leases"), 8)
			require.NoError(f, stop())
		})
	}
}

func TestRecoverWaitsOnlyAfterCrash(t *testing.T) {
	run(t, func(f *fixture) {
		require.NoError(f, f.startService(backup.Config{})())
		second, broker := f.openBroker("")
		second.requireRecoveryAfter(0)
		second.start(backup.Config{})
		time.Sleep(time.Second)
		second.unplugStore()
		require.NoError(f, broker.Close())
		f.newCluster(1).requireRecoveryAfter(leaseTerm)
	})
}

func TestWriterOfLostClusterDoesNotBlockRecovery(t *testing.T) {
	run(t, func(f *fixture) {
		f.startService(backup.Config{})
		require.NoError(f, f.cluster.KillAll())
		f.newCluster(1).requireRecoveryAfter(leaseTerm)
	})
}

func TestLeaseLastsUntilAllWritersHaveStopped(t *testing.T) {
	run(t, func(f *fixture) {
		stop := f.startService(backup.Config{})
		f.start(backup.Config{})
		time.Sleep(time.Second)
		require.NoError(f, stop())
		require.ErrorIs(f, f.newCluster(1).tryRecover(), backup.ErrForeign)
	})
}

func TestOwnerRestartsWhileAnotherClusterKeepsTrying(t *testing.T) {
	sample.Heavy(t)
	for name, beforeStop := range map[string]time.Duration{"waiting": 2 * time.Second, "refused before": 15 * time.Second} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				dir := f.TempDir()
				production, broker := f.openBroker(dir)
				production.startService(backup.Config{})
				results := make(chan error, 2)
				go func() {
					results <- f.tryRecover()
					time.Sleep(10 * time.Second)
					results <- f.tryRecover()
				}()
				time.Sleep(beforeStop)
				require.NoError(f, broker.Shutdown(f.ctx))
				time.Sleep(time.Minute)
				production, _ = f.openBroker(dir)
				production.recover()
				stop := production.start(backup.Config{})
				require.ErrorIs(f, <-results, backup.ErrForeign)
				require.ErrorIs(f, <-results, backup.ErrForeign)
				require.NoError(f, stop())
				f.requireRecoveryAfter(3 * leaseTerm)
			})
		})
	}
}

func TestOwnerThatReturnsDuringRestoreKeepsArchive(t *testing.T) {
	run(t, func(f *fixture) {
		require.NoError(f, f.startService(backup.Config{})())
		staging, _ := f.openBroker("")
		restart := sync.OnceFunc(func() {
			f.start(backup.Config{})
			time.Sleep(time.Second)
		})
		staging.store.intercept(func(_, name string) error {
			if strings.HasPrefix(name, "data/") {
				restart()
			}
			return nil
		})
		require.ErrorIs(f, staging.tryRecover(), backup.ErrForeign)
		f.once()
	})
}

func TestCloneDoesNotWriteArchive(t *testing.T) {
	sample.Heavy(t)
	for name, live := range map[string]bool{"of a stopped broker": false, "of a running broker": true} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				dir := f.TempDir()
				production, broker := f.openBroker(dir)
				production.startService(backup.Config{})
				if !live {
					require.NoError(f, broker.Shutdown(f.ctx))
				}
				copied := f.copyDir(dir)
				if !live {
					production, broker = f.openBroker(dir)
					production.start(backup.Config{})
					time.Sleep(time.Second)
				}
				clone, _ := f.openBroker(copied)
				stop := clone.start(backup.Config{})
				clone.send("orders", 0, "test")
				time.Sleep(15 * time.Second)
				require.Equal(f, 1, f.logs.count("backup stopped"))
				require.ErrorIs(f, stop(), backup.ErrForeign)
				require.Equal(f, 1, clone.staleBackups())
				require.Contains(f, health.Check(f.ctx, health.Config{Client: clone.client}).Backups[0].Error, "from a copy")
				_, err := backup.Once(f.ctx, clone.client, clone.store, backup.Config{})
				require.ErrorIs(f, err, backup.ErrForeign)
				require.Zero(f, clone.store.written())

				production.send("orders", 0, "real")
				require.Zero(f, production.staleBackups())
				require.NoError(f, broker.Shutdown(f.ctx))
				require.Equal(f, []string{"0:a", "1:real"}, f.archived(0, "orders", 0))
			})
		})
	}
}

func TestRunContinuesAfterRestart(t *testing.T) {
	sample.Heavy(t)
	for name, tc := range map[string]struct{ crash, move, waits bool }{
		"crash":          {crash: true, waits: runtime.GOOS != "linux"},
		"move":           {move: true},
		"crash and move": {crash: true, move: true, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				dir := f.TempDir()
				g, broker := f.openBroker(dir)
				g.startService(backup.Config{})
				if tc.crash {
					g.unplugStore()
				}
				require.NoError(f, broker.Close())
				if tc.move {
					dir = f.copyDir(dir)
				}
				g, _ = f.openBroker(dir)
				g.send("orders", 0, "b")
				g.start(backup.Config{})
				time.Sleep(2 * time.Second)
				if tc.waits {
					require.Len(f, f.archived(0, "orders", 0), 1)
					time.Sleep(leaseTerm)
				}
				require.Len(f, f.archived(0, "orders", 0), 2)
			})
		})
	}
}

func TestRunReplacesDamagedOrDeletedLease(t *testing.T) {
	for _, edit := range []func([]byte) []byte{flipLastByte, remove} {
		run(t, func(f *fixture) {
			f.startService(backup.Config{})
			f.alter(f.objects("leases")[0], edit)
			time.Sleep(15 * time.Second)
			require.ErrorIs(f, f.newCluster(1).tryRecover(), backup.ErrForeign)
		})
	}
}

func TestRunPrunesStoreThatIsTooFullForLease(t *testing.T) {
	run(t, func(f *fixture) {
		cfg := backup.Config{Keep: time.Minute}
		stop := f.startService(cfg)
		for range 3 {
			f.send("orders", 0, "x")
			time.Sleep(10 * time.Second)
		}
		require.NoError(f, stop())
		time.Sleep(2 * cfg.Keep)
		capacity := len(f.objects("points"))
		f.store.intercept(func(op, _ string) error {
			if op == "create" && len(f.objects("points")) >= capacity {
				return errors.New("no space left")
			}
			return nil
		})
		f.send("orders", 0, "b")
		stop = f.start(cfg)
		time.Sleep(time.Minute)
		require.NoError(f, stop())
		require.Equal(f, f.contents("orders", 0), f.archived(0, "orders", 0))
	})
}

func TestTopicCreationWaitsForRecovery(t *testing.T) {
	run(t, func(f *fixture) {
		f.startService(backup.Config{})
		require.NoError(f, f.cluster.KillAll())
		next, _ := f.openBroker("")
		created := make(chan error, 1)
		time.AfterFunc(time.Second, func() { created <- next.client.EnsureTopic(f.ctx, samsa.TopicConfig{Name: "invoices"}) })
		next.requireRecoveryAfter(leaseTerm)
		require.NoError(f, <-created)
		require.Equal(f, []string{"invoices", "orders"}, unexported.KnownTopics(next.client))
	})
}

func TestDialledWritersDoNotWaitForRunningBackup(t *testing.T) {
	run(t, func(f *fixture) {
		cfg := samsa.Config{ID: 1, Dir: f.TempDir(), Addr: "broker", Transport: transport.NewNetwork(), Voters: []samsa.Voter{{ID: 1, Addr: "broker"}}}
		broker, err := samsa.Open(f.ctx, cfg)
		require.NoError(f, err)
		defer broker.Close()
		f.client = broker.Client()
		stop := f.startService(backup.Config{})
		g := f.withStore(f.store)
		g.client, err = samsa.Dial(f.ctx, samsa.DialConfig{Addrs: []string{cfg.Addr}, Transport: cfg.Transport})
		require.NoError(f, err)
		defer g.client.Close()

		began := time.Now()
		g.send("orders", 0, "b")
		require.EqualValues(f, 2, g.once().Records)
		g.send("orders", 0, "c")
		require.NoError(f, g.start(backup.Config{})())
		require.Len(f, f.archived(0, "orders", 0), 3)
		require.Less(f, time.Since(began), time.Second)
		time.Sleep(time.Minute)
		require.NoError(f, stop())
	})
}

func TestRecoverOfRunningClusterAcceptsReadOnlyArchive(t *testing.T) {
	run(t, func(f *fixture) {
		readOnly := f.withStore(f.store)
		readOnly.store.intercept(func(op, _ string) error {
			if op == "create" {
				return os.ErrPermission
			}
			return nil
		})
		f.create(samsa.TopicConfig{Name: "other"})
		require.Zero(f, readOnly.recover(), "empty")
		f.startService(backup.Config{})
		require.Zero(f, readOnly.recover(), "its own")

		first := storetest.Memory()
		f.withStore(first).once()
		require.NoError(f, f.cluster.KillAll())
		readOnly.client = f.newCluster(1).client
		readOnly.withStore(first).recover()
		require.Zero(f, readOnly.recover(), "inherited")
	})
}
