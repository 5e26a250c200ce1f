package ops_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops"
)

func TestMetricsReportOpenTransactionsAndTheLagBehindThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Setup(t, "orders")
		client := cluster.Client()
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		metrics := ops.Metrics(ops.MetricsConfig{Client: client, Groups: []string{"mail"}})
		const lag = `samsa_consumer_lag_records{group="mail",topic="orders"}`
		older := txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("orders", "tea")...)
		time.Sleep(3 * time.Second)
		younger := txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("orders", "tea")...)
		require.Subset(t, scrapeMetrics(t, metrics), map[string]float64{"samsa_transactions_open": 2, "samsa_transactions_oldest_seconds": 3, lag: 2})
		older.Abort()
		younger.Abort()
		require.Subset(t, scrapeMetrics(t, metrics), map[string]float64{"samsa_transactions_open": 0, "samsa_transactions_oldest_seconds": 0, lag: 0})

		cluster.Pause(1)
		require.NotContains(t, scrapeMetrics(t, metrics), "samsa_transactions_open")
		cluster.Resume(1)
	})
}
