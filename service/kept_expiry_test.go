package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
)

func TestGroupOfKeptTopicOutlastsGroupExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{GroupExpiry: time.Hour}})
		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "upload", uploads, ignoreValue)
		Handle(f.App, "unnamed", uploads, ignoreValue)
		Handle(f.App, "brief", uploads, ignoreValue, func(cfg *handle.Config) { cfg.Consumer.CommitRetention = time.Hour })
		Handle(f.App, "plain", inbox, ignoreValue)
		stop := f.goRun()
		time.Sleep(time.Minute)
		require.NoError(t, stop())

		time.Sleep(3 * time.Hour)
		groups, err := c.Client().Groups(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"unnamed", "upload"}, groups)
	})
}

func TestRestoredGroupOutlastsGroupExpiryUntilItsNextStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(c *samsatest.Cluster, group string) {
			f := openFixture(t, Config{Client: c.Client()})
			Handle(f.App, group, inbox, ignoreValue)
			stop := f.goRun()
			require.NoError(t, inbox.Send(t.Context(), f.App, "job"))
			time.Sleep(time.Minute)
			require.NoError(t, stop())
		}
		original := samsatest.Setup(t)
		run(original, "started")
		run(original, "waiting")
		store := backup.Dir(t.TempDir())
		_, err := backup.Once(t.Context(), original.Client(), store, backup.Config{})
		require.NoError(t, err)

		restored := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{GroupExpiry: time.Hour}})
		_, err = backup.Restore(t.Context(), restored.Client(), store, backup.RestoreConfig{})
		require.NoError(t, err)
		run(restored, "started")
		require.NoError(t, restored.Kill(1))
		require.NoError(t, restored.Restart(t.Context(), 1))
		time.Sleep(3 * time.Hour)
		groups, err := restored.Client().Groups(t.Context())
		require.NoError(t, err)
		require.Equal(t, []string{"waiting"}, groups)
	})
}
