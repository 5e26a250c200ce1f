package handle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/internal/diagnostics"
)

func TestFailureStreaksReportOnlyLastingFailures(t *testing.T) {
	const route, other diagnostics.RouteID = 1, 2
	type attempt struct {
		second    int
		route     diagnostics.RouteID
		succeeded bool
	}
	lasting := []attempt{{0, route, false}, {60, route, false}}
	for name, tc := range map[string]struct {
		attempts []attempt
		now      int
		retrying bool
		want     int
	}{
		"brief failures, long backoff": {[]attempt{{0, route, false}, {59, route, false}}, 300, true, 0},
		"retries":                      {lasting, 300, true, 300},
		"recent dead letters":          {lasting, 120, false, 120},
		"idle after dead letters":      {lasting, 121, false, 0},
		"long ago":                     {lasting, 961, true, 0},
		"far apart":                    {[]attempt{{0, route, false}, {901, route, false}}, 901, true, 0},
		"success in between":           {[]attempt{{0, route, false}, {30, route, true}, {60, route, false}}, 60, true, 0},
		"success of another route":     {[]attempt{{0, route, false}, {30, other, true}, {60, route, false}}, 60, true, 60},
		"failures before any route":    {[]attempt{{0, diagnostics.AnyRoute, false}, {30, route, true}, {60, diagnostics.AnyRoute, false}}, 60, true, 0},
	} {
		streaks := make(failureStreaks)
		for _, a := range tc.attempts {
			if a.succeeded {
				streaks.recordSuccess(a.route)
			} else {
				streaks.recordFailure(a.route, time.Unix(int64(a.second), 0))
			}
		}
		require.Equal(t, time.Duration(tc.want)*time.Second, streaks.longest(time.Unix(int64(tc.now), 0), tc.retrying), name)
	}
}
