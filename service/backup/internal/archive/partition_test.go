package archive

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func twoExtentPartition() Partition {
	return Partition{
		Start: 10, End: 30, Highest: 40, Tail: Tail{First: 25, Next: 30},
		Extents: []Extent{{First: 10, Next: 20}, {First: 20, Next: 30}},
	}
}

func TestPartitionDeleteBeforeDropsOnlyWholeExtentsAndLowersNoBound(t *testing.T) {
	before := twoExtentPartition()
	for _, test := range []struct {
		start   log.Offset
		want    Bounds
		dropped int
	}{
		{5, before.Bounds, 0},
		{10, before.Bounds, 0},
		{19, Bounds{Start: 19, End: 30, Highest: 40, Tail: before.Tail}, 0},
		{20, Bounds{Start: 20, End: 30, Highest: 40, Tail: before.Tail}, 1},
		{30, Bounds{Start: 30, End: 30, Highest: 40}, 2},
		{50, Bounds{Start: 50, End: 50, Highest: 50}, 2},
	} {
		p := twoExtentPartition()
		p.DeleteBefore(test.start)
		require.Equal(t, Partition{test.want, before.Extents[test.dropped:]}, p, "before %d", test.start)
	}
}

func TestPartitionResetKeepsTheHighestOffset(t *testing.T) {
	for start, highest := range map[log.Offset]log.Offset{5: 40, 50: 50} {
		p := twoExtentPartition()
		p.Reset(start)
		require.Equal(t, Partition{Start: start, End: start, Highest: highest}, p)
	}
}

func TestPartitionDropUnstableSplitsTheExtentsAtItsEnd(t *testing.T) {
	for end, stable := range map[log.Offset]int{10: 0, 20: 1, 30: 2} {
		p := twoExtentPartition()
		p.End = end
		all := p.Extents
		require.Equal(t, all[stable:], p.DropUnstable(), "end %d", end)
		require.Equal(t, all[:stable], p.Extents, "end %d", end)
	}
}

func TestPartitionsAreEqualWithTheSameBoundsAndExtents(t *testing.T) {
	p := twoExtentPartition()
	require.True(t, p.equal(p))
	require.True(t, p.equal(Partition{p.Bounds, slices.Clone(p.Extents)}))
	require.True(t, Partition{}.equal(Partition{}))
	require.False(t, p.equal(Partition{Extents: p.Extents}))
	require.False(t, p.equal(Partition{p.Bounds, p.Extents[:1]}))
	require.False(t, p.equal(Partition{p.Bounds, make([]Extent, 2)}))
}
