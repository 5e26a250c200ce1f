package diskspace

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReserveSizeFollowsTheLogs(t *testing.T) {
	for name, c := range map[string]struct {
		usage           Usage
		capacity, extra int64
	}{
		"fake disk":       {Usage{1000, 1 << 20, 0}, math.MaxInt64, 0},
		"empty":           {Usage{}, 1 << 40, 1 << 20},
		"many logs":       {Usage{64, 1000, 0}, 1 << 40, 3 << 20},
		"on a small disk": {Usage{64, 1000, 0}, 32 << 20, 2 << 20},
		"compacted":       {Usage{1, 64 << 20, 64 << 20}, 1 << 40, 18 << 20},
		"largest":         {Usage{10_000, 1 << 39, 1 << 39}, 1 << 40, 96 << 20},
	} {
		require.Equal(t, minReserve+c.extra, c.usage.ReserveSize(c.capacity), name)
	}
}

func TestShouldCompactEarlyWeighsWorkAgainstNeed(t *testing.T) {
	require.True(t, ShouldCompactEarly(2<<20, 10<<20, false))
	require.False(t, ShouldCompactEarly(1<<20, 10<<20, false))
	require.True(t, ShouldCompactEarly(1, 10<<20, true))
	require.False(t, ShouldCompactEarly(0, 10<<20, true))
	require.False(t, ShouldCompactEarly(1000, 1000, true))
	require.True(t, ShouldCompactOffsetsEarly(3000, 3000, true))
	require.False(t, ShouldCompactOffsetsEarly(3000, 3000, false))
	require.False(t, ShouldCompactOffsetsEarly(1000, 3000, true))
}

func TestShouldReclaimWeighsWorkAgainstNeed(t *testing.T) {
	require.True(t, ShouldReclaim(1<<20, 1<<20, false))
	require.False(t, ShouldReclaim(1<<20, 2<<20, false))
	require.True(t, ShouldReclaim(1<<20, 10<<20, true))
	require.False(t, ShouldReclaim(1<<20, 11<<20, true))
	require.False(t, ShouldReclaim(1000, 100, true))
}

func TestBufferSpaceFollowsLogsDiskAndMemory(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for name, c := range map[string]struct {
		logs                   int
		capacity, memory, want int64
	}{
		"few logs":      {16, 100 * gib, 16 * gib, mib},
		"small disk":    {1000, 256 * mib, 16 * gib, 4 * mib},
		"little memory": {1000, 100 * gib, 256 * mib, 8 * mib},
		"some memory":   {1000, 100 * gib, gib, 16 * mib},
		"much memory":   {1000, 100 * gib, 16 * gib, 32 * mib},
	} {
		require.Equal(t, c.want, BufferSpace(c.logs, c.capacity, c.memory), name)
	}
}
