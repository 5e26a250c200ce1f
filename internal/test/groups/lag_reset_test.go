package groups

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/ops/page"
)

func TestResetWithoutTopicsCoversNewTopicsThatCountAsLag(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("tenant-1", 1)
		f.fill("tenant-1")
		f.consume(samsa.StartEarliest, "tenant-*")()
		f.create("tenant-2", 2)
		f.create("other", 1)
		f.fill("tenant-1")
		f.fill("tenant-2")
		f.fill("other")
		f.requireLag(map[string]int{"tenant-1": 1, "tenant-2": 2})
		problems := func() []health.Problem {
			time.Sleep(time.Minute)
			return health.Check(f.Context(), health.Config{Client: f.client, StallAfter: 30 * time.Second}).Problems
		}
		require.NotContains(f, problems()[0].Remedy, "group reset")

		response := httptest.NewRecorder()
		site := page.New(page.Config{Client: f.client, Allow: func(*http.Request, page.Action) error { return nil }})
		site.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/?group=mail", nil))
		require.Contains(f, response.Body.String(), "which the group has not started: tenant-2.<")

		require.NoError(f, f.group.Reset(f.Context(), samsa.StartLatest))
		f.requireLag(map[string]int{"tenant-1": 0, "tenant-2": 0})
		require.Empty(f, problems())
	})
}
