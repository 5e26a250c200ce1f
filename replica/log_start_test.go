package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func withLogStart(f Fetched, start log.Offset) Fetched { f.Partition.Start = start; return f }

// Records count as deleted once every replica that could be elected has reported, in its latest
// fetch of this epoch, that it no longer has them.
func TestDeleteRecordsWaitsForAllElectableReplicas(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.State = leaderState(12, brokerIDs{1, 2}, nil) })
	runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(2, 1, 10), LogTrimmed{Start: 6})
	require.Equal(t, partition.NotAvailable, l.RemovedCode(6), "broker 2 has them")
	runLeader(t, l, withLogStart(fetchAckedUpTo(2, 2, 10), 6))
	require.Equal(t, partition.OK, l.RemovedCode(6), "broker 3 may not lead")
	require.Equal(t, partition.NotAvailable, l.RemovedCode(7))

	next := withBrokerEpoch(withLogStart(fetchAckedUpTo(2, 1, 10), 2), 8)
	runLeader(t, l, next)
	require.Equal(t, partition.NotAvailable, l.RemovedCode(6), "its next incarnation has them again")

	runLeader(t, l, metadataChange(leaderState(13, brokerIDs{1}, brokerIDs{2})))
	require.Equal(t, partition.NotEnoughReplicas, l.RemovedCode(6), "an ELR member may still have them")
}

// A follower cannot join the ISR while it still has records that were reported as deleted.
func TestFollowerJoinsISROnlyAfterDeletingRecords(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.State = leaderState(12, brokerIDs{1, 2}, nil) })
	runLeader(t, l, appendAndFlush(10), withLogStart(fetchAckedUpTo(2, 1, 10), 6), LogTrimmed{Start: 6})
	require.Nil(t, runLeader(t, l, time.Second, withLogStart(fetchAckedUpTo(3, 1, 10), 5)).Propose)
	require.NotNil(t, runLeader(t, l, withLogStart(fetchAckedUpTo(3, 2, 10), 6)).Propose)
}

// If deleted records share a batch with live ones, the follower cannot remove them physically. It
// still reports the requested log start, and is not asked to delete them again.
func TestFollowerReportsLogStartInsideBatch(t *testing.T) {
	f := newTestFollower(nil)
	trimRequested := func(start log.Offset) *log.Offset {
		return f.Step(testStartTime, fetchResponse(func(in *Answered) { in.Answer.Start = start })).Start
	}
	reportedStart := func() log.Offset {
		p, ok := f.Request(testStartTime, 0, 1)
		require.True(t, ok)
		return p.Start
	}
	require.Equal(t, new(log.Offset(6)), trimRequested(6))
	require.Equal(t, log.Offset(2), reportedStart(), "it has not done so yet")
	require.True(t, f.Step(testStartTime, LogTrimmed{Start: 4, Below: 6}).Ack)
	require.Equal(t, log.Offset(6), reportedStart())
	require.False(t, f.Step(testStartTime, LogTrimmed{Start: 4, Below: 6}).Ack, "the log start has not changed")
	require.Nil(t, trimRequested(6))
	require.Equal(t, new(log.Offset(8)), trimRequested(8))

	f.Step(testStartTime, divergingResponse(3, 5, 3, 5, true))
	f.Step(testStartTime, LogWritten{Start: 4, End: 5, Flushed: 5, LastEpoch: 3})
	require.Equal(t, log.Offset(5), reportedStart(), "the reported start is capped at the truncated log end")
}

// A follower that keeps fetching while it deletes records is not notified of the same log start
// again.
func TestLeaderNotifiesFollowerOfLogStartOnce(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.State = leaderState(12, brokerIDs{1, 2}, nil) })
	runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(2, 1, 10), LogTrimmed{Start: 6})
	sequence := int64(1)
	notified := func(start log.Offset) bool {
		sequence++
		fetch := withLogStart(fetchAckedUpTo(2, sequence, 10), start)
		fetch.Partition.MaxBytes, fetch.Partition.HighWatermark = 1, 10
		return runLeader(t, l, fetch).Fetch.News
	}
	require.True(t, notified(0))
	require.False(t, notified(0))
	require.False(t, notified(6))
	runLeader(t, l, LogTrimmed{Start: 8})
	sequence++
	ack := withLogStart(fetchAckedUpTo(2, sequence, 10), 6)
	ack.Partition.MaxBytes = 0
	require.False(t, runLeader(t, l, ack).Fetch.News, "an ack response does not notify")
	require.True(t, notified(6))
	require.False(t, notified(6))
}
