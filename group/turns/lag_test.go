package turns

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// lagsOf returns lags that share an average.
func lagsOf(records ...int64) (lags []*Lag) {
	average := new(Average)
	for _, n := range records {
		lag := average.NewLag()
		lag.Observe(n)
		lags = append(lags, &lag)
	}
	return lags
}

func TestLagIsLightFarBelowTheAverage(t *testing.T) {
	for name, tc := range map[string]struct {
		lags    []int64 // the first is tested
		isLight bool
	}{
		"alone":                         {[]int64{1}, false},
		"nobody lags":                   {[]int64{0, 0}, false},
		"caught up":                     {[]int64{0, 1}, true},
		"half":                          {[]int64{100, 300}, false},
		"below half":                    {[]int64{100, 301}, true},
		"idle partitions do not count":  {[]int64{100, 301, 0, 0}, true},
		"the largest small lag":         {[]int64{256, 800}, true},
		"above a small lag":             {[]int64{257, 800}, false},
		"a quarter":                     {[]int64{1000, 7000}, false},
		"below a quarter":               {[]int64{1000, 7001}, true},
		"a huge lag does not overflow":  {[]int64{math.MaxInt64, math.MaxInt64, 1}, false},
		"nor does it spoil the average": {[]int64{1, math.MaxInt64, math.MaxInt64}, true},
	} {
		require.Equal(t, tc.isLight, lagsOf(tc.lags...)[0].IsLight(), name)
	}
}

func TestLagKeepsItsPeakUntilItHasCaughtUp(t *testing.T) {
	lags := lagsOf(1000, 1000)
	lags[0].Observe(1)
	require.False(t, lags[0].IsLight())
	lags[0].Observe(0)
	lags[0].Observe(1)
	require.True(t, lags[0].IsLight())
	lags[1].Observe(0)
	require.False(t, lags[0].IsLight())
}
