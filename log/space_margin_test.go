package log_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// newSpaceWithMargin returns a Space whose claims must leave 5,000 bytes free.
func newSpaceWithMargin(free int64) (*log.Space, *freeSpaceFS) {
	d := &freeSpaceFS{FS: log.NewMemFS(), freeBytes: free}
	space := log.NewSpace(d, "d", 1_000)
	space.SetMargin(4_000)
	return space, d
}

func TestClaimLeavesTheGivenSpaceAboveTheMargin(t *testing.T) {
	for leave, keep := range map[int64]int64{0: 5_000, -1_000: 4_000, 9_000: 14_000} {
		space, _ := newSpaceWithMargin(keep + 100)
		require.NoError(t, space.Claim(0, -4_000))
		require.Equal(t, &log.FullError{Dir: "d", Room: keep + 100, Reserve: keep}, space.Claim(101, leave))
		require.NoError(t, space.Claim(100, leave))
	}
}

func TestConcurrentClaimsCannotShareSpace(t *testing.T) {
	space, _ := newSpaceWithMargin(6_000)
	for range 10 {
		require.NoError(t, space.Claim(100, 0))
	}
	require.ErrorIs(t, space.Claim(100, 0), log.ErrFull)
	space.Release(100)
	require.NoError(t, space.Claim(100, 0))
}

func TestClaimsAddNoQueries(t *testing.T) {
	b := batchOf("a value")
	fill := func(space *log.Space, d *freeSpaceFS, claims bool) (appends int) {
		l := openLog(t, d, "d", log.Config{Space: space})
		for ; !claims || space.Claim(len(b), 0) == nil; appends++ {
			if _, err := l.Append(0, b); err != nil {
				break
			}
			d.freeBytes -= int64(len(b))
			if claims {
				space.Release(len(b))
			}
		}
		return appends
	}
	plain := &freeSpaceFS{FS: log.NewMemFS(), freeBytes: 100_000}
	appends := fill(log.NewSpace(plain, "d", 5_000), plain, false)
	space, claimed := newSpaceWithMargin(100_000)
	require.Equal(t, appends, fill(space, claimed, true))
	require.LessOrEqual(t, claimed.queryCount, plain.queryCount)
}

func TestAppendsWithoutClaimUseTheMargin(t *testing.T) {
	b := batchOf("a value")
	space, d := newSpaceWithMargin(5_000)
	l := openLog(t, d, "d", log.Config{Space: space})
	require.False(t, space.InMargin(), "nothing is known yet")
	appendOne := func() error {
		_, err := l.Append(0, b)
		if err == nil {
			d.freeBytes -= int64(len(b))
		}
		return err
	}
	require.NoError(t, appendOne())
	require.False(t, space.InMargin())
	require.NoError(t, appendOne())
	require.True(t, space.InMargin(), "the append right after the limit must notice")
	require.Equal(t, int64(4_000-len(b)), space.Surplus())
	require.ErrorIs(t, space.Claim(1, 0), log.ErrFull)
	for appendOne() == nil {
		require.GreaterOrEqual(t, d.freeBytes, int64(1_000))
	}
	require.Less(t, d.freeBytes, int64(1_000+len(b)))
}

func TestUsableNoticesThatTheMarginIsFreeAgain(t *testing.T) {
	space, d := newSpaceWithMargin(4_999)
	require.ErrorIs(t, space.Claim(1, 0), log.ErrFull)
	usable, err := space.Usable()
	require.NoError(t, err)
	require.Equal(t, int64(-1), usable)
	require.True(t, space.InMargin())

	d.freeBytes = 5_000
	usable, err = space.Usable()
	require.NoError(t, err)
	require.Zero(t, usable)
	require.False(t, space.InMargin())
	require.ErrorIs(t, space.Claim(1, 0), log.ErrFull)
}

func TestShortageCountsFromTheMargin(t *testing.T) {
	for free, want := range map[int64]int64{8_000: 0, 7_999: 1_001, 5_000: 4_000} {
		space, _ := newSpaceWithMargin(free)
		require.Equal(t, want, space.Shortage(), "%d bytes are free", free)
	}
	for free, want := range map[int64]bool{5_500: true, 5_499: false} {
		space, _ := newSpaceWithMargin(free)
		require.Equal(t, want, space.Ample(), "%d bytes are free", free)
	}
}
