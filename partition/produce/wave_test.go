package produce

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestLaneWaitsOnlyBriefly(t *testing.T) {
	const ms = time.Millisecond
	now := time.Unix(1000, 0)
	idle := func(roundTrip, waited time.Duration) *lane {
		return &lane{roundTrip: roundTrip, shortest: roundTrip / 4, waitingSince: now.Add(-waited)}
	}
	inFlight := func(roundTrip, age time.Duration) *lane {
		return &lane{roundTrip: roundTrip, shortest: roundTrip / 4, sentAt: now.Add(-age)}
	}
	distant := &lane{roundTrip: 60 * ms, shortest: 30 * ms, sentAt: now.Add(-59 * ms)}
	unloaded := &lane{roundTrip: 4 * ms, shortest: 3 * ms, sentAt: now.Add(-ms)}
	for name, c := range map[string]struct {
		own, other *lane
		want       time.Duration
	}{
		"all have answered":       {idle(4*ms, 0), idle(4*ms, 0), 0},
		"own response":            {inFlight(4*ms, ms), idle(4*ms, 0), 7 * ms},
		"own response is overdue": {inFlight(4*ms, 9*ms), idle(4*ms, 0), 0},
		"own leader is slow":      {inFlight(70*ms, 0), idle(4*ms, 0), maxWaveWait},

		"own leader is distant":        {distant, idle(4*ms, 0), 0},
		"own leader has no load":       {unloaded, idle(4*ms, 0), 0},
		"other leader has no load":     {idle(4*ms, 0), unloaded, 0},
		"own round trip is unknown":    {idle(0, 0), inFlight(4*ms, ms), 0},
		"other response":               {idle(4*ms, ms), inFlight(4*ms, 3*ms), 3 * ms},
		"own round trip has passed":    {idle(4*ms, 4*ms), inFlight(4*ms, 5*ms), 0},
		"other response is overdue":    {idle(4*ms, 0), inFlight(4*ms, 8*ms), 0},
		"other is soon overdue":        {idle(4*ms, 0), inFlight(4*ms, 7*ms), ms},
		"other is not expected so far": {idle(ms, 0), inFlight(10*ms, ms), 0},
		"other leader is distant":      {idle(15*ms, 0), distant, 0},
	} {
		require.Equal(t, c.want, lanes{1: c.own, 2: c.other}.remainingWait(now, c.own), name)
	}
}

func TestLaneLearnsRoundTripFromFirstResultOfEachRequest(t *testing.T) {
	first := time.Unix(1000, 0)
	second := first.Add(time.Millisecond)
	l := lane{sentAt: second}
	l.recordResponse(first.Add(4*time.Millisecond), first, true)
	l.recordResponse(first.Add(time.Second), first, true)
	require.Equal(t, 4*time.Millisecond, l.roundTrip)
	require.Equal(t, second, l.sentAt)

	l.recordResponse(second.Add(time.Second), second, true)
	require.Equal(t, 7*time.Millisecond, l.roundTrip)
	require.Zero(t, l.sentAt)
}

func TestRefusalDoesNotMakeLeaderNear(t *testing.T) {
	sentAt := time.Unix(1000, 0)
	l := lane{sentAt: sentAt}
	l.recordResponse(sentAt, sentAt, false)
	require.Zero(t, l.shortest)
	require.Zero(t, l.sentAt)
}

// runWaves has one goroutine per partition send for a second. They begin at different times, and think for a
// moment between their records. The leaders have had the round trip unloaded before. It returns the longest latency
// by partition.
func runWaves(t *testing.T, c *bufferingCluster, waitingCalls int32, unloaded time.Duration) []time.Duration {
	p := startBurstProducer(t, Config{}, c)
	synctest.Wait()
	for _, leader := range []partition.BrokerID{partition.NoBroker, 1, 2} {
		p.dispatcher.lanes[leader] = &lane{shortest: unloaded, isLocal: leader == partition.NoBroker}
	}
	p.syncCalls.Store(waitingCalls)
	longest := make([]time.Duration, c.partitions)
	var senders sync.WaitGroup
	for part := range c.partitions {
		senders.Go(func() {
			for end := time.Now().Add(time.Second); time.Now().Before(end); {
				time.Sleep(time.Duration(1+part) * 37 * time.Microsecond)
				began := time.Now()
				_, err := p.SendSync(t.Context(), recordFor(part, "v"))
				assert.NoError(t, err)
				longest[part] = max(longest[part], time.Since(began))
			}
		})
	}
	senders.Wait()
	return longest
}

