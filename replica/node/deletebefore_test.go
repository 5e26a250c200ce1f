package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// Followers delete the records that their leader has deleted, and confirm it, even if the partition
// is otherwise idle. There is no delay with either full or incremental fetches.
func TestDeleteBeforeReachesAllReplicasPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 4)
		n := c.leader(ids[2])
		removed := func(before log.Offset) {
			begun := time.Now()
			resp := n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: ids[2], Before: before})
			require.Equal(t, partition.OK, resp.Code)
			require.Equal(t, before, resp.Start)
			for _, m := range c.brokers {
				require.Equal(t, before, m.node.replica(ids[2]).Log.Start())
			}
			require.Less(t, time.Since(begun), 10*time.Millisecond)
		}
		for range 6 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[2]), newBatch(1, 10)).Code)
		}
		time.Sleep(100 * time.Millisecond)
		removed(2)
		removed(3)
		c.waitAllInSessions(4)
		removed(4)
		removed(6)
		c.waitAllInSessions(4)
	})
}

// newClusterWithThreeRecords returns a cluster, a partition with three replicas and three records,
// and its leader.
func newClusterWithThreeRecords(t *testing.T) (*testCluster, partition.ID, *Node) {
	c, ids := newIdleCluster(t, 3, 1)
	n := c.leader(ids[0])
	for range 3 {
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[0]), newBatch(1, 10)).Code)
	}
	return c, ids[0], n
}

// A request that is waiting for unresponsive followers fails after CallTimeout, or when the leader
// resigns.
func TestDeleteBeforeEndsAtTimeoutOrResignation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		time.Sleep(100 * time.Millisecond)
		c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool { return true })

		begun := time.Now()
		remove := func(before log.Offset) partition.Code {
			return n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: id, Before: before}).Code
		}
		require.Equal(t, partition.NotAvailable, remove(2))
		require.Equal(t, n.cfg.CallTimeout, time.Since(begun))
		require.Empty(t, n.replica(id).deleteWaiters)

		result := make(chan partition.Code, 1)
		go func() { result <- remove(2) }()
		synctest.Wait()
		require.Len(t, n.replica(id).deleteWaiters, 1)
		require.NoError(t, c.stop(n.self))
		require.Equal(t, partition.NotLeader, <-result)
	})
}

// Deleting records takes time on a slow disk. Once a follower knows the leader's log start, its
// next fetch must wait at the leader instead of polling while the deletion runs.
func TestFollowersDoNotPollDuringSlowDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		time.Sleep(time.Second) // the followers learn that the last record is committed
		c.waitAllInSessions(1)
		for _, m := range c.brokers {
			m.disk.Delay(20 * time.Millisecond)
		}
		firstFetch := make(map[partition.BrokerID]time.Time) // time of each follower's first fetch
		wasted := 0
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if _, again := firstFetch[req.From]; !again {
					firstFetch[req.From] = time.Now()
				}
				if p.Start < 3 && time.Since(firstFetch[req.From]) > 10*time.Millisecond {
					wasted++
				}
			}
			return wasted > 1000 // without dropping, a busy loop would stop the bubble's clock
		})
		resp := n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: id, Before: -1})
		require.Equal(t, partition.OK, resp.Code)
		require.Len(t, firstFetch, 2)
		require.Zero(t, wasted)
	})
}

// A follower whose log starts after its leader's still returns to the fetch session when the
// partition is idle.
func TestFollowerWithLaterLogStartReturnsToFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		c.waitAllInSessions(1)
		other := c.node(n.self%3 + 1)
		require.NoError(t, other.replica(id).Trim(2))
		for range 100 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			time.Sleep(10 * time.Millisecond)
		}
		full, _, _ := fetchModeCounts(other, n.self)
		require.Equal(t, 1, full)
		time.Sleep(3 * time.Second)
		full, _, inSession := fetchModeCounts(other, n.self)
		require.Zero(t, full)
		require.Equal(t, 1, inSession)
	})
}
