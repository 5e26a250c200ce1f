package pace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTimeoutsShrinkRequestsThenExtendTimeout(t *testing.T) {
	p := New(512<<10, time.Second)
	require.False(t, p.Slow())
	type request struct {
		bytes int
		limit time.Duration
	}
	var got []request
	for range 4 {
		p.TimedOut()
		require.True(t, p.Slow())
		got = append(got, request{p.Bytes(), p.Limit()})
	}
	require.Equal(t, []request{
		{256 << 10, time.Second}, {OneBatch, time.Second}, {OneBatch, 2 * time.Second}, {OneBatch, 4 * time.Second},
	}, got)
	for range 10 {
		p.TimedOut()
	}
	require.Equal(t, Longest, p.Limit())
}

func TestConfiguredTimeoutAboveGrowthLimitIsNotReduced(t *testing.T) {
	p := New(OneBatch, time.Hour)
	p.TimedOut()
	require.Equal(t, time.Hour, p.Limit())
}

func TestRequestSizeGrowsOnlyAfterFastFullResponse(t *testing.T) {
	p := New(1<<20, time.Second)
	p.TimedOut()
	p.Arrived(0, 0)
	p.Arrived(256<<10-1, 0)
	require.Equal(t, 512<<10, p.Bytes())
	p.Arrived(512<<10, 501*time.Millisecond)
	require.Equal(t, 512<<10, p.Bytes(), "twice as much would come too late")
	p.Arrived(512<<10, 500*time.Millisecond)
	require.Equal(t, 1<<20, p.Bytes())
	require.False(t, p.Slow())
}

// Each link delivers a backlog of equally sized batches. A few requests may time out while the Pace
// adapts. After that none does, and the link is well utilized.
func TestRequestSizeConvergesAtAnyLinkSpeed(t *testing.T) {
	for _, link := range []struct {
		name           string
		bytesPerSecond int
		batch          int
	}{
		{"128 kbit/s", 16 << 10, 16 << 10},
		{"128 kbit/s, large batches", 16 << 10, 1 << 20},
		{"1 Mbit/s", 125_000, 16 << 10},
		{"1 Mbit/s, large batches", 125_000, 1 << 20},
		{"8 Mbit/s", 1_000_000, 1 << 20},
		{"45 Mbit/s", 45_000_000 / 8, 300_000},
		{"1 Gbit/s", 125_000_000, 1 << 20},
	} {
		t.Run(link.name, func(t *testing.T) {
			p := New(8<<20, 1500*time.Millisecond)
			var lost []int // indexes of the requests that timed out
			var busy, all time.Duration
			for i := range 200 {
				responseBytes := max(p.Bytes()/link.batch, 1) * link.batch
				took := time.Duration(responseBytes) * time.Second / time.Duration(link.bytesPerSecond)
				if took > p.Limit() {
					lost = append(lost, i)
					all += p.Limit()
					p.TimedOut()
					continue
				}
				busy += took
				all += took
				p.Arrived(responseBytes, took)
			}
			assert.LessOrEqual(t, len(lost), 8)
			if len(lost) > 0 {
				assert.Less(t, lost[len(lost)-1], 20, "timeouts must stop once the pace has adapted")
			}
			assert.Greater(t, float64(busy), 0.7*float64(all))
		})
	}
}

// A response contains only whole batches, so it is often smaller than the requested size.
func TestResponseAboveHalfTheRequestedSizeLetsRequestsGrow(t *testing.T) {
	p := New(1<<20, time.Second)
	p.TimedOut()
	p.Arrived(300_000, 10*time.Millisecond)
	require.False(t, p.Slow())
}

// After an outage, the request size and timeout return to normal within a few responses.
func TestRequestSizeAndTimeoutRecoverAfterOutage(t *testing.T) {
	p := New(8<<20, 1500*time.Millisecond)
	for range 20 {
		p.TimedOut()
	}
	responses := 0
	for ; p.Slow(); responses++ {
		p.Arrived(max(p.Bytes(), 1000), 10*time.Millisecond)
	}
	require.LessOrEqual(t, responses, 9)
}