func twoLeaders(id partition.ID) partition.BrokerID { return 1 + partition.BrokerID(id.Partition%2) }

func TestWavesNeedFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 4 * time.Millisecond
		c := newBufferingCluster(roundTrip)
		c.leader = twoLeaders
		runWaves(t, c, minSyncCallsForWaves, time.Millisecond)
		require.LessOrEqual(t, int(c.requests.Load()), int(time.Second/roundTrip)+2*c.partitions)
	})
}

func TestSlowLeaderDelaysOthersByAtMostTheirRoundTrip(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	for _, slow := range []time.Duration{3 * time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(roundTrip)
			c.leader = twoLeaders
			c.extraDelay = func(id partition.ID) time.Duration { return time.Duration(twoLeaders(id)-1) * (slow - roundTrip) }
			longest := runWaves(t, c, minSyncCallsForWaves, time.Millisecond)
			for part := 0; part < c.partitions; part += 2 {
				require.LessOrEqual(t, longest[part], 3*roundTrip, "the previous request, the slow leader and its own")
				require.LessOrEqual(t, longest[part+1], 2*slow+roundTrip)
			}
		})
	}
}

func TestBatchesWaitForNoWaveWhileFewCallsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBufferingCluster(4 * time.Millisecond)
		c.leader = twoLeaders
		require.Equal(t, c.ackDelay, slices.Max(runWaves(t, c, minSyncCallsForWaves-1-int32(c.partitions), time.Millisecond)))
	})
}

func TestOwnBrokerGetsItsBatchesInWaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBufferingCluster(4 * time.Millisecond)
		moments := make(map[time.Time]bool)
		c.refuses = func(int32) bool {
			moments[time.Now()] = true
			return false
		}
		runWaves(t, c, minSyncCallsForWaves, time.Millisecond)
		require.LessOrEqual(t, len(moments), int(time.Second/c.ackDelay)+2*c.partitions)
	})
}

func TestSlowPartitionOfOwnBrokerDelaysOthersByAtMostTwoRoundTrips(t *testing.T) {
	const roundTrip = 2 * time.Millisecond
	for _, slow := range []time.Duration{3 * time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newBufferingCluster(roundTrip)
			c.extraDelay = func(id partition.ID) time.Duration {
				if id.Partition == 1 {
					return slow - roundTrip
				}
				return 0
			}
			longest := runWaves(t, c, minSyncCallsForWaves, time.Millisecond)
			require.LessOrEqual(t, slices.Max(slices.Delete(longest, 1, 2)), 3*roundTrip, "beside %v", slow)
		})
	}
}

func TestLocalWaveEndsWithItsLastResult(t *testing.T) {
	sentAt := time.Unix(1000, 0)
	l := lane{isLocal: true, sentAt: sentAt, unanswered: 2}
	l.recordResponse(sentAt, sentAt.Add(-time.Second), false) // of an overdue wave
	for range 2 {
		require.Equal(t, sentAt, l.sentAt)
		l.recordResponse(sentAt.Add(time.Millisecond), sentAt, true)
	}
	require.Zero(t, l.sentAt)
	require.Equal(t, time.Millisecond, l.roundTrip)
}

func TestBatchesWaitForNoWaveIfTheNetworkTakesTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBufferingCluster(10 * time.Millisecond)
		c.leader = twoLeaders
		require.Equal(t, c.ackDelay, slices.Max(runWaves(t, c, minSyncCallsForWaves, c.ackDelay)))
	})
}
