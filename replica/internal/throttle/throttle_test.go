package throttle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

var start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

const maxBytes = 1 << 20

// A model copies partitions whose batches all have one record and the same size.
type model struct {
	rate       int64
	partitions int
	batchBytes int
	backlog    int           // batches per partition
	writes     int           // batches per second and partition
	poll       time.Duration // time between two fetches
}

// run returns how long it takes until every copy has no backlog left, and the most
// bytes that were fetched in one second.
func (m model) run(t *testing.T) (took time.Duration, peak int) {
	var l Limiter
	l.SetRate(start, m.rate)
	copies, ends, grants := make([]Copy, m.partitions), make([]log.Offset, m.partitions), make([]int32, m.partitions)
	perSecond := map[time.Duration]int{}
	for ; took < time.Hour; took += m.poll {
		now, done := start.Add(took), true
		leaderEnd := log.Offset(m.backlog + int(float64(m.writes)*took.Seconds()))
		for i := range copies {
			grants[i] = l.Reserve(now, &copies[i], maxBytes)
		}
		for i := range copies {
			if grants[i] > 0 {
				next := min(ends[i]+log.Offset(max(int(grants[i])/m.batchBytes, 1)), leaderEnd)
				size := int(next-ends[i]) * m.batchBytes
				l.Charge(now, &copies[i], Response{Bytes: size, End: next, LeaderEnd: leaderEnd, AppendedBytes: int64(leaderEnd) * int64(m.batchBytes)})
				ends[i] = next
				perSecond[took/time.Second] += size
				peak = max(peak, perSecond[took/time.Second])
			}
			done = done && copies[i].done
		}
		if done {
			return took, peak
		}
	}
	require.Fail(t, "the copy does not finish")
	return 0, 0
}

func TestCopyTakesBacklogDividedByRate(t *testing.T) {
	const ms = time.Millisecond
	for name, m := range map[string]model{
		"one partition":                                    {rate: 100_000, partitions: 1, batchBytes: 1000, backlog: 6000, poll: 20 * ms},
		"slowest polling":                                  {rate: 100_000, partitions: 1, batchBytes: 1000, backlog: 6000, poll: 100 * ms},
		"many partitions":                                  {rate: 100_000, partitions: 20, batchBytes: 1000, backlog: 300, poll: 20 * ms},
		"batches above the budget":                         {rate: 1000, partitions: 1, batchBytes: 2000, backlog: 30, poll: 100 * ms},
		"one byte per second":                              {rate: 1, partitions: 1, batchBytes: 2, backlog: 30, poll: 100 * ms},
		"writes below the rate":                            {rate: 100_000, partitions: 1, batchBytes: 1000, backlog: 6000, writes: 50, poll: 20 * ms},
		"writes above the rate":                            {rate: 10_000, partitions: 1, batchBytes: 1000, backlog: 600, writes: 1000, poll: 5 * ms},
		"more writes per round trip than the bucket holds": {rate: 10_000, partitions: 1, batchBytes: 100, backlog: 6000, writes: 10_000, poll: 100 * ms},
	} {
		took, peak := m.run(t)
		require.InEpsilon(t, time.Minute, took, 0.05, name)
		traffic := int(m.rate) + m.partitions*m.writes*m.batchBytes
		require.LessOrEqual(t, peak, traffic*13/10+m.partitions*m.batchBytes, name)
	}
}

// indebted returns a limiter of 1000 bytes per second, and a copy that has just received a batch of
// 100 kB.
func indebted(t *testing.T) (*Limiter, *Copy) {
	l, c := new(Limiter), new(Copy)
	l.SetRate(start, 1000)
	require.False(t, l.Throttled(start, c))
	require.Positive(t, l.Reserve(start, c, maxBytes))
	l.Charge(start, c, Response{Bytes: 100_000, End: 1, LeaderEnd: 10, LeaderEpoch: 5, AppendedBytes: 7000})
	require.Zero(t, l.Reserve(start, c, maxBytes))
	require.True(t, l.Throttled(start, c))
	return l, c
}

func TestNewRateAppliesToDebt(t *testing.T) {
	l, c := indebted(t)
	l.SetRate(start, 1_000_000)
	require.Zero(t, l.Reserve(start.Add(99*time.Millisecond), c, maxBytes))
	require.Positive(t, l.Reserve(start.Add(100*time.Millisecond), c, maxBytes))

	l, c = indebted(t)
	l.SetRate(start, 0)
	require.EqualValues(t, maxBytes, l.Reserve(start, c, maxBytes))
	require.False(t, l.Throttled(start, c))
}

func TestLowerRateDiscardsSavedTokens(t *testing.T) {
	l, c := indebted(t)
	later := start.Add(time.Hour)
	l.SetRate(later, 100)
	require.EqualValues(t, 25, l.Reserve(later, c, maxBytes))
}

func TestFailedRequestCostsNothing(t *testing.T) {
	l, c := indebted(t)
	later := start.Add(time.Hour)
	require.EqualValues(t, 250, l.Reserve(later, c, maxBytes))
	require.Zero(t, l.Reserve(later, new(Copy), maxBytes))
	require.EqualValues(t, 250, l.Reserve(later, c, maxBytes))
}

func TestOnlyBytesAppendedWithinAnEpochAreFree(t *testing.T) {
	later := start.Add(time.Hour)
	for epoch, want := range map[log.Epoch]int32{5: 150 + 1000, 6: 150} {
		l, c := indebted(t)
		l.Charge(later, c, Response{Bytes: 100, End: 2, LeaderEnd: 20, LeaderEpoch: epoch, AppendedBytes: 8000})
		require.Equal(t, want, l.Reserve(later, c, maxBytes), "epoch %d", epoch)
	}
}

func TestCopyThatHasCaughtUpIgnoresDebtOfOthers(t *testing.T) {
	l, _ := indebted(t)
	var c Copy
	l.Charge(start, &c, Response{Bytes: 100, End: 1, LeaderEnd: 1})
	require.EqualValues(t, maxBytes, l.Reserve(start, &c, maxBytes))
	require.False(t, l.Throttled(start, &c))
}
