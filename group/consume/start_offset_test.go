package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestConsumerWaitsForTopicCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 0
		f.appendRecords(testPartitionID(0), 1)
		f.assignPartitions(testPartitionID(0))
		for _, cfg := range []Config{{Partitions: []TopicPartition{testTopicPartition(0)}}, groupConfig()} {
			f.withLock(func() { f.partitions = 0 })
			c := newTestConsumer(t, cfg, f)
			go func() {
				time.Sleep(time.Second)
				f.withLock(func() {
					f.partitions = 1
					close(f.metadataChanged)
					f.metadataChanged = make(chan struct{})
				})
			}()
			startTime := time.Now()
			readRecords(t, t.Context(), c, 1)
			require.Equal(t, time.Second, time.Since(startTime))
		}
	})
}

func TestConsumerStartsAtCommittedOffsetOrAppliesResetPolicy(t *testing.T) {
	tests := []struct {
		name      string
		start     Start
		committed log.Offset // -1 if there is no commit
		want      log.Offset
	}{
		{"earliest", Earliest, -1, 5},
		{"latest", Latest, -1, 10},
		{"committed", Latest, 7, 7},
		{"committed before the start of the log, earliest", Earliest, 2, 5},
		{"committed before the start of the log, latest", Latest, 2, 5},
		{"committed past the end of the log", Earliest, 20, 5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.log(testPartitionID(0)).start = 5
				f.appendRecords(testPartitionID(0), 5)
				if tt.committed >= 0 {
					f.commits[testPartitionID(0)] = tt.committed
				}
				f.assignPartitions(testPartitionID(0))
				cfg := groupConfig()
				cfg.Start = tt.start
				c := newTestConsumer(t, cfg, f)
				go func() {
					time.Sleep(time.Second)
					f.appendRecords(testPartitionID(0), 1)
				}()
				require.Equal(t, tt.want, readRecords(t, t.Context(), c, 1)[0].Offset)
				time.Sleep(time.Second)
			})
		})
	}
}

func TestSeekPauseAndResumeControlDeliveredRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 100)
		f.appendRecords(testPartitionID(1), 100)
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		c := newTestConsumer(t, groupConfig(), f)
		require.ErrorIs(t, c.Seek(testTopicPartition(0), 5), ErrNotAssigned)
		n := 0
		var want log.Offset
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			if rec.Partition == 1 {
				require.NoError(t, c.Pause(testTopicPartition(1)))
				continue
			}
			switch n++; {
			case n == 1:
				require.NoError(t, c.Seek(testTopicPartition(0), 50))
				want = 50
				continue
			case n == 3:
				require.NoError(t, c.Seek(testTopicPartition(0), 10))
				want = 10
				continue
			}
			require.Equal(t, want, rec.Offset)
			want++
			if n == 20 {
				require.NoError(t, c.Commit(t.Context()))
				require.Equal(t, rec.Offset, f.committedOffset(testPartitionID(0)), "Seek may move the committed offset back")
				break
			}
		}
		require.NoError(t, c.Pause(testTopicPartition(0)))
		require.NoError(t, c.Resume(testTopicPartition(1)))
		require.EqualValues(t, 1, readRecords(t, t.Context(), c, 1)[0].Partition)
		require.Equal(t, []TopicPartition{testTopicPartition(0), testTopicPartition(1)}, c.Assigned())
	})
}

func TestSeekInvalidatesInFlightFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 100)
		f.appendRecords(testPartitionID(0), 100)
		f.commits[testPartitionID(0)] = 100
		f.assignPartitions(testPartitionID(0))
		f.readDelay = time.Second
		c := newTestConsumer(t, groupConfig(), f)
		time.AfterFunc(time.Second/2, func() { require.NoError(t, c.Seek(testTopicPartition(0), 10)) })
		require.EqualValues(t, 10, readRecords(t, t.Context(), c, 1)[0].Offset)
	})
}

// A deposed leader that has not noticed yet may report a log that ends before the consumer's
// offset. The consumer must not mistake that for a truncation.
func TestStaleLeaderResponseCausesNoOffsetReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 3)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, f)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []log.Offset
		for rec, err := range c.Records(ctx) {
			require.NoError(t, err)
			if got = append(got, rec.Offset); len(got) == 3 {
				whole := f.logs[testPartitionID(0)]
				f.withLock(func() { f.staleLeader, f.logs[testPartitionID(0)] = true, &fakeLog{} })
				time.AfterFunc(10*time.Second, func() {
					f.withLock(func() { f.staleLeader, f.logs[testPartitionID(0)] = false, whole })
					f.appendRecords(testPartitionID(0), 1)
				})
			}
			if len(got) == 4 {
				break
			}
		}
		require.Equal(t, []log.Offset{0, 1, 2, 3}, got)
	})
}

func TestLatestConsumerStartsOnlyAtAConfirmedCommit(t *testing.T) {
	noCommit := offsets.FetchResponse{Partitions: make([]offsets.FetchAnswer, 1)}
	stored := offsets.CommitResponse{Partitions: []partition.Code{partition.OK}}
	fenced := offsets.CommitResponse{Code: partition.FencedMember}
	loading := offsets.FetchResponse{Code: partition.CoordinatorLoading, Partitions: noCommit.Partitions}
	for _, tt := range []struct {
		name        string
		coordinator cannedCoordinator
		want        offsetEpoch
	}{
		{"a commit at offset 0", cannedCoordinator{fetch: fetchedCommit(0, 3), commit: stored}, offsetEpoch{0, 3}},
		{"a commit with a reserved epoch", cannedCoordinator{fetch: fetchedCommit(7, log.NoEpoch-1), commit: stored}, offsetEpoch{7, log.NoEpoch}},
		{"the end is committed", cannedCoordinator{fetch: noCommit, commit: stored}, offsetEpoch{10, log.NoEpoch}},
		{"the end cannot be committed", cannedCoordinator{fetch: noCommit, commit: fenced}, unknownOffset},
		{"the coordinator is loading", cannedCoordinator{fetch: loading, commit: stored}, unknownOffset},
		{"the response lacks the partition", cannedCoordinator{commit: stored}, unknownOffset},
		{"the group is denied", cannedCoordinator{err: partition.Denied}, unknownOffset},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt.coordinator.fakeCluster = newFakeCluster()
				tt.coordinator.appendRecords(testPartitionID(0), 10)
				cfg := groupConfig()
				cfg.Start = Latest
				c := newUnstartedConsumer(t, cfg, tt.coordinator, 1)
				p := c.partitions[0]

				starts, fetched := c.fetchGroupStarts(c.partitions)
				resolved := fetched && c.tryResolveStartOffsets(starts)
				require.Equal(t, tt.want != unknownOffset, resolved)
				require.Equal(t, resolved, p.hasPosition)
				require.Equal(t, tt.coordinator.err, c.pendingErr)
				if resolved {
					require.Equal(t, tt.want, offsetEpoch{p.nextOffset, p.validEpoch})
				}
			})
		})
	}
}

func TestUnreadablePartitionIsReportedByName(t *testing.T) {
	c := newUnstartedConsumer(t, groupConfig(), newFakeCluster(), 3)
	c.reportUnreadablePartition(testPartitionID(1), partition.NotLeader)
	require.NoError(t, c.pendingErr)
	c.reportUnreadablePartition(testPartitionID(1), partition.ReplicaDamaged)
	require.Equal(t, &Error{testTopicPartition(1), partition.ReplicaDamaged}, c.pendingErr)
}
