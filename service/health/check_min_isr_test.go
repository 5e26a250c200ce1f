package health_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

func TestCheckComparesMinISROfCreatedTopicsWithTheirSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 3)
		setMinISR := func(n int, names ...string) {
			for _, name := range names {
				require.NoError(t, client.AlterTopic(t.Context(), samsa.TopicConfig{Name: name, MinISR: n}))
			}
		}
		created := []string{"mail.dead", "mail.again", topics.WaitTopic("mail", "orders"), "shop.outbox-receipts"}
		for _, name := range created {
			require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Compact: name != "mail.again"}))
		}
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "players.dead", MinISR: 1}))
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders", "mail.again"))
		require.NoError(t, client.Group("players").Reset(t.Context(), samsa.StartEarliest, "orders"))
		check(t, client)

		setMinISR(1, "orders")
		r := check(t, client, health.MinISRMismatch, health.MinISRMismatch)
		require.Equal(t, "mail", r.Problems[0].Group)
		for _, name := range created {
			require.Contains(t, r.Problems[0].Remedy+r.Problems[1].Remedy, "`samsa topic alter "+name+" -min-isr 1`")
		}
		setMinISR(1, created...)
		check(t, client)

		setMinISR(2, "orders", created[1], created[2])
		require.Equal(t, "The handlers of group mail store records less safely than their sources: mail.dead has MinISR 1 instead of 2. "+
			"Run `samsa topic alter mail.dead -min-isr 2`.", check(t, client, health.MinISRMismatch).Problems[0].String())
	})
}
