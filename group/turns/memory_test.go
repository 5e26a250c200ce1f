package turns

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMemoryHasReserveForLightPartitions(t *testing.T) {
	const limit, reserve = 100, 50
	for name, tc := range map[string]struct {
		lags       []int64 // the first is tested
		held       []int
		hasReserve bool
	}{
		"a backlog has none":           {[]int64{9000, 9000}, []int{0, 100}, false},
		"a light partition has":        {[]int64{10, 9000}, []int{49, 100}, true},
		"until it has used it":         {[]int64{10, 9000}, []int{50, 100}, false},
		"a lighter one shares it":      {[]int64{10, 1, 9000}, []int{20, 30, 100}, false},
		"so does a similar one":        {[]int64{10, 31, 9000}, []int{20, 30, 100}, false},
		"a medium backlog does not":    {[]int64{10, 32, 9000}, []int{20, 30, 100}, true},
		"nor a backlog near its lag":   {[]int64{100, 250, 250, 250}, []int{0, 50, 50, 0}, true},
		"all reserves are nearly used": {[]int64{10, 9000}, []int{0, 299}, true},
		"all reserves are used":        {[]int64{10, 9000}, []int{0, 300}, false},
	} {
		var m Memory
		lags := lagsOf(tc.lags...)
		for i, bytes := range tc.held {
			m.Set(new(Claim), lags[i], bytes)
		}
		require.Equal(t, tc.hasReserve, m.HasReserve(lags[0], limit, reserve), name)
	}
}

func TestMemoryMovesClaimWithItsLag(t *testing.T) {
	var m Memory
	var claim Claim
	lags := lagsOf(10, 10, 9000)
	m.Set(&claim, lags[1], 60)
	require.False(t, m.HasReserve(lags[0], 0, 50))
	lags[1].Observe(1000)
	m.Set(&claim, lags[1], 70)
	require.True(t, m.HasReserve(lags[0], 0, 50))
	require.Equal(t, 70, m.Total())
}
