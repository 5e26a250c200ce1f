package limits

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHandlerSpaceIsTwiceTheFreeSpaceWithinBounds(t *testing.T) {
	const mib = 1 << 20
	for _, test := range []struct{ budget, capacity, want int64 }{
		{16 * mib, 16 * mib, 4 * mib},
		{32 * mib, 32 * mib, 4 * mib},
		{40 * mib, 40 * mib, 5 * mib},
		{512 * mib, 512 * mib, 64 * mib},
		{math.MaxInt64, math.MaxInt64, 64 * mib},
		{math.MaxInt64, 256 * mib, 64 * mib},
		{math.MaxInt64, 252 * mib, 63 * mib},
	} {
		require.Equal(t, test.want, HandlerSpace(KeptFree(test.budget), test.capacity), "%+v", test)
	}
}
