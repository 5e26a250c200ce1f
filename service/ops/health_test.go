package ops_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops"
)

// serveGET sends a GET request to h and returns the response.
func serveGET(h http.Handler) *httptest.ResponseRecorder {
	resp := httptest.NewRecorder()
	h.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/", nil))
	return resp
}

func TestBrokerWithoutQuorumIsLiveButNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		broker := cluster.Broker(1)
		require.NoError(t, broker.Ready(t.Context()))
		require.Equal(t, http.StatusOK, serveGET(ops.Ready(broker)).Code)
		require.Equal(t, http.StatusOK, serveGET(ops.Live(broker)).Code)

		cluster.Kill(2)
		cluster.Kill(3)
		resp := serveGET(ops.Ready(broker))
		require.Equal(t, http.StatusServiceUnavailable, resp.Code)
		require.Contains(t, resp.Body.String(), "more than half of its 3 voters must run")
		require.Equal(t, http.StatusOK, serveGET(ops.Live(broker)).Code)
	})
}

func TestClosedBrokerFailsLivenessAndReadinessChecks(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	require.NoError(t, broker.Close())
	for _, h := range []http.Handler{ops.Live(broker), ops.Ready(broker)} {
		resp := serveGET(h)
		require.Equal(t, http.StatusServiceUnavailable, resp.Code)
		require.Contains(t, resp.Body.String(), "closed")
	}
}
