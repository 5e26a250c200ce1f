package backup_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

// interruptRestore leaves a restore unfinished after its commits.
func (f *fixture) interruptRestore(cfg backup.RestoreConfig) {
	f.Helper()
	refused := errors.New("read-only")
	f.store.intercept(func(op, name string) error {
		if op == "create" && strings.HasPrefix(name, "points/") {
			return refused
		}
		return nil
	})
	defer f.store.intercept(nil)
	cfg.Adopt = true
	_, err := backup.Restore(f.ctx, f.client, f.store, cfg)
	require.ErrorIs(f, err, refused)
}

func TestContinuedRestoreGivesNoNewIDUnasked(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "invoices"}, samsa.TopicConfig{Name: "orders"})
		f.once()
		g := f.newCluster(1)
		g.interruptRestore(backup.RestoreConfig{})
		require.NoError(f, g.client.DeleteTopic(f.ctx, "orders"))
		_, err := backup.Recover(f.ctx, g.client, f.store)
		require.ErrorIs(f, err, backup.ErrTopicIDUsed)

		g.interruptRestore(backup.RestoreConfig{NewIDs: true})
		require.NoError(f, g.client.DeleteTopic(f.ctx, "invoices"))
		require.Len(f, g.recover().Topics, 2, "this restore has accepted new IDs")
	})
}

func TestRestoreThatCannotContinueNamesRemedy(t *testing.T) {
	run(t, func(f *fixture) {
		f.fourPoints()
		g := f.newCluster(1)
		g.interruptRestore(backup.RestoreConfig{At: time.Now().Add(-150 * time.Second)})
		time.Sleep(time.Minute)
		_, err := backup.Restore(f.ctx, g.client, f.store, backup.RestoreConfig{At: time.Now().Add(-150 * time.Second), Adopt: true})
		require.ErrorIs(f, err, samsa.ErrTopicExists)
		require.ErrorContains(f, err, "run that restore again with RestoreConfig.Point 1,")

		_, err = backup.Once(f.ctx, f.client, f.store, backup.Config{Keep: time.Second})
		require.NoError(f, err)
		_, err = backup.Recover(f.ctx, g.client, f.store)
		require.ErrorIs(f, err, backup.ErrEmpty)
		require.ErrorContains(f, err, "start with empty directories")
	})
}

func TestUnfinishedRestoreDoesNotHoldUpBackup(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders", Partitions: 2})
		require.NoError(f, f.client.Group("mail").Commit(f.ctx, position("orders", 0, 0, "")))
		f.once()
		g := f.newCluster(1)
		g.create(samsa.TopicConfig{Name: "invoices"})
		g.interruptRestore(backup.RestoreConfig{})
		point, err := backup.Once(f.ctx, g.client, storetest.Memory(), backup.Config{})
		require.NoError(f, err)
		require.Equal(f, 1, point.Topics)
	})
}
