package node

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/transport"
)

func TestFollowersDoNotPollWhileSegmentsAreRemoved(t *testing.T) {
	deleteBefore := func(before log.Offset) func(*Node, partition.ID) {
		return func(n *Node, id partition.ID) {
			n.HandleDeleteBefore(n.ctx, partition.DeleteBeforeRequest{ID: id, Before: before})
		}
	}
	for name, test := range map[string]struct {
		trim  func(*Node, partition.ID)
		first log.Offset
	}{
		"inside a batch":  {deleteBefore(5), 5},
		"between batches": {deleteBefore(4), 4},
		"retention": {func(n *Node, id partition.ID) {
			n.replica(id).Retain(time.Now(), partition.TopicConfig{RetentionBytes: 1}, local.Bounds{})
		}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ids := newIdleCluster(t, 3, 1)
				id := ids[0]
				n := c.leaderNode(id)
				produce := func() {
					require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(2, 10)).Code)
				}
				for _, m := range c.brokers {
					m.node.replica(id).Log.SetSegmentBytes(1)
				}
				for range 3 {
					produce()
				}
				var releases []func()
				for _, m := range c.brokers {
					releases = append(releases, m.disk.Hold(logtest.Remove, "*.log"))
				}
				const maxFetches = 50
				var fetches atomic.Int64
				c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool {
					return fetches.Add(1) > maxFetches // without dropping, a busy loop would stop the bubble's clock
				})

				go test.trim(n, id)
				time.Sleep(time.Second)
				for _, m := range c.brokers {
					assert.Equal(t, test.first, m.node.replica(id).Log.FirstUndeletedOffset()) // require would leave the disks held
				}
				for _, release := range releases {
					release()
				}
				require.Less(t, fetches.Load(), int64(maxFetches))
				produce()
			})
		})
	}
}
