package backup_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
)

func (f *fixture) withStore(store backup.Store) *fixture {
	other := *f
	other.store = &spyStore{Store: store}
	return &other
}

func TestSecondArchiveContinuesAfterRecovery(t *testing.T) {
	sample.Heavy(t)
	for _, state := range []string{"behind", "equal", "ahead"} {
		t.Run(state, func(t *testing.T) {
			run(t, func(f *fixture) {
				second, dir := storetest.Memory(), f.TempDir()
				f.create(samsa.TopicConfig{Name: "orders"})
				for _, value := range []string{"behind", "equal", "ahead"} {
					f.send("orders", 0, value)
					if value == "equal" {
						f.once()
					}
					if value == state {
						f.withStore(second).once()
					}
				}
				f.withBroker(dir, func(g *fixture) { g.recover() }) // stops before it gets to the second archive
				f.withBroker(dir, func(g *fixture) {
					g.recover()
					g = g.withStore(second)
					require.Zero(f, g.recover())
					g.send("orders", 0, "new")
					g.once()
					require.Equal(f, []string{"0:behind", "1:equal", fmt.Sprint(2+gap, ":new")}, g.archived(0, "orders", 0))
					g.verify()
				})
				require.Equal(f, state == "ahead", f.logs.count("log differs from its backup") > 0)
			})
		})
	}
}

func TestRecoverRestoresTopicsThatAreSplitBetweenArchives(t *testing.T) {
	run(t, func(f *fixture) {
		second := storetest.Memory()
		for topic, store := range map[string]backup.Store{"orders": f.store, "clicks": second} {
			f.create(samsa.TopicConfig{Name: topic})
			f.send(topic, 0, "a")
			_, err := backup.Once(f.ctx, f.client, store, backup.Config{Topics: []string{topic}})
			require.NoError(f, err)
		}
		g := f.newCluster(1)
		g.recover()
		_, err := backup.Once(f.ctx, g.client, second, backup.Config{})
		require.ErrorContains(f, err, `has not restored topic "clicks"`)
		g = g.withStore(second)
		require.Len(f, g.recover().Topics, 1)
		require.Equal(f, []string{"0:a"}, g.contents("clicks", 0))
		g.once()
	})
}

func TestSecondArchiveStaysWithRunningOwner(t *testing.T) {
	run(t, func(f *fixture) {
		second := storetest.Memory()
		stop := f.withStore(second).startService(backup.Config{})
		f.once()
		g := f.newCluster(1)
		g.recover()
		require.ErrorIs(f, g.withStore(second).tryRecover(), backup.ErrForeign)
		stopRival := g.withStore(second).start(backup.Config{})
		time.Sleep(time.Minute)
		require.ErrorIs(f, stopRival(), backup.ErrForeign)
		require.NoError(f, stop())
	})
}

func TestDrillInheritsNoArchive(t *testing.T) {
	run(t, func(f *fixture) {
		require.NoError(f, f.startService(backup.Config{})())
		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{})
		require.ErrorIs(f, g.tryRecover(), backup.ErrForeign)
	})
}

// The outage decides whether the client switches to the new cluster between two points or during one.
func TestDialledWriterFollowsRecovery(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, outage := range []time.Duration{0, 12 * time.Second, time.Minute} {
		t.Run(outage.String(), func(t *testing.T) {
			run(t, func(f *fixture) {
				cfg := samsa.Config{InMemory: true, ID: 1, Addr: "broker", Transport: transport.NewNetwork(), Voters: []samsa.Voter{{ID: 1, Addr: "broker"}}}
				broker, err := samsa.Open(f.ctx, cfg)
				require.NoError(f, err)
				dial := func(store backup.Store) *fixture {
					g := f.withStore(store)
					g.client, err = samsa.Dial(f.ctx, samsa.DialConfig{Addrs: []string{cfg.Addr}, Transport: cfg.Transport})
					require.NoError(f, err)
					f.Cleanup(func() { _ = g.client.Close() })
					return g
				}
				first, second := dial(f.store), dial(storetest.Memory())
				stops := []func() error{first.startService(backup.Config{}), second.start(backup.Config{})}
				time.Sleep(time.Second)
				require.NoError(f, broker.Close())
				time.Sleep(outage)

				broker, err = samsa.Open(f.ctx, cfg)
				require.NoError(f, err)
				defer broker.Close()
				time.Sleep(time.Minute)
				f.client = broker.Client()
				f.requireRecoveryAfter(leaseTerm)
				f.send("orders", 0, "b")
				time.Sleep(time.Minute)
				for i, g := range []*fixture{first, second} {
					require.NoError(f, stops[i]())
					require.Equal(f, []string{"0:a", fmt.Sprint(1+gap, ":b")}, g.archived(0, "orders", 0))
				}
			})
		})
	}
}

func TestSecondArchiveContinuesAtOnceAfterCrash(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, restart := range map[string]bool{"one start": false, "restart between the archives": true} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				second, dir := storetest.Memory(), f.TempDir()
				f.startService(backup.Config{})
				f.withStore(second).start(backup.Config{})
				time.Sleep(time.Second)
				require.NoError(f, f.cluster.KillAll())
				want := time.Now().Add(leaseTerm)
				if restart {
					f.withBroker(dir, func(g *fixture) { g.recover() })
					want = want.Add(leaseTerm)
				}
				g, broker := f.openBroker(dir)
				g.recover()
				g = g.withStore(second)
				g.recover()
				require.WithinDuration(f, want, time.Now(), 3*time.Second)
				g.send("orders", 0, "b")
				g.start(backup.Config{})
				time.Sleep(2 * time.Second)
				require.Len(f, g.archived(0, "orders", 0), 2)
				require.NoError(f, broker.Shutdown(f.ctx))
			})
		})
	}
}
