package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A topic is deleted and recreated while a consumer without a group reads it. All records of the
// new topic are delivered, regardless of the start mode.
func TestConsumerFollowsRecreatedTopic(t *testing.T) {
	for _, from := range []Start{Earliest, Latest, AtTime} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.appendRecords(testPartitionID(0), 5)
			c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, Start: from}, f)
			go func() {
				time.Sleep(time.Second)
				f.appendRecords(testPartitionID(0), 5)
				time.Sleep(time.Minute)
				f.recreateTopics(3)
			}()
			old := 5
			if from != Latest {
				old = 10
			}
			recs := readRecords(t, t.Context(), c, old)
			recs = append(recs, readRecords(t, t.Context(), c, 4)...) // the first of these is the unprocessed record again
			require.EqualValues(t, 9, recs[old].Offset)
			for i, rec := range recs[old+1:] {
				require.EqualValues(t, i, rec.Offset)
				require.NotEqual(t, recs[0].TopicID, rec.TopicID)
			}
		})
	}
}

// An offset of the old topic means nothing in the new one.
func TestStartAtOffsetFailsWhenTopicIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 5)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, Start: At, From: 4}, f)
		_, err := Poll(t.Context(), c, 1, copyRecord)
		require.NoError(t, err)
		f.recreateTopics(10)
		_, err = Poll(t.Context(), c, 1, copyRecord)
		require.ErrorIs(t, err, partition.UnknownTopic)
	})
}

// A slow worker commits a record of the old topic. That must not commit any record of the new one.
func TestCommitOfRecordFromDeletedTopicIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1)
		f.assignPartitions(testPartitionID(0))
		cfg := groupConfig()
		cfg.Manual = true
		c := newTestConsumer(t, cfg, f)
		next := func() Record {
			recs, err := Poll(t.Context(), c, 1, copyRecord)
			require.NoError(t, err)
			return recs[0]
		}
		old := next()
		id := f.recreateTopics(1)
		f.assignPartitions(id)
		now := next()
		require.ErrorIs(t, c.Commit(t.Context(), old), ErrNotAssigned)
		require.ErrorIs(t, c.Commit(t.Context(), now, old), ErrNotAssigned)
		require.EqualValues(t, -1, f.committedOffset(id))
		now.TopicID = partition.UUID{} // as in a record built by the caller
		require.NoError(t, c.Commit(t.Context(), now))
		require.EqualValues(t, 1, f.committedOffset(id))
	})
}

// While a consumer without a group reads a topic, two partitions are added, and one gets records
// before the consumer learns of it. Latest skips only the records that existed when the consumer
// started.
func TestConsumerWithoutGroupReadsNewlyAddedPartitions(t *testing.T) {
	for from, old := range map[Start]int{Earliest: 10, Latest: 0, AtTime: 10} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.partitions = 2
			f.appendRecords(testPartitionID(0), 5)
			f.appendRecords(testPartitionID(1), 5)
			c := newTestConsumer(t, Config{Topics: []string{"a"}, AllPartitions: true, Start: from}, f)
			go func() {
				time.Sleep(time.Second)
				f.appendRecords(testPartitionID(1), 1)
				f.appendRecords(testPartitionID(3), 2)
				f.withLock(func() {
					f.partitions = 4
					close(f.metadataChanged)
					f.metadataChanged = make(chan struct{})
				})
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got := make(map[TopicPartition]log.Offset)
			for range old + 3 {
				recs, err := Poll(ctx, c, 1, copyRecord)
				require.NoError(t, err)
				got[TopicPartition{recs[0].Topic, recs[0].Partition}] = recs[0].Offset
			}
			want := map[TopicPartition]log.Offset{testTopicPartition(1): 5, testTopicPartition(3): 1}
			if old > 0 {
				want[testTopicPartition(0)] = 4
			}
			require.Equal(t, want, got)
			require.Equal(t, []TopicPartition{testTopicPartition(0), testTopicPartition(1), testTopicPartition(2), testTopicPartition(3)}, c.Assigned())
		})
	}
}
