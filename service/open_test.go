package service

import (
	"context"
	"iter"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A slowListStore takes a second for each listing.
type slowListStore struct{ backup.Store }

func (s slowListStore) List(ctx context.Context, dir, after string) iter.Seq2[backup.Object, error] {
	sleep.For(ctx, time.Second)
	return s.Store.List(ctx, dir, after)
}

func TestOpenRecoversBeforeAnyTopicIsCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Memory()
		f := openFixture(t, Config{Backup: store})
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		require.NoError(t, f.Close())

		f = openFixture(t, Config{Backup: slowListStore{store}})
		f.requireGet("live", 200, "ok")
		f.requireGet("ready", 503, "recovery")
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "early"}))
		require.NoError(t, inbox.Send(t.Context(), f.App, "b"))
		require.Equal(t, []string{"a", "b"}, f.values(inbox))
	})
}

func TestFailedRecoveryEndsRunAndRefusesSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, broker := storetest.Memory(), samsa.Config{FS: vfs.NewMemFS()}
		for _, cfg := range []Config{{Backup: store}, {Broker: broker}} {
			f := openFixture(t, cfg)
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			require.NoError(t, f.Close())
		}
		f := openFixture(t, Config{Backup: store, Broker: broker})
		f.Go("never", func(context.Context) error { t.Error("a task has started"); return nil })
		require.ErrorIs(t, inbox.Send(t.Context(), f.App, "b"), backup.ErrForeign)
		require.ErrorContains(t, f.Run(t.Context()), "service: recovery: ")
	})
}

func TestInstancesThatStartInTurnGetThreeReplicasAndRecoverOnce(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Memory()
		var want []string
		for _, value := range []string{"founded", "restored"} {
			network := transport.NewNetwork()
			var f *appFixture
			var stops []func() error
			for id := range samsa.BrokerID(3) {
				f = openFixture(t, Config{Backup: store, Broker: voterOfThree(network, id+1)})
				Handle(f.App, "mail", inbox, ignoreValue)
				stops = append(stops, f.goRun())
				time.Sleep(20 * time.Second)
			}
			f.requireGet("ready", 200, "ok")
			require.Equal(t, 3, f.storedSettings(inbox).Replicas)
			require.NoError(t, inbox.Send(t.Context(), f.App, value))
			want = append(want, value)
			require.Equal(t, want, f.values(inbox))
			for _, stop := range stops {
				require.NoError(t, stop())
			}
		}
	})
}

func TestOpenWaitsBrieflyForALockedDirectory(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Broker: samsa.Config{FS: vfs.NewMemFS()}, Logger: slog.New(slog.DiscardHandler)}
		old, begun := openFixture(t, cfg), time.Now()
		_, err := Open(t.Context(), cfg)
		require.ErrorIs(t, err, samsa.ErrLocked)
		require.Equal(t, 30*time.Second, time.Since(begun))

		time.AfterFunc(20*time.Second, func() { old.Close() })
		require.Equal(t, 1, strings.Count(openFixture(t, cfg).logged(), "waiting for another process"))
	})
}

// A crowdedDisk has 100 GiB, most of which other programs use.
type crowdedDisk struct {
	*vfs.MemFS
	free *atomic.Int64
}

func (d crowdedDisk) Room(string) (int64, error)     { return d.free.Load(), nil }
func (d crowdedDisk) Capacity(string) (int64, error) { return 100 << 30, nil }

func TestAppLeavesHeadroomOnTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crowdedDisk{vfs.NewMemFS(), new(atomic.Int64)}
		disk.free.Store(900 << 20)
		f := openFixture(t, Config{Dir: "data", Broker: samsa.Config{FS: disk, DiskHeadroom: -1}})
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		require.NoError(t, f.Close())

		f = openFixture(t, Config{Dir: "data", Broker: samsa.Config{FS: disk}})
		require.ErrorContains(t, inbox.Send(t.Context(), f.App, "b"), "full")
		disk.free.Store(2 << 30)
		time.Sleep(2 * time.Minute)
		require.NoError(t, inbox.Send(t.Context(), f.App, "c"))
		require.Equal(t, []string{"a", "c"}, f.values(inbox))
	})
}

func TestDefaultDiskHeadroomCoversADirectoryThatIsNotCreatedYet(t *testing.T) {
	dir := t.TempDir()
	require.Equal(t, defaultDiskHeadroom(nil, dir), defaultDiskHeadroom(nil, filepath.Join(dir, "new", "data")))
	require.EqualValues(t, 5<<20, defaultDiskHeadroom(vfs.NewLimitedMemFS(100<<20), "data"))
}
