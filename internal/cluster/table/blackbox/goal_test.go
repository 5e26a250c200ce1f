package blackbox

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/samsatest"
)

func TestSyncWaitsForAnApplicationsOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "prices", Compact: true}))
		prices, err := samsa.JSON[int]("prices").OpenTable(t.Context(), client)
		require.NoError(t, err)
		defer prices.Close()

		tx := txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("prices", "7")...)
		time.AfterFunc(5*time.Second, func() { _ = tx.Commit() })
		require.NoError(t, prices.Sync(t.Context()))
		price, _, err := prices.Get("7")
		require.NoError(t, err)
		require.Equal(t, 7, price)
	})
}
