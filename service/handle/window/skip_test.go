package window

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestSkipToMovesPositionPastGapButNotPastUnfinishedRecords(t *testing.T) {
	now := time.Unix(1000, 0)
	w := New(samsa.Position{Offset: -1}, 3)
	w.SkipTo(5, 0)
	require.EqualValues(t, -1, w.Position(now).Offset, "without a position, there is no gap")

	w.Take(now, 5, 1, &Item{})
	w.SkipTo(9, 2)
	unfinished := w.Position(now)
	require.EqualValues(t, 5, unfinished.Offset)
	_, lag := Lag(samsa.GroupPartition{Committed: 5, End: 9, Lag: 4, Metadata: unfinished.Metadata})
	require.EqualValues(t, 1, lag)

	w.Handled(now, w.Start(now))
	version := w.Version()
	w.SkipTo(7, 1)
	require.Equal(t, version, w.Version(), "the position never moves back")
	require.EqualValues(t, 9, w.Position(now).Offset)
	require.EqualValues(t, 2, w.Position(now).Epoch)

	next := New(unfinished, 3)
	require.Empty(t, next.SkipTo(5, 1))
	require.Equal(t, []samsa.Offset{5}, next.SkipTo(9, 2), "the inherited record has been deleted")
	require.EqualValues(t, 9, next.Position(now).Offset)
}
