package node

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/partition"
	producer "github.com/samsalog/samsa/partition/produce"
	"github.com/stretchr/testify/require"
)

// A leader counts the batches that it appends, but not rejected or duplicate ones.
func TestStatsCountOnlyAppendedBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1, Durability: partition.Synced})
		c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		n, data := c.leaderNode(id), idempotentBatch(5, 0, 0)
		require.Nil(t, n.Stats().Work, "nothing was written")
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), data).Code)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), data).Code, "a duplicate")
		require.Equal(t, partition.OutOfSequence, n.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 4)).Code)
		work := n.Stats().Work
		require.Equal(t, []TopicWork{{Topic: "rides", Records: 2, Bytes: int64(len(data))}}, work.Topics)
		require.Equal(t, [2]int64{2, 1}, [2]int64{totalSampleCount(work.Produced), totalSampleCount(work.Flushed)})
	})
}

func totalSampleCount(d producer.Durations) (n int64) {
	for _, in := range d.Buckets {
		n += in
	}
	return n
}
