package page_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestFormsAreAcceptedOnlyFromOwnOrigin(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.allowActions()
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		shown := httptest.NewRecorder()
		s.ServeHTTP(shown, httptest.NewRequest(http.MethodGet, "/?topic=orders", nil))
		require.Equal(s, "same-origin", shown.Header().Get("Referrer-Policy"), "under no-referrer, a browser sends Origin: null")

		const own = "http://shop.test:8080"
		for _, c := range []struct {
			name, host, origin string
			headers            []string
			accepted           bool
		}{
			{"plain HTTP", "shop.test:8080", own, nil, true},
			{"HTTPS behind a proxy", "backend", "https://shop.test", []string{"Sec-Fetch-Site", "same-origin"}, true},
			{"X-Forwarded-Host", "backend", own, []string{"X-Forwarded-Host", "shop.test:8080"}, true},
			{"two proxies", "backend", own, []string{"X-Forwarded-Host", "shop.test:8080, edge"}, true},
			{"X-Forwarded-Port", "shop.test", own, []string{"X-Forwarded-Port", "8080"}, true},
			{"default port", "backend", "http://shop.test", []string{"X-Forwarded-Host", "Shop.test:80"}, true},
			{"Forwarded", "backend", own, []string{"Forwarded", `for=client;Host="shop.test:8080", host=edge`}, true},
			{"script behind a proxy that hides the host", "backend", own, []string{"Samsa-Host", "shop.test:8080"}, true},

			{"no script behind a proxy that hides the host", "backend", own, nil, false},
			{"other host", "shop.test:8080", "http://other.test:8080", nil, false},
			{"other port", "shop.test:8080", "http://shop.test:9090", nil, false},
			{"other host behind a proxy", "backend", "http://other.test", []string{"X-Forwarded-Host", "shop.test"}, false},
			{"opaque origin", "shop.test:8080", "null", nil, false},
			{"browser reports another site", "backend", own, []string{"Sec-Fetch-Site", "same-site", "X-Forwarded-Host", "shop.test:8080"}, false},
		} {
			r := httptest.NewRequest(http.MethodPost, "http://"+c.host+"/", strings.NewReader("action=move-leader&topic=orders&partition=0&to=1"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", c.origin)
			for i := 0; i < len(c.headers); i += 2 {
				r.Header.Set(c.headers[i], c.headers[i+1])
			}
			resp := httptest.NewRecorder()
			s.ServeHTTP(resp, r)
			if c.accepted {
				require.Contains(s, resp.Header().Get("Location"), "outcome=move-leader", c.name)
			} else {
				require.Equal(s, http.StatusForbidden, resp.Code, c.name)
				require.Contains(s, resp.Body.String(), "The form was sent from", c.name)
			}
		}
	})
}
