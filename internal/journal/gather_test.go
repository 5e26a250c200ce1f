package journal

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A steppingClock advances by step at each reading.
type steppingClock struct {
	now      time.Time
	step     time.Duration
	readings int
}

func (c *steppingClock) read() time.Time {
	c.readings++
	c.now = c.now.Add(c.step)
	return c.now
}

func TestJournalGathersOnlyWhileEveryFsyncIsSlow(t *testing.T) {
	j, clock := New(Config{}), new(steppingClock)
	syncs := func(n int, each time.Duration) {
		clock.step = each
		for range n {
			require.NoError(t, j.syncs.time(func() error { return nil }))
		}
	}
	yieldsToGather := func(each time.Duration) int {
		clock.step, clock.readings = each, 0
		j.requests = make([]flushRequest, 1)
		j.gather()
		return clock.readings
	}
	syncs(100, time.Second)
	require.False(t, j.SlowDisk(), "without a clock")

	j.UseClock(clock.read)
	syncs(3, time.Second)
	require.Zero(t, yieldsToGather(0), "after a few outliers")

	syncs(20, 32*time.Millisecond)
	require.InDelta(t, 100, yieldsToGather(10*time.Microsecond), 1, "a thirty-second of an fsync")
	require.InDelta(t, maxGatherYields, yieldsToGather(0), 1)

	syncs(1, slowSync-1)
	require.False(t, j.SlowDisk())
}
