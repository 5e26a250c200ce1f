package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func second(n int64) time.Time { return time.Unix(n, 0) }

func TestTimersPopDueNamesEarliestFirst(t *testing.T) {
	var timers Timers
	require.True(t, timers.Set("b", second(2)))
	require.False(t, timers.Set("c", second(3)))
	require.True(t, timers.Set("a", second(1)))

	due, next := timers.PopDue(second(2))
	require.Equal(t, []string{"a", "b"}, due)
	require.Equal(t, second(3), next)

	timers.Set("a", second(4))
	due, next = timers.PopDue(second(9))
	require.Equal(t, []string{"c", "a"}, due)
	require.Zero(t, next)
}

func TestTimersKeepOnlyTheEarliestDeadlineOfAName(t *testing.T) {
	var timers Timers
	timers.Set("a", second(3))
	require.True(t, timers.Set("a", second(2)))
	require.False(t, timers.Set("a", second(2)))
	require.False(t, timers.Set("a", second(4)))

	due, next := timers.PopDue(second(2))
	require.Equal(t, []string{"a"}, due)
	require.Zero(t, next)
}

func TestTimersCancelWithZeroDeadline(t *testing.T) {
	var timers Timers
	timers.Set("a", second(1))
	require.False(t, timers.Set("a", time.Time{}))
	due, _ := timers.PopDue(second(1))
	require.Empty(t, due)
}
