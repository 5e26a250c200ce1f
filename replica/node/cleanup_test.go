package node

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestCompactionThatOutlastsEachRunDoesNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		ids := []partition.ID{
			c.createTopic(partition.TopicConfig{Name: "prices", Compact: true, SegmentBytes: 4 << 10}),
			c.createTopic(partition.TopicConfig{Name: "stock", Compact: true, SegmentBytes: 4 << 10}),
		}
		slices.SortFunc(ids, partition.ID.Compare)
		for range 5 {
			require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(ids[1]), newBatch(1, 3<<10)).Code)
		}
		require.Zero(t, c.node(1).replica(ids[1]).Log.CompactedBelow())
		for range ids {
			require.NoError(t, c.stopBroker(1))
			c.startBroker(1)
			c.waitFor("its leader", func() bool { return c.leaderNode(ids[0]) != nil })
			c.node(1).replica(ids[0]).compactLock <- struct{}{} // simulates an endless compaction
			time.Sleep(time.Minute)
		}
		require.NotZero(t, c.node(1).replica(ids[1]).Log.CompactedBelow())
	})
}

// A compaction may take hours. Retention of other topics must continue meanwhile.
func TestRetentionIsNotBlockedByCompaction(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		compacted := c.createTopic(partition.TopicConfig{Name: "compacted", Compact: true})
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: time.Hour})
		r := c.node(1).replica(compacted)
		r.compactLock <- struct{}{} // simulates a running compaction
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
		time.Sleep(2 * time.Hour)
		require.Equal(t, log.Offset(3), c.node(1).replica(id).Log.Start())
		<-r.compactLock
	})
}
