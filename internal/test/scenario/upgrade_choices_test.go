package scenario

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service"
)

const sevenDays = 7 * 24 * time.Hour

// Release 0.10.0 wrote testdata/held-records.zip in the first nine days of a synctest bubble. The App that created
// "invoices" declared a Retention of seven days, and XXHash64. Its group "mail" had stopped before the values 1 to 3 were sent.
func withHeldRecordsOf0100(t *testing.T, test func(*testing.T, *samsa.Client, *lockedBuffer)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(9*24*time.Hour + time.Hour)
		logged := new(lockedBuffer)
		cfg := samsa.Config{HeartbeatInterval: 10 * time.Minute, SessionTimeout: time.Hour}
		cfg.FS = unzipToMemFS(t, "testdata/held-records.zip")
		cfg.Logger = slog.New(slog.NewTextHandler(logged, nil))
		broker, err := samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer broker.Close()
		test(t, broker.Client(), logged)
	})
}

func TestHeldRecordsOf0100OutlastTheRaiseOfTheLevel(t *testing.T) {
	withHeldRecordsOf0100(t, func(t *testing.T, client *samsa.Client, logged *lockedBuffer) {
		ctx := t.Context()
		invoices := service.JSON[int]("invoices", nil).With(samsa.TopicConfig{Retention: sevenDays})
		app, err := service.Open(ctx, service.Config{Client: client, Logger: slog.New(slog.NewTextHandler(logged, nil))})
		require.NoError(t, err)
		defer app.Close()
		require.NoError(t, invoices.Create(ctx, app))
		require.Regexp(t, "WARN.*topic setting postponed.*upgrade finalize", logged.String())

		time.Sleep(sevenDays + 24*time.Hour)
		require.EqualValues(t, partition.LevelOfChoices, unexported.Router(client).MetadataLevel())
		require.True(t, mustInfo(ctx, t, client, "invoices").Config.HasDefaultRetention())
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "receipts"}))
		require.Equal(t, samsa.XXHash64, mustInfo(ctx, t, client, "receipts").Config.KeyHash)

		handled := make(chan int, 3)
		service.Handle(app, "mail", invoices, func(_ context.Context, n int) error {
			handled <- n
			return nil
		})
		running, stop := context.WithTimeout(ctx, time.Hour+time.Minute)
		defer stop()
		require.NoError(t, app.Run(running))
		require.Len(t, handled, 3)
		require.False(t, mustInfo(ctx, t, client, "invoices").Config.HasDefaultRetention(), "the App has made its choice")
	})
}

func TestSevenDaysCannotBeChosenBelowTheirLevel(t *testing.T) {
	withHeldRecordsOf0100(t, func(t *testing.T, client *samsa.Client, logged *lockedBuffer) {
		ctx, week := t.Context(), samsa.TopicConfig{Name: "new", Retention: sevenDays}
		require.NoError(t, client.CreateTopic(ctx, week))
		require.Contains(t, logged.String(), "topic has the default limit")
		err := client.AlterTopic(ctx, week)
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, "samsa upgrade finalize")
		require.NoError(t, client.AlterTopic(ctx, mustInfo(ctx, t, client, "new").Config))

		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "new", Retention: time.Hour}))
		require.NoError(t, client.EnsureTopic(ctx, week))
		require.True(t, mustInfo(ctx, t, client, "new").Config.HasDefaultRetention(), "the value is raised all the same")

		require.NoError(t, client.FinalizeUpgrade(ctx))
		require.NoError(t, client.EnsureTopic(ctx, week))
		require.False(t, mustInfo(ctx, t, client, "new").Config.HasDefaultRetention())
	})
}
