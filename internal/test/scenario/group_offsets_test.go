package scenario

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// consumeForDuration runs a new consumer for duration d, and returns its records as
// "topic/partition:offset".
func consumeForDuration(t *testing.T, client *samsa.Client, cfg samsa.ConsumerConfig, d time.Duration) (got []string) {
	t.Helper()
	consumer, err := client.NewConsumer(cfg)
	require.NoError(t, err)
	defer func() { require.NoError(t, consumer.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for rec, err := range consumer.Records(ctx) {
		require.NoError(t, err)
		got = append(got, fmt.Sprintf("%s/%d:%d", rec.Topic, rec.Partition, rec.Offset))
	}
	return got
}

// A group with StartLatest skips only records that are older than the group. It reads partitions
// and topics that were created later from their beginning.
func TestStartLatestReadsPartitionsCreatedAfterGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		client := samsatest.Start(t, 3).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "old"}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "added"}))
		sendToEachPartition(t, ctx, client, "old", 1)
		sendToEachPartition(t, ctx, client, "added", 1)
		cfg := samsa.ConsumerConfig{Group: "g", Topics: []string{"old"}, Start: samsa.StartLatest}
		require.Empty(t, consumeForDuration(t, client, cfg, time.Minute))

		require.NoError(t, client.AddPartitions(ctx, "old", 2))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "young"}))
		sendToEachPartition(t, ctx, client, "old", 2)
		sendToEachPartition(t, ctx, client, "young", 1)
		cfg.Topics = []string{"old", "young", "added"}
		require.ElementsMatch(t, []string{"old/0:1", "old/1:0", "young/0:0"}, consumeForDuration(t, client, cfg, time.Minute))
	})
}

// A consumer with StartLatest and manual commits is killed before its first commit. The next
// consumer starts at the same offset as the first.
func TestStartLatestKeepsInitialOffsetAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := samsatest.Start(t, 1)
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		sendToEachPartition(t, ctx, cluster.Client(), "t", 1)
		consumer, err := cluster.Broker(1).Client().NewConsumer(samsa.ConsumerConfig{
			Group: "g", Topics: []string{"t"}, Start: samsa.StartLatest, Manual: true,
		})
		require.NoError(t, err)
		var sending sync.WaitGroup
		sending.Go(func() {
			time.Sleep(time.Minute)
			sendToEachPartition(t, ctx, cluster.Client(), "t", 1)
		})
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(1), recs[0].Offset)
		sending.Wait() // an unacknowledged record would be sent again
		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Restart(ctx, 1))
		cfg := samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Start: samsa.StartLatest}
		require.Equal(t, []string{"t/0:1"}, consumeForDuration(t, cluster.Client(), cfg, time.Minute))
	})
}

// A consumer that is waiting for a topic receives its first record, however soon after the creation
// it is sent.
func TestConsumerWaitingForTopicGetsFirstRecord(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Millisecond, 100 * time.Millisecond, time.Minute} {
		t.Run(wait.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := samsatest.Start(t, 3).Client()
				consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Start: samsa.StartLatest})
				require.NoError(t, err)
				var sending sync.WaitGroup
				sending.Go(func() {
					time.Sleep(wait)
					if client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}) == nil {
						sendToEachPartition(t, t.Context(), client, "t", 1)
					}
				})
				recs, err := consumer.Poll(t.Context(), 1)
				require.NoError(t, err)
				require.Zero(t, recs[0].Offset)
				sending.Wait() // the consumer may get the record before the producer's ack
				require.NoError(t, consumer.Close())
			})
		})
	}
}

// A program is stopped for a year. Its committed offsets are kept because the topic still has the
// records, unless CommitRetention expires them.
func TestInactiveGroupKeepsOffsetsUntilCommitRetention(t *testing.T) {
	for _, retention := range []time.Duration{0, 24 * time.Hour} {
		t.Run(retention.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := log.NewMemFS()
				run := func() []string {
					broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
					require.NoError(t, err)
					defer func() { require.NoError(t, broker.Close()) }()
					require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "t", Retention: -1}))
					sendToEachPartition(t, t.Context(), broker.Client(), "t", 1)
					return consumeForDuration(t, broker.Client(), samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, CommitRetention: retention}, time.Minute)
				}
				require.Equal(t, []string{"t/0:0"}, run())
				time.Sleep(365 * 24 * time.Hour)
				want := []string{"t/0:1"}
				if retention > 0 {
					want = []string{"t/0:0", "t/0:1"}
				}
				require.Equal(t, want, run())
			})
		})
	}
}

// Records that were deleted before the group read them do not count as lag.
func TestGroupLagExcludesDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		sendToEachPartition(t, ctx, client, "t", 1)
		require.Len(t, consumeForDuration(t, client, samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}}, time.Minute), 1)
		for range 5 {
			sendToEachPartition(t, ctx, client, "t", 1)
		}
		for _, at := range []struct{ before, lag samsa.Offset }{{1, 5}, {4, 2}, {6, 0}} {
			_, err := client.Topic("t").Partition(0).DeleteBefore(ctx, at.before)
			require.NoError(t, err)
			info, err := client.Group("g").Info(ctx)
			require.NoError(t, err)
			require.Equal(t, at.lag, info.Partitions[0].Lag, "without the records before %d", at.before)
		}
	})
}

// A slow consumer commits a record of a topic that has since been deleted and recreated. The commit
// is rejected, and the new topic's record remains unread.
func TestCommitForDeletedTopicDoesNotApplyToRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		client := samsatest.Start(t, 3).Client()
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Manual: true})
		require.NoError(t, err)
		var got []samsa.Record
		for range 2 {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
			sendToEachPartition(t, ctx, client, "t", 1)
			recs, err := consumer.Poll(ctx, 1)
			require.NoError(t, err)
			got = append(got, recs...)
			if len(got) == 1 {
				require.NoError(t, client.DeleteTopic(ctx, "t"))
			}
		}
		require.ErrorIs(t, consumer.Commit(ctx, got[0]), samsa.ErrNotAssigned)
		info, err := client.Group("g").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(1), info.Partitions[0].Lag)
		require.NoError(t, consumer.Commit(ctx, got[1]))
		require.NoError(t, consumer.Close())
	})
}

// A group has fallen behind, and its next records have been deleted. It continues with the oldest
// remaining record, even if it uses StartLatest.
func TestStartLatestResumesAtLogStartAfterDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		cfg := samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Start: samsa.StartLatest}
		require.Empty(t, consumeForDuration(t, client, cfg, time.Minute))
		for range 5 {
			sendToEachPartition(t, ctx, client, "t", 1)
		}
		_, err := client.Topic("t").Partition(0).DeleteBefore(ctx, 3)
		require.NoError(t, err)
		require.Equal(t, []string{"t/0:3", "t/0:4"}, consumeForDuration(t, client, cfg, time.Minute))
	})
}
