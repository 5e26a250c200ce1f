package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestPartitionRangeReturnsOnlyRequestedOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Start(t, 3)
		produceToTwoPartitions(t, c.Client(), "orders")
		p := c.Client().Topic("orders").Partition(1)
		for _, r := range []struct{ from, to, end samsa.Offset }{{0, 10, 10}, {0, -1, 10}, {3, 7, 7}, {9, 10, 10}, {5, 5, 5}, {10, -1, 10}} {
			var want []samsa.Offset
			for off := r.from; off < r.end; off++ {
				want = append(want, off)
			}
			got, err := rangeOffsets(ctx, p, r.from, r.to)
			require.NoError(t, err)
			require.Equal(t, want, got, "%+v", r)
		}
		for rec, err := range p.Range(ctx, 4, 5) {
			require.NoError(t, err)
			require.Equal(t, "4", string(rec.Value))
			require.Equal(t, samsa.PartitionID(1), rec.Partition)
			require.WithinDuration(t, time.Now().Add(-6*time.Minute), rec.Time, time.Second)
		}

		for _, bad := range [][2]samsa.Offset{{0, 11}, {11, -1}, {-1, 5}, {6, 5}, {0, -2}} {
			_, err := rangeOffsets(ctx, p, bad[0], bad[1])
			require.ErrorIs(t, err, samsa.ErrOutOfRange, "%v", bad)
		}
		_, err := rangeOffsets(ctx, c.Client().Topic("orders").Partition(2), 0, -1)
		require.ErrorIs(t, err, samsa.ErrUnknownPartition)
		_, err = rangeOffsets(ctx, c.Client().Topic("none").Partition(0), 0, -1)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_, err = rangeOffsets(ended, p, 0, -1)
		require.ErrorIs(t, err, context.Canceled, "ending without an error would look like a complete range")
	})
}

// createLargeTopic creates a topic that takes more than one fetch to read, and returns its
// partition.
func createLargeTopic(t *testing.T, client *samsa.Client) *samsa.Partition {
	t.Helper()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "large"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for range 5 {
		_, err := producer.Send(t.Context(), samsa.Record{Topic: "large", Value: make([]byte, 600<<10)})
		require.NoError(t, err)
	}
	return client.Topic("large").Partition(0)
}

func TestPartitionRangeContinuesAfterLeaderFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Start(t, 3)
		client, err := c.Dial(ctx)
		require.NoError(t, err)
		got := 0
		for _, err := range createLargeTopic(t, client).Range(ctx, 0, -1) {
			require.NoError(t, err)
			if got++; got == 1 {
				leader, err := c.Leader(ctx, "large", 0)
				require.NoError(t, err)
				require.NoError(t, c.Kill(leader))
			}
		}
		require.Equal(t, 5, got)
	})
}

func TestPartitionRangeFailsWhenTopicIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		var last error
		for rec, err := range createLargeTopic(t, client).Range(ctx, 0, -1) {
			if last = err; err == nil && rec.Offset == 0 {
				require.NoError(t, client.DeleteTopic(ctx, "large"))
				createLargeTopic(t, client)
			}
		}
		require.ErrorIs(t, last, samsa.ErrUnknownTopic)
	})
}

// Range must terminate even if compaction has removed the records just before the end of the range.
func TestPartitionRangeTerminatesInCompactedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Compact: true, SegmentBytes: 2 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for i := range 400 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: fmt.Append(nil, i%10), Value: fmt.Append(nil, i)})
			require.NoError(t, err)
		}
		time.Sleep(2 * time.Minute)
		p := client.Topic("t").Partition(0)
		left, err := rangeOffsets(ctx, p, 0, -1)
		require.NoError(t, err)
		require.Less(t, len(left), 200)
		require.Greater(t, left[0], samsa.Offset(100))
		for to := samsa.Offset(0); to <= 400; to += 7 {
			got, err := rangeOffsets(ctx, p, 0, to)
			require.NoError(t, err)
			var want []samsa.Offset
			for _, off := range left {
				if off < to {
					want = append(want, off)
				}
			}
			require.Equal(t, want, got, "up to %d", to)
		}
	})
}
