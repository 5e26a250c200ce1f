package consume

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestTransientErrorsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		n := 0
		f.injectFault = func(kind string) (partition.Code, error) {
			n++
			switch n % 3 {
			case 0:
				return partition.OK, nil
			case 1:
				return partition.OK, errors.New("broken link")
			}
			if kind == "read" || kind == "info" {
				return partition.NotLeader, nil
			}
			return partition.NotCoordinator, nil
		}
		f.appendRecords(testPartitionID(0), 50)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		recs := readRecords(t, t.Context(), c, 50)
		require.Len(t, recs, 50)
		require.EqualValues(t, 49, f.committedOffset(testPartitionID(0)))
	})
}

func TestFetchStartsWhenLeaderIsElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.leader[testPartitionID(0)] = Leader{}
		f.appendRecords(testPartitionID(0), 1)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, f)
		go func() {
			time.Sleep(time.Minute)
			f.withLock(func() {
				f.leader[testPartitionID(0)] = Leader{Broker: 2, Epoch: 2}
				close(f.metadataChanged)
				f.metadataChanged = make(chan struct{})
			})
		}()
		startTime := time.Now()
		for _, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			f.withLock(func() { require.Less(t, f.fetchCount, 3) }) // breaking out of the loop would fetch the record again
			break
		}
		require.Equal(t, time.Minute, time.Since(startTime))
	})
}

func TestCorruptBatchErrorNamesPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 2)
		f.appendRecords(testPartitionID(0), 2)
		f.logs[testPartitionID(0)].batches[1][70] ^= 1
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, f)
		n := 0
		var loopErr error
		for _, err := range c.Records(t.Context()) {
			if loopErr = err; err == nil {
				n++
			}
		}
		require.ErrorIs(t, loopErr, log.ErrCorrupt)
		var e *Error
		require.ErrorAs(t, loopErr, &e)
		require.Equal(t, testTopicPartition(0), e.Place)
		f.logs[testPartitionID(0)].batches[1][70] ^= 1
		require.Len(t, readRecords(t, t.Context(), c, 4-n), 4-n)
	})
}

func TestFetchBufferStaysWithinLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for range 100 {
			f.appendRecords(testPartitionID(0), 10)
		}
		size := len(f.logs[testPartitionID(0)].batches[0])
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, FetchBytes: 4 * size, BufferBytes: 8 * size}, f)
		wide := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, FetchBytes: 4 * size, BufferBytes: 1000 * size}, f)
		for _, c := range []*Consumer{c, wide} {
			f.withLock(func() { f.fetchCount = 0 })
			for range c.Records(t.Context()) {
				synctest.Sleep(time.Second)
				c.mu.Lock()
				buffered := c.buffered.Total()
				c.mu.Unlock()
				require.LessOrEqual(t, buffered, 8*size)
				f.withLock(func() { require.LessOrEqual(t, f.fetchCount, 3) })
				break
			}
			require.Len(t, readRecords(t, t.Context(), c, 1000), 1000)
			require.NoError(t, c.Close(t.Context()))
		}
	})
}

func TestNewPartitionDoesNotWaitForLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(1), 1)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		cfg.MaxWait = time.Minute
		c := newTestConsumer(t, cfg, f)
		go func() {
			time.Sleep(time.Second)
			f.assignPartitions(testPartitionID(0), testPartitionID(1))
		}()
		startTime := time.Now()
		readRecords(t, t.Context(), c, 1)
		require.Less(t, time.Since(startTime), 1010*time.Millisecond)
	})
}

// Two in-flight requests block new ones, and can be superseded at different times. The consumer
// must wait for both without waking itself in a busy loop.
func TestTwoLongPollsCauseNoBusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for n := range 4 {
			f.leader[testPartitionID(n)] = Leader{Broker: partition.BrokerID(1 + n%2), Epoch: 1}
		}
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0), testTopicPartition(1), testTopicPartition(2), testTopicPartition(3)}, MaxWait: time.Minute}, f)
		go func() {
			time.Sleep(time.Second)
			_ = c.Pause(testTopicPartition(2), testTopicPartition(3))
			for _, n := range []int{2, 3, 0, 1} { // the last two fetches are sent at different times
				f.appendRecords(testPartitionID(n), 1)
				time.Sleep(500 * time.Microsecond)
			}
			f.withLock(func() { f.leaderLookups = 0 })
			_ = c.Resume(testTopicPartition(2), testTopicPartition(3))
		}()
		startTime := time.Now()
		require.Len(t, readRecords(t, t.Context(), c, 4), 4)
		require.Less(t, time.Since(startTime), 1010*time.Millisecond)
		f.withLock(func() { require.Less(t, f.leaderLookups, 100) })
	})
}

// A fetch is long-polling on an idle partition. An action that invalidates it, or needs another
// fetch, must not wait for it to return.
func TestPositionChangeDoesNotWaitForLongPollingFetch(t *testing.T) {
	for name, act := range map[string]func(t *testing.T, c *Consumer){
		"a loop that is left": func(*testing.T, *Consumer) {},
		"Seek":                func(t *testing.T, c *Consumer) { require.NoError(t, c.Seek(testTopicPartition(0), 1)) },
		"SeekTime":            func(t *testing.T, c *Consumer) { require.NoError(t, c.SeekTime(t.Context(), 0)) },
		"Pause, Seek, Resume": func(t *testing.T, c *Consumer) {
			require.NoError(t, c.Pause(testTopicPartition(0)))
			require.NoError(t, c.Seek(testTopicPartition(0), 1))
			time.Sleep(time.Second)
			require.NoError(t, c.Resume(testTopicPartition(0)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.appendRecords(testPartitionID(0), 3)
				f.assignPartitions(testPartitionID(0), testPartitionID(1))
				cfg := groupConfig()
				cfg.MaxWait = time.Hour
				c := newTestConsumer(t, cfg, f)
				readRecords(t, t.Context(), c, 3)
				time.Sleep(time.Minute)
				act(t, c)
				startTime := time.Now()
				readRecords(t, t.Context(), c, 1)
				require.Less(t, time.Since(startTime), 5*time.Millisecond)
			})
		})
	}
}

// The cost of a record must not depend on the number of partitions, so neither fetch requests nor
// leader lookups may include idle partitions.
func TestFetchCostIsIndependentOfIdlePartitions(t *testing.T) {
	if fetchSessionsDisabled {
		t.Skip("each request names all partitions")
	}
	synctest.Test(t, func(t *testing.T) {
		const partitions, records = 500, 100
		f := newFakeCluster()
		f.partitions = partitions
		var tps []TopicPartition
		for n := range partitions {
			tps = append(tps, testTopicPartition(n))
		}
		c := newTestConsumer(t, Config{Partitions: tps}, f)
		for n := range records {
			f.appendRecords(testPartitionID(7*n%partitions), 1)
			recs, err := Poll(t.Context(), c, 1, copyRecord)
			require.NoError(t, err)
			require.EqualValues(t, 7*n%partitions, recs[0].Partition)
			synctest.Wait()
			if n == 0 {
				f.withLock(func() { f.partitionsLookedUp, f.partitionsRequested = 0, 0 })
			}
		}
		f.withLock(func() {
			require.LessOrEqual(t, f.partitionsRequested, records)
			require.LessOrEqual(t, f.partitionsLookedUp, 2*records)
		})
	})
}
