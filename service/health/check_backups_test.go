package health_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
)

func reportBackup(t *testing.T, client *samsa.Client, r protocol.BackupReport) {
	t.Helper()
	require.NoError(t, unexported.Router(client).Backups().Report(t.Context(), r))
}

func TestCheckNoticesBackupThatStopsWithARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := samsa.Config{FS: log.NewMemFS(), HeartbeatInterval: 10 * time.Second, SessionTimeout: time.Minute, ElectionTimeout: 20 * time.Second}
		open := func() *samsa.Broker {
			broker, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			require.NoError(t, broker.Ready(t.Context()))
			return broker
		}
		upToDate := protocol.BackupReport{Archive: "backups", Complete: true, Point: 7, MaxAge: time.Minute}
		broker := open()
		reportBackup(t, broker.Client(), upToDate)
		require.NoError(t, broker.Close())

		time.Sleep(72 * time.Hour)
		broker = open()
		defer broker.Close()
		require.InDelta(t, 72, check(t, broker.Client()).Backups[0].Age.Hours(), 0.1)
		time.Sleep(5 * time.Minute)
		require.Contains(t, check(t, broker.Client(), health.StaleBackup).Problems[0].Message, "3 days old")
		reportBackup(t, broker.Client(), upToDate)
		check(t, broker.Client())
	})
}

func TestForgottenBackupStaysForgottenWhenABrokerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		archive := strings.Repeat("€", 100) // longer than the limit, which falls inside a character
		reportBackup(t, c.Client(), protocol.BackupReport{Archive: archive, MaxAge: time.Minute, Error: strings.Repeat("x", 5000)})
		require.Len(t, check(t, c.Client()).Backups, 1)
		time.Sleep(time.Second)
		require.NoError(t, c.Kill(3))
		reportBackup(t, c.Client(), protocol.BackupReport{Archive: archive, Forget: true})
		require.NoError(t, c.Restart(t.Context(), 3))
		require.NoError(t, c.Broker(3).InSync(t.Context()))
		r := check(t, c.Client())
		require.False(t, r.Brokers[2].Status.Backups[0].Forgotten)
		require.Empty(t, r.Backups)
	})
}

func TestCheckReportsUnfinishedRestoreAndNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, ctx := samsatest.Start(t, 1).Client(), t.Context()
		router := unexported.Router(client)
		for _, cfg := range []samsa.TopicConfig{{Name: "mail.dead", Compact: true}, {Name: "orders"}} {
			topic, err := router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: cfg, Mark: "m"})
			require.NoError(t, err)
			var batch log.Builder
			batch.Append(time.Now().UnixMilli(), []byte("key"), nil, nil)
			id := partition.ID{Topic: topic}
			_, err = router.Backups().Load(ctx, partition.LoadRequest{ID: id, Mark: "m", End: gaptest.Size}, batch.Build())
			require.NoError(t, err)
			if !cfg.Compact {
				require.NoError(t, router.Backups().RestoreGroup(ctx, "mail", "m", 0, []offsets.PartitionCommit{{ID: id}}))
			}
		}
		time.Sleep(2 * stallAfter)
		r := check(t, client, health.UnfinishedRestore)
		require.Contains(t, r.Problems[0].Message, "2 topics: mail.dead, orders.")
		require.Less(t, time.Since(r.Time), 100*time.Millisecond, "the check must not wait for these topics")
		require.EqualValues(t, -1, r.Groups[0].Lag)
		require.EqualValues(t, -1, r.Topics[2].Records)

		require.NoError(t, router.Backups().FinishRestore(ctx, "m"))
		require.EqualValues(t, 1, check(t, client, health.StalledGroup).Groups[0].Lag)
	})
}
