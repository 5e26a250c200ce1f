package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Shared counts include the activity of all consumers, even closed ones.
func TestSharedStatsAccumulateAcrossConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, counts := newFakeCluster(), new(Counts)
		f.assignPartitions(testPartitionID(0))
		f.appendRecords(testPartitionID(0), 5)
		cfg := groupConfig()
		cfg.Counts = counts
		require.Nil(t, Total(counts), "nothing was read")

		c := newTestConsumer(t, cfg, f)
		readRecords(t, t.Context(), c, 3)
		s := Total(counts)
		require.Equal(t, []TopicStats{{Group: "g", Topic: "a", Records: 3}}, s.Topics)
		require.Equal(t, []GroupStats{{Group: "g", Rebalances: 1}}, s.Groups)
		recs, err := Poll(t.Context(), c, 10, copyRecord)
		require.NoError(t, err)
		require.Len(t, recs, 3, "the unfinished record is delivered again")
		require.NoError(t, c.Close(t.Context()))

		alone := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, Counts: counts}, f)
		readRecords(t, t.Context(), alone, 1)
		s = Total(counts)
		require.Positive(t, s.Topics[1].Bytes)
		require.Equal(t, []TopicStats{
			{Topic: "a", Records: 1}, {Group: "g", Topic: "a", Records: 6, Bytes: s.Topics[1].Bytes},
		}, s.Topics)
	})
}

func TestStatsCountFailedCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.assignPartitions(testPartitionID(0))
		f.appendRecords(testPartitionID(0), 5)
		c := newTestConsumer(t, groupConfig(), f)
		readRecords(t, t.Context(), c, 1)
		failed := func() int64 { return Total(c.cfg.Counts).Groups[0].CommitErrors }
		f.withLock(func() { f.diskDelay = time.Hour })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, c.Commit(ctx, Record{Topic: "a", Partition: partition.PartitionID(0)}), context.DeadlineExceeded)
		require.EqualValues(t, 1, failed())
	})
}
