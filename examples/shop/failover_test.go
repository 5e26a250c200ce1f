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

// The leader of a partition dies while orders come in. The shop accepts each order, and takes the
// money for each one once.
func TestTheShopSurvivesTheDeathOfALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		s := open(t.Context(), cluster.Client())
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
			code, answer := s.ask(http.MethodPost, "/orders", fmt.Sprintf(`{"Customer":"c%d","Item":"lamp","Cents":1}`, i))
			require.Equal(t, http.StatusOK, code, answer)
		}
		s.awaitSales(t, "lamp 100\n")
		time.Sleep(time.Minute) // an order that is paid twice would come by now
		s.awaitSales(t, "lamp 100\n")
		stop()
		require.NoError(t, <-stopped)
	})
}
