package consume

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// If the process is suspended, the lease may expire without any timer firing before the loop
// requests its next record.
func TestMemberLeaseIsCheckedBeforeEachRecordIsDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		c.stepGroupSession(group.Tick{}) // run is not started, so no timer fires
		synctest.Wait()
		f.withLock(func() { f.dropHeartbeats = true })
		c.mu.Lock()
		defer c.mu.Unlock()
		p := c.partitions[0]
		p.resetPosition(offsetEpoch{0, log.NoEpoch})
		p.addBatch(make(log.Batch, log.BatchOverhead))
		c.turns.add(p)
		require.Equal(t, p, c.nextReadyPartition(time.Now().Add(29*time.Second)))
		over := time.Now().Add(30 * time.Second)
		require.Nil(t, c.nextReadyPartition(over))
		require.Equal(t, over, c.membership.nextTickAt, "the session is ticked immediately")
	})
}

func TestRevocationCommitsBeforeOnRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.appendRecords(testPartitionID(1), 10)
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		cfg := groupConfig()
		var events []string
		inBody := false
		recordEvent := func(kind string) func([]TopicPartition) {
			return func(partitions []TopicPartition) {
				require.False(t, inBody, "no callback runs concurrently with a loop body")
				events = append(events, fmt.Sprint(kind, partitions, f.committedOffset(testPartitionID(0))))
			}
		}
		cfg.OnAssigned, cfg.OnRevoked, cfg.OnLost = recordEvent("assigned"), recordEvent("revoked"), recordEvent("lost")
		c := newTestConsumer(t, cfg, f)
		seen := map[partition.PartitionID]int{}
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			inBody = true
			seen[rec.Partition]++
			if rec.Partition == 0 && rec.Offset == 3 {
				f.assignPartitions(testPartitionID(1))
				synctest.Sleep(10 * time.Second)
				owned := f.heartbeats[len(f.heartbeats)-1].Owned
				require.Contains(t, owned, testPartitionID(0), "the partition is held while the body processes its record")
			}
			inBody = false
			if seen[1] == 10 && seen[0] > 0 {
				break
			}
		}
		require.Equal(t, 4, seen[0], "nothing is delivered from a partition being revoked")
		require.Equal(t, []string{"assigned[a/0 a/1] -1", "revoked[a/0] 4"}, events)
		synctest.Wait()
		require.Equal(t, []partition.ID{testPartitionID(1)}, f.heartbeats[len(f.heartbeats)-1].Owned)
		require.NoError(t, c.Close(t.Context()))
		require.Equal(t, "revoked[a/1] 4", events[2])
		require.EqualValues(t, -1, f.heartbeats[len(f.heartbeats)-1].Epoch)
	})
}

func TestRevocationWaitsOnlyForPartitionBeingProcessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		c := newTestConsumer(t, groupConfig(), f)
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Offset == 3 {
				f.assignPartitions(testPartitionID(0)) // the body is not processing a record of partition 1
				synctest.Wait()
				require.Equal(t, []partition.ID{testPartitionID(0)}, f.heartbeats[len(f.heartbeats)-1].Owned)
				f.assignPartitions(testPartitionID(2))
				synctest.Sleep(20 * time.Second)
				require.Contains(t, f.heartbeats[len(f.heartbeats)-1].Owned, testPartitionID(0))
				time.AfterFunc(time.Second, func() { f.appendRecords(testPartitionID(2), 1) })
			}
			if rec.Partition == 2 {
				break
			}
		}
		require.EqualValues(t, 4, f.committedOffset(testPartitionID(0)))
	})
}

// If the loop body exceeds the rebalance timeout, the member loses all partitions and cannot
// commit.
func TestRebalanceTimeoutLosesAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		lost := make(chan []TopicPartition, 1)
		cfg := groupConfig()
		cfg.OnLost = func(partitions []TopicPartition) { lost <- partitions }
		c := newTestConsumer(t, cfg, f)
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			f.assignPartitions()
			time.Sleep(61 * time.Second)
			require.ErrorIs(t, c.Commit(t.Context(), rec), ErrNotAssigned)
			require.Empty(t, lost)
			break
		}
		require.Equal(t, []TopicPartition{testTopicPartition(0)}, <-lost)
	})
}

