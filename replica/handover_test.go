package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// fetchWithHighWatermark returns the fetch of a follower that has flushed up to end, and knows high.
func fetchWithHighWatermark(from partition.BrokerID, seq int64, end, high log.Offset) Fetched {
	f := fetchAckedUpTo(from, seq, end)
	f.Partition.HighWatermark = high
	return f
}

// newHandoverLeader returns a leader with 10 records, of which 8 are committed.
func newHandoverLeader(isr brokerIDs, minISR int) *Leader {
	return newTestLeader(func(c *LeaderConfig) {
		c.State.ISR, c.MinISR = isr, minISR
		c.End, c.Flushed, c.HighWatermark = 10, 10, 8
	})
}

func TestHandoverWaitsForFollowersThatNeedHighWatermark(t *testing.T) {
	for name, tt := range map[string]struct {
		isr    brokerIDs
		minISR int
		known  [2]log.Offset // the high watermarks of brokers 2 and 3
		ready  bool
	}{
		"MinISR remains":              {isr: brokerIDs{1, 2, 3}, minISR: 2, ready: true},
		"one follower is behind":      {isr: brokerIDs{1, 2, 3}, minISR: 3, known: [2]log.Offset{9, 10}},
		"both followers know":         {isr: brokerIDs{1, 2, 3}, minISR: 3, known: [2]log.Offset{10, 10}, ready: true},
		"behind but not in the ISR":   {isr: brokerIDs{1, 2}, minISR: 2, known: [2]log.Offset{10, 0}, ready: true},
		"below MinISR, and behind":    {isr: brokerIDs{1, 2}, minISR: 3, known: [2]log.Offset{7, 0}},
		"below MinISR, and caught up": {isr: brokerIDs{1, 2}, minISR: 3, known: [2]log.Offset{8, 0}, ready: true},
		"no successor":                {isr: brokerIDs{1}, minISR: 1, ready: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newHandoverLeader(tt.isr, tt.minISR)
			runLeader(t, l, fetchWithHighWatermark(2, 1, 10, tt.known[0]), fetchWithHighWatermark(3, 1, 10, tt.known[1]))
			l.BeginHandover()
			require.Equal(t, tt.ready, l.ReadyForHandover())
		})
	}
}

func TestHandoverAwaitsOnlyRecordsBeforeFirstCall(t *testing.T) {
	l := newHandoverLeader(brokerIDs{1, 2}, 2)
	runLeader(t, l, fetchWithHighWatermark(2, 1, 8, 8))
	l.BeginHandover()
	require.False(t, l.ReadyForHandover(), "two records may still be acknowledged")
	runLeader(t, l, appendAndFlush(12), fetchWithHighWatermark(2, 2, 10, 10))
	l.BeginHandover()
	require.True(t, l.ReadyForHandover())
}

func TestHandoverForgetsHighWatermarkOfRestartedFollower(t *testing.T) {
	l := newHandoverLeader(brokerIDs{1, 2}, 2)
	runLeader(t, l, fetchWithHighWatermark(2, 1, 10, 10))
	l.BeginHandover()
	require.True(t, l.ReadyForHandover())
	runLeader(t, l, metadataChange(leaderState(12, brokerIDs{1, 2}, nil), Peer{ID: 2, Epoch: 8, Active: true}))
	require.False(t, l.ReadyForHandover())
}

func TestHandoverRejectsWritesOnlyIfSuccessorIsBelowMinISR(t *testing.T) {
	for name, tt := range map[string]struct {
		isr               brokerIDs
		minISR            int
		want              partition.Code
		wantForWeakerAcks partition.Code
	}{
		"above MinISR": {brokerIDs{1, 2, 3}, 2, partition.OK, partition.OK},
		"at MinISR":    {brokerIDs{1, 2}, 2, partition.NotEnoughReplicas, partition.NotLeader},
		"no successor": {brokerIDs{1}, 1, partition.OK, partition.OK},
	} {
		t.Run(name, func(t *testing.T) {
			l := newHandoverLeader(tt.isr, tt.minISR)
			require.Equal(t, partition.OK, l.CanAppend(partition.AcksAll))
			l.BeginHandover()
			require.Equal(t, tt.want, l.CanAppend(partition.AcksAll))
			require.Equal(t, tt.wantForWeakerAcks, l.CanAppend(partition.AcksLeader))
			require.Equal(t, tt.wantForWeakerAcks, l.CanAppend(partition.AcksNone))
		})
	}
}
