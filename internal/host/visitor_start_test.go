package host

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

func TestPageAndProbesRespondBeforeTheBrokerHasJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		open := func(id samsa.BrokerID) *samsa.Broker {
			b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: id, Addr: fmt.Sprint(id), Transport: network, Voters: []samsa.Voter{{ID: 1, Addr: "1"}, {ID: 2, Addr: "2"}}})
			require.NoError(t, err)
			t.Cleanup(func() { b.Close() })
			return b
		}
		var client *samsa.Client
		broker, ok := open(1), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		pages := NewVisitorPages(broker, func(c *samsa.Client) http.Handler { client = c; return ok })
		defer pages.Close()
		began := time.Now()
		require.Equal(t, http.StatusOK, visit(pages, "ann", "", "/").Code)
		require.Equal(t, http.StatusOK, visit(RestrictProbes(broker, ok), "ann", "", "/metrics").Code)
		require.Zero(t, time.Since(began))

		require.NoError(t, open(2).Client().EnforceACLs(t.Context(), true))
		require.ErrorIs(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}), samsa.ErrDenied)
	})
}
