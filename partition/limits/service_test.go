package limits

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServiceLimitsFollowMemoryUnlessConfigured(t *testing.T) {
	require.EqualValues(t, 131_072, JobIDs.Resolve(0, 1))
	require.EqualValues(t, 2_097_152, JobIDs.Resolve(0, 1<<30))
	require.EqualValues(t, 4_194_304, StateKeys.Resolve(0, 1<<30))
	require.EqualValues(t, 7, StateKeys.Resolve(7, 1<<30))
	require.EqualValues(t, int64(Unlimited), StateKeys.Resolve(-1, 1<<30))
}

func TestIsNearFromFourFifths(t *testing.T) {
	require.False(t, IsNear(79, 100))
	require.True(t, IsNear(80, 100))
	require.False(t, IsNear(80, -1))
	require.False(t, IsNear(0, 0))
}

func TestScaleDividesMemoryAmongSharers(t *testing.T) {
	for _, tc := range []struct {
		memory, sharers int64
		want            int
	}{{8 << 30, 0, 640}, {8 << 30, 8, 640}, {8 << 30, 16, 320}, {256 << 20, 1, 160}, {1, 1, 40}, {64 << 20, 2, 20}, {64 << 20, 100, 10}} {
		require.Equal(t, tc.want, Scale(640, tc.memory, tc.sharers), tc)
	}
}
