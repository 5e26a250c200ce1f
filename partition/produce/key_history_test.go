package produce

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/keyhistory"
)

func newEvents(n, valueBytes int) []Record {
	return slices.Repeat([]Record{{Topic: "t", Key: []byte("k"), Value: make([]byte, valueBytes)}}, n)
}

func sendAndFlush(t *testing.T, p *Producer, recs []Record) {
	t.Helper()
	failures := p.WatchFailuresWithoutCallback()
	for i := range recs {
		p.Send(t.Context(), &recs[i], nil)
	}
	require.NoError(t, p.Flush(t.Context()))
	require.NoError(t, failures())
}

func TestKeyHistoryLowersOnlyTheDefaultBatchSize(t *testing.T) {
	for _, tc := range []struct {
		keyHistory       bool
		batchBytes, want int
	}{
		{keyHistory: false, want: 512 << 10},
		{keyHistory: true, want: 32 << 10},
		{keyHistory: true, batchBytes: 512 << 10, want: 512 << 10},
		{keyHistory: true, batchBytes: 8 << 10, want: 8 << 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &slowLinkCluster{bytesPerSecond: 1e9, keyHistory: tc.keyHistory}
			p, err := New(Config{BatchBytes: tc.batchBytes, Linger: time.Second}, asCluster(c))
			require.NoError(t, err)
			sendAndFlush(t, p, newEvents(10_000, 200))
			require.NoError(t, p.Close(t.Context()))
			require.InDelta(t, tc.want, slices.Max(c.batchSizes), 300, "%+v", tc)
		})
	}
}

func TestKeyHistoryKeepsLargeRecordsAndGroupsInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 1e9, keyHistory: true}
		p, err := New(Config{}, asCluster(c))
		require.NoError(t, err)
		sendAndFlush(t, p, newEvents(1, 900_000))
		var results resultRecorder
		require.NoError(t, p.SendTogether(t.Context(), newEvents(900, 1000), results.callbackFor("together")))
		require.NoError(t, p.Close(t.Context()))
		require.Len(t, c.batchSizes, 2)
		require.Equal(t, 901, c.records)
	})
}

// On this link, a batch of 512 KiB would be too slow to pipeline, and one of 32 KiB is not.
func TestSmallBatchesOfKeyHistoryArePipelinedAgainAfterTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowLinkCluster{bytesPerSecond: 10 * keyhistory.BatchBytes, keyHistory: true}
		p, err := New(Config{}, asCluster(c))
		require.NoError(t, err)
		sendAndFlush(t, p, newEvents(1, 200))
		q := p.queues()[0]
		q.sizeAndTimeoutTuner.TimedOut()
		require.Equal(t, keyhistory.BatchBytes, q.batchSizeLimit())
		sendAndFlush(t, p, newEvents(1000, 200))
		require.False(t, q.sizeAndTimeoutTuner.Slow())
		require.True(t, q.canPipeline)
		require.NoError(t, p.Close(t.Context()))
	})
}

func TestOnlyBackloggedTransactionLeavesTheSmallBatches(t *testing.T) {
	for _, tc := range []struct {
		roundTrip                time.Duration
		isTransactional, isSmall bool
	}{
		{roundTrip: 10 * time.Millisecond, isTransactional: true, isSmall: true},
		{roundTrip: 150 * time.Millisecond, isTransactional: true, isSmall: false},
		{roundTrip: 150 * time.Millisecond, isTransactional: false, isSmall: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &slowLinkCluster{bytesPerSecond: 1e9, roundTrip: tc.roundTrip, keyHistory: true}
			p, err := New(Config{}, asCluster(c))
			require.NoError(t, err)
			if tc.isTransactional {
				p.BeginTransaction("import", 1, 0, nil)
			}
			began := time.Now()
			sendAndFlush(t, p, newEvents(12_000, 1000))
			require.Equal(t, tc.isSmall, slices.Max(c.batchSizes) <= keyhistory.BatchBytes, "%+v", tc)
			if tc.isTransactional {
				require.Less(t, time.Since(began), 5*time.Second)
				p.BeginTransaction("import", 1, 1, nil)
			}
			require.Equal(t, keyhistory.BatchBytes, p.queues()[0].batchSizeLimit())
			require.NoError(t, p.Close(t.Context()))
		})
	}
}
