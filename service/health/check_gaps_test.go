package health_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/service/health"
)

func TestCheckCountsNoRecordsInGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Compact: true}))
		send(t, client, "orders", "lamp", "desk")
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartLatest, "orders"))
		gaptest.Append(t, client, "orders", "mail.dead")
		time.Sleep(2 * stallAfter)
		r := check(t, client)
		require.Zero(t, r.Groups[0].Lag)
		require.Zero(t, r.Topics[1].Records)
		require.EqualValues(t, 2, r.Topics[2].Records)

		send(t, client, "orders", "sofa")
		gaptest.Append(t, client, "orders")
		r = check(t, client)
		require.EqualValues(t, 1, r.Groups[0].Lag)
		require.EqualValues(t, 3, r.Topics[2].Records)
		time.Sleep(2 * stallAfter)
		check(t, client, health.StalledGroup)
	})
}
