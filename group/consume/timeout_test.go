package consume

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// appendLargeBatch appends one batch of about size bytes to partition 0.
func (f *fakeCluster) appendLargeBatch(records, size int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.log(testPartitionID(0))
	var b log.Builder
	for range records {
		b.Append(0, nil, make([]byte, size/records), nil)
	}
	batch := b.Compress(log.NoCompression)
	batch.Place(l.end(), 1)
	l.batches = append(l.batches, batch)
}

// All records arrive however slow the link is, because the requests shrink to fit it.
func TestFetchProgressesOnSlowLink(t *testing.T) {
	for _, perSecond := range []int{10_000, 100_000, 1_000_000} {
		t.Run(fmt.Sprint(perSecond, " bytes/s"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const batches, size = 20, 200_000
				f := newFakeCluster()
				f.bytesPerSecond = perSecond
				for range batches {
					f.appendLargeBatch(10, size)
				}
				c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, f)
				startTime := time.Now()
				readRecords(t, t.Context(), c, 10*batches)
				ideal := time.Duration(batches*size/perSecond) * time.Second
				require.Less(t, time.Since(startTime), 2*ideal+time.Minute)
			})
		})
	}
}

// On a slow link, a response is in transit for a long time. Another partition that needs a fetch
// must not cause that response to be sent again.
func TestSlowFetchResponseIsNotRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.bytesPerSecond = 1_000_000
		for range 4 {
			f.appendLargeBatch(10, 1_000_000)
		}
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0), testTopicPartition(1)}}, f)
		readRecords(t, t.Context(), c, 1) // the first fetch measures the transfer time
		require.NoError(t, c.Seek(testTopicPartition(1), 0))
		time.Sleep(time.Millisecond)
		f.withLock(func() { f.fetchCount = 0 })
		for range 5 {
			require.NoError(t, c.Seek(testTopicPartition(1), 0))
			time.Sleep(100 * time.Millisecond)
		}
		f.withLock(func() { require.Zero(t, f.fetchCount) })
	})
}

// A coordinator with a slow disk responds late. The timeout grows after each attempt, and the
// consumer logs that.
func TestTimeoutGrowsForSlowCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.diskDelay = 17 * time.Second
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		var logs bytes.Buffer
		cfg := groupConfig()
		cfg.Logger = slog.New(slog.NewTextHandler(&logs, nil))
		c := newTestConsumer(t, cfg, f)
		startTime := time.Now()
		readRecords(t, t.Context(), c, 10)
		require.Less(t, time.Since(startTime), time.Minute)
		require.NoError(t, c.Commit(t.Context()))
		require.EqualValues(t, 9, f.committedOffset(testPartitionID(0)))
		f.withLock(func() { f.diskDelay = 0 })
		require.NoError(t, c.Close(t.Context()))
		require.Contains(t, logs.String(), `level=WARN msg="fetch of committed offsets timed out" group=g limit=5s next_limit=10s`)
		require.Contains(t, logs.String(), `level=WARN msg="commit timed out" group=g limit=5s next_limit=10s`)
		require.NotContains(t, logs.String(), "limit=40s")
	})
}
