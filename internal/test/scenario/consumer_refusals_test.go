package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestManualCommitWithoutRecordsFailsAndCommitsNothing(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 1}))
		c.Seed(t, "rides", samsatest.Record{Value: "a"}, samsatest.Record{Value: "b"})
		consumer, err := c.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"rides"}, Manual: true})
		require.NoError(t, err)
		defer consumer.Close()
		committed := func() samsa.Offset {
			positions, err := consumer.Committed(ctx)
			require.NoError(t, err)
			return positions[0].Offset
		}
		for range 2 {
			_, err := consumer.Poll(ctx, 1)
			require.NoError(t, err)
		}
		err = consumer.Commit(ctx)
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, "skip the call if nothing is finished")
		require.NoError(t, consumer.CommitAt(ctx))
		require.EqualValues(t, -1, committed())

		require.NoError(t, consumer.Seek(samsa.TopicPartition{Topic: "rides"}, 2))
		require.NoError(t, consumer.CommitAt(ctx, consumer.Processed()...))
		require.EqualValues(t, 2, committed())
	})
}

func TestSeekTimeFailsUntilAGroupOrPatternHasRead(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 1}))
		c.Seed(t, "rides", samsatest.Record{Value: "a"})
		past := time.Now().Add(-time.Hour)
		for _, cfg := range []samsa.ConsumerConfig{{Group: "g", Topics: []string{"rides"}}, {Topics: []string{"ride*"}, AllPartitions: true}} {
			consumer, err := c.Client().NewConsumer(cfg)
			require.NoError(t, err)
			require.ErrorIs(t, consumer.SeekTime(ctx, past), samsa.ErrNotAssigned)
			for range 2 {
				recs, err := consumer.Poll(ctx, 1)
				require.NoError(t, err)
				require.Equal(t, "a", string(recs[0].Value))
				require.NoError(t, consumer.SeekTime(ctx, past))
			}
			require.NoError(t, consumer.Close())
		}
	})
}
