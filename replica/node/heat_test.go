package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// When another replica leaves the ISR, the remaining followers of an idle partition do not list it
// in a fetch again.
func TestISRShrinkKeepsOtherFollowersInFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 60)
		leaders := make(map[partition.ID]partition.BrokerID)
		for _, id := range ids {
			leaders[id] = c.leader(id).self
		}
		named := make(map[partition.ID]int)
		c.kill(3)
		c.interceptFetches(func(_, to transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if leaders[p.ID] != 3 {
					named[p.ID]++
				}
			}
			return false
		})
		for _, id := range ids {
			c.waitISR(id, 2)
		}
		time.Sleep(2 * time.Second)
		require.Empty(t, named)
	})
}
