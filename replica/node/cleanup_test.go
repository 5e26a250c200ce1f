package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A compaction may take hours. Retention of other topics must continue meanwhile.
func TestRetentionIsNotBlockedByCompaction(t *testing.T) {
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
