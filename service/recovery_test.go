package service

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/stretchr/testify/require"
)

var ledger = JSON[string]("ledger", nil).With(samsa.TopicConfig{Partitions: 1})

func sendAndClose(t *testing.T, cfg Config, value string) {
	f := openFixture(t, cfg)
	require.NoError(t, ledger.Send(t.Context(), f.App, value))
	require.NoError(t, f.Close())
}

// A record that took the offset of a lost one would make the directory look up to date.
func TestDirectWritesCannotHideAnOldDirectory(t *testing.T) {
	rec, _ := ledger.Record("early")
	synctest.Test(t, func(t *testing.T) {
		store, dir, old, broker := storetest.Memory(), t.TempDir(), t.TempDir(), samsa.Config{DiskHeadroom: -1}
		sendAndClose(t, Config{Dir: dir, Backup: store, Broker: broker}, "a")
		require.NoError(t, os.CopyFS(old, os.DirFS(dir)))
		sendAndClose(t, Config{Dir: dir, Backup: store, Broker: broker}, "b")

		f, ctx := openFixture(t, Config{Dir: old, Backup: slowListStore{store}, Broker: broker}), t.Context()
		impatient, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := f.Producer().Send(impatient, rec)
		require.ErrorContains(t, err, "recovery")
		results := make(chan error, 1)
		f.Producer().SendAsync(ctx, rec, func(_ samsa.Record, err error) { results <- err })

		_, end, err := f.Client().Topic("ledger").Partition(0).Bounds(ctx)
		require.NoError(t, err)
		_, err = f.Producer().SendIf(ctx, end, []samsa.Record{rec})
		require.ErrorIs(t, err, samsa.ErrOldDirectory)
		_, err = f.Client().Topic("later").Info(ctx)
		require.ErrorIs(t, err, samsa.ErrOldDirectory)
		require.ErrorIs(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "early"}), samsa.ErrOldDirectory)
		require.ErrorIs(t, f.Run(ctx), samsa.ErrOldDirectory)
		require.Error(t, <-results)
	})
}

func TestTopicOfAClientCannotPreventTheRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Memory()
		sendAndClose(t, Config{Backup: store}, "a")
		f := openFixture(t, Config{Client: samsatest.Setup(t).Client(), Backup: slowListStore{store}})
		require.NoError(t, f.Client().EnsureTopic(t.Context(), samsa.TopicConfig{Name: "ledger"}))
		require.Equal(t, []string{"a"}, f.values(ledger))
	})
}

func TestClientWorksAgainAfterAnAppThatDidNotRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, client := storetest.Memory(), samsatest.Setup(t).Client()
		sendAndClose(t, Config{Backup: store}, "a")
		sendAndClose(t, Config{Client: client}, "b")
		require.ErrorIs(t, openFixture(t, Config{Client: client, Backup: store}).Run(t.Context()), backup.ErrForeign)
		sendAndClose(t, Config{Client: client}, "c")
	})
}

// A degradingStore becomes unsuitable for an archive at a given time.
type degradingStore struct {
	backup.Store
	at time.Time
}

func (s degradingStore) Create(ctx context.Context, name string, data []byte) error {
	if time.Now().After(s.at) {
		return errors.ErrUnsupported
	}
	return s.Store.Create(ctx, name, data)
}

func TestAppOutlivesABackupThatCannotContinue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Backup: degradingStore{storetest.Memory(), time.Now().Add(time.Minute)}})
		stop := f.goRun()
		for range 3 {
			require.NoError(t, ledger.Send(t.Context(), f.App, "a"))
			time.Sleep(2 * time.Minute)
		}
		f.requireGet("ready", 200, "ok")
		require.Contains(t, f.logged(), `level=ERROR msg="backup stopped"`)
		problems := health.Check(t.Context(), health.Config{Client: f.Client()}).Problems
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Remedy, "backup")
		require.ErrorIs(t, stop(), backup.ErrUnsuitableStore)
	})
}