func TestRevocationCompletesImmediatelyWhenConsumerIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		readRecords(t, t.Context(), c, 3)
		f.assignPartitions()
		synctest.Wait()
		require.Empty(t, f.heartbeats[len(f.heartbeats)-1].Owned)
		require.Empty(t, c.Assigned())
		f.assignPartitions(testPartitionID(0))
		require.EqualValues(t, 2, readRecords(t, t.Context(), c, 1)[0].Offset, "resumes at the committed offset")
	})
}

func TestFencedMemberLosesPartitionsAndRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		lost := 0
		cfg.OnLost = func(partitions []TopicPartition) { lost += len(partitions) }
		c := newTestConsumer(t, cfg, f)
		var offs []log.Offset
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			offs = append(offs, rec.Offset)
			if len(offs) == 3 {
				f.withLock(func() {
					f.memberFenced = true
					f.targetAssignment.Version++
					f.wakeHeartbeats()
				})
				synctest.Wait()
				var e *CommitError
				require.ErrorAs(t, c.Commit(t.Context(), rec), new(*Error))
				require.False(t, errors.As(c.Commit(t.Context(), rec), &e) && e.Unknown)
			}
			if len(offs) == 5 {
				break
			}
		}
		require.Equal(t, []log.Offset{0, 1, 2, 0, 1}, offs, "nothing was committed for the lost partition")
		require.Equal(t, 1, lost)
	})
}

// Partitions may be lost while OnAssigned is still running.
func TestPartitionLossDuringOnAssignedCallsOnLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		var events []string
		cfg.OnAssigned = func([]TopicPartition) {
			if events = append(events, "assigned"); len(events) == 1 {
				f.withLock(func() {
					f.memberFenced = true
					f.targetAssignment.Version++
					f.wakeHeartbeats()
				})
				synctest.Wait()
			}
		}
		cfg.OnLost = func([]TopicPartition) { events = append(events, "lost") }
		c := newTestConsumer(t, cfg, f)
		require.Equal(t, []log.Offset{0, 1}, offsetsOf(readRecords(t, t.Context(), c, 2)))
		require.Equal(t, []string{"assigned", "lost", "assigned"}, events)
	})
}

func TestDeliveryStopsWhenMemberLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1000)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		n := 0
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		var last time.Time
		startTime := time.Now()
		for _, err := range c.Records(ctx) {
			require.NoError(t, err)
			last = time.Now()
			if n++; n == 10 {
				f.withLock(func() { f.dropHeartbeats = true })
			}
			time.Sleep(time.Second)
		}
		require.LessOrEqual(t, last.Sub(startTime), 45*time.Second)
		require.Greater(t, last.Sub(startTime), 30*time.Second)
	})
}

func TestFatalCoordinatorErrorFailsEveryPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.injectFault = func(string) (partition.Code, error) { return partition.Unsupported, nil }
		c := newTestConsumer(t, groupConfig(), f)
		for range 2 {
			_, err := Poll(t.Context(), c, 1, copyRecord)
			require.ErrorIs(t, err, partition.Unsupported)
		}
		require.NoError(t, c.Close(t.Context()))
	})
}

// deletedPartition belongs to a topic that was deleted before the consumer could resolve its name.
var deletedPartition = partition.ID{Topic: partition.UUID{0xff}}

// The coordinator sends no new assignment until a revocation is confirmed.
func TestUnknownTopicDoesNotBlockRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		readRecords(t, t.Context(), c, 1)
		assign := func(ids ...partition.ID) {
			f.assignPartitions(ids...)
			synctest.Sleep(time.Second)
		}
		assign(testPartitionID(0), testPartitionID(1), deletedPartition)
		assign(deletedPartition)
		require.Equal(t, []partition.ID{deletedPartition}, f.heartbeats[len(f.heartbeats)-1].Owned)

		assign(testPartitionID(1), deletedPartition)
		assign(testPartitionID(1))
		require.Equal(t, []TopicPartition{testTopicPartition(1)}, c.Assigned(), "the postponed assignment adds no duplicate")

		assign(testPartitionID(1), deletedPartition)
		require.NoError(t, c.Close(t.Context()))
	})
}
