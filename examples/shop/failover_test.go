package main

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

// A partition leader is killed while orders are arriving. The shop must accept every order and
// count each payment exactly once.
func TestShopSurvivesLeaderCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		s := newShop(t.Context(), cluster.Client())
		s.mail = func(context.Context, Order) error { return nil }
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- s.run(ctx) }()

		for i := range 100 {
			if i == 50 {
				leader, err := cluster.Leader(ctx, orders.Name, 0)
				require.NoError(t, err)
				require.NoError(t, cluster.Kill(leader))
			}
			code, response := s.request(http.MethodPost, "/orders", fmt.Sprintf(`{"Customer":"c%d","Item":"lamp","Cents":1}`, i))
			require.Equal(t, http.StatusOK, code, response)
		}
		s.awaitSales(t, "lamp 100\n")
		time.Sleep(time.Minute) // Give a duplicate payment time to appear.
		s.awaitSales(t, "lamp 100\n")
		stop()
		require.NoError(t, <-stopped)
	})
}
