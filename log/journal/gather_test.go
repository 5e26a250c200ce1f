package journal_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/journal"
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
	const maxGatherYields, slowSync = 2000, time.Millisecond
	j, clock := newJoinedFixture(t, 2, journal.Config{}), new(steppingClock)
	syncs := func(n int, each time.Duration) {
		clock.step = each
		for i := range n {
			require.True(t, j.commitFrame(i%2, 100))
		}
	}
	yieldsToGather := func(each time.Duration) int {
		clock.step, clock.readings = each, 0
		j.logs[0].entry = entryOfSize(1)
		_, start := j.logs[0].RequestRound(func(flushed bool) { require.True(t, flushed) })
		require.True(t, start)
		j.logs[0].RunRounds()
		return clock.readings - 2 // the round's fsync is timed too
	}
	syncs(100, time.Second)
	require.False(t, j.SlowDisk(), "without a clock")

	j.UseClock(clock.read)
	syncs(3, time.Second)
	require.Zero(t, yieldsToGather(0), "after a few outliers")

	syncs(20, 32*time.Millisecond)
	require.InDelta(t, 100, yieldsToGather(10*time.Microsecond), 1, "a thirty-second of an fsync")
	syncs(20, 32*time.Millisecond)
	require.InDelta(t, maxGatherYields, yieldsToGather(0), 1)

	syncs(20, 32*time.Millisecond)
	syncs(1, slowSync-1)
	require.False(t, j.SlowDisk())
}
