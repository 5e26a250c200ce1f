package ops_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops"
)

func TestMetricsReportAgeOfCompleteBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		metrics := ops.Metrics(ops.MetricsConfig{Client: client})
		require.NotContains(t, serveGET(metrics).Body.String(), "samsa_backup_")
		router := unexported.Router(client)
		require.NoError(t, router.Backups().Report(t.Context(), protocol.BackupReport{Archive: "old", Complete: true, Age: time.Minute}))
		require.NoError(t, router.Backups().Report(t.Context(), protocol.BackupReport{Archive: "new", MaxAge: time.Minute}))
		got := scrapeMetrics(t, metrics)
		require.Subset(t, got, map[string]float64{`samsa_backup_age_seconds{archive="old"}`: 60, `samsa_backup_stale{archive="new"}`: 0})
		require.NotContains(t, got, `samsa_backup_age_seconds{archive="new"}`)
	})
}
