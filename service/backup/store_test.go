package backup_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

func TestRecoverChecksStoreWithoutArchive(t *testing.T) {
	run(t, func(f *fixture) {
		for i := range 2 { // with an empty cluster, and with one that has topics
			require.ErrorIs(f, f.withStore(overwritingStore{f.store}).tryRecover(), backup.ErrUnsuitableStore)
			require.Zero(f, f.recover())
			require.Equal(f, i+1, f.logs.count("no archive found"))
			f.create(samsa.TopicConfig{Name: "orders"})
		}
	})
}

func TestStoppedBackupIsProblemUntilWriterWorks(t *testing.T) {
	run(t, func(f *fixture) {
		require.ErrorIs(f, backup.Run(f.ctx, f.client, overwritingStore{f.store}, backup.Config{}), backup.ErrUnsuitableStore)
		require.Equal(f, 1, f.staleBackups())
		f.startService(backup.Config{})
		require.Zero(f, f.staleBackups())
	})
}

func TestPanicInStoreBecomesError(t *testing.T) {
	run(t, func(f *fixture) {
		require.NoError(f, f.startService(backup.Config{})())
		f.send("orders", 0, "b")
		for _, method := range []string{"list", "read", "create"} {
			f.store.intercept(func(op, _ string) error {
				if op == method {
					panic("bug")
				}
				return nil
			})
			_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{})
			require.ErrorContains(f, err, "panic in backup.Store", method)
		}
	})
}

type versionedStore struct{ backup.Store }

func (versionedStore) CheckDeletion(context.Context) error { return errors.New("it keeps versions") }

func TestPruningWarnsIfStoreKeepsDeletedObjects(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		for range 3 {
			f.send("orders", 0, "a")
			_, err := backup.Once(f.ctx, f.client, versionedStore{f.store}, backup.Config{Keep: time.Second})
			require.NoError(f, err)
			time.Sleep(2 * time.Second)
		}
		require.Equal(f, 1, f.logs.count("it keeps versions"))
	})
}

func TestDirKeepsItsLocationAfterChdir(t *testing.T) {
	first := t.TempDir()
	t.Chdir(first)
	store := backup.Dir("archive")
	t.Chdir(t.TempDir())
	require.NoError(t, store.Create(t.Context(), "data/a", nil))
	require.FileExists(t, filepath.Join(first, "archive", "data", "a"))
}
