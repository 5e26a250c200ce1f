package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestDelayedFetchCompletesOnOffsetOrLeadershipChange(t *testing.T) {
	reader := Delayed{High: 5, End: 9}
	full := Delayed{Follower: 2, High: 5, End: 9, Start: 1}
	incremental := Delayed{Follower: 2, High: 5, End: 9, Cold: true, Start: 1}
	for _, tt := range []struct {
		name         string
		now          View
		reader, full DelayedFetchReadiness
		incremental  DelayedFetchReadiness
	}{
		{"no change", View{true, 1, 5, 9, 0}, NotReady, NotReady, NotReady},
		{"offsets are below those already seen", View{true, 0, 4, 8, 0}, NotReady, NotReady, NotReady},
		{"high watermark advanced", View{true, 1, 6, 9, 0}, Ready, ReadySoon, Ready},
		{"log end advanced", View{true, 1, 5, 10, 0}, NotReady, Ready, Ready},
		{"log end and high watermark advanced", View{true, 1, 6, 10, 0}, Ready, Ready, Ready},
		{"role ended", View{false, 1, 5, 9, 0}, Ready, Ready, Ready},
		{"log start is capped at the high watermark", View{true, 9, 1, 9, 0}, NotReady, NotReady, NotReady},
		{"log start advanced", View{true, 2, 5, 9, 0}, NotReady, Ready, Ready},
	} {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.reader, reader.Readiness(tt.now), "consumer")
			require.Equal(t, tt.full, full.Readiness(tt.now), "full fetch")
			require.Equal(t, tt.incremental, incremental.Readiness(tt.now), "incremental fetch")
		})
	}
}

// This test covers rule 3 of FetchScheduler.
func TestLeaderKeepsOneDelayedFetchPerFollower(t *testing.T) {
	type waiter struct{ Delayed }
	at := func(follower partition.BrokerID, broker partition.BrokerEpoch, sequence int64) *waiter {
		return &waiter{Delayed{Follower: follower, Number: FetchNumber{broker, sequence}}}
	}
	var l WaitList[*waiter]
	other, reader, second := at(3, 1, 9), at(partition.NoBroker, 0, 0), at(partition.NoBroker, 0, 0)
	for _, p := range []*waiter{other, reader, second} {
		require.Nil(t, l.Add(p))
	}
	p := at(2, 1, 5)
	require.Nil(t, l.Add(p))
	require.Nil(t, l.Add(p), "adding the same request again displaces nothing")
	require.Len(t, l.All(), 4)

	older := at(2, 1, 4)
	require.Same(t, older, l.Add(older))
	oldIncarnation := at(2, 0, 99)
	require.Same(t, oldIncarnation, l.Add(oldIncarnation), "request of an earlier incarnation")
	newer := at(2, 1, 6)
	require.Same(t, p, l.Add(newer), "a newer request of either kind wins")
	again := at(2, 1, 6)
	require.Same(t, newer, l.Add(again), "the same request, served twice")

	restarted := at(2, 2, 1)
	require.Same(t, again, l.Add(restarted), "request of a later incarnation")

	require.Nil(t, l.RemoveOlder(2, FetchNumber{1, 9}))
	require.Nil(t, l.RemoveOlder(2, FetchNumber{2, 1}))
	require.Nil(t, l.RemoveOlder(4, FetchNumber{9, 9}))
	require.Same(t, restarted, l.RemoveOlder(2, FetchNumber{2, 2}))
	require.Equal(t, []*waiter{other, reader, second}, l.All())
	l.Remove(restarted)
	l.Remove(reader)
	require.Equal(t, []*waiter{other, second}, l.All())
	l.Wake(func(p *waiter) bool { return p == other })
	require.Equal(t, []*waiter{second}, l.All())
}
