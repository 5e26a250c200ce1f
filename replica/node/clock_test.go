package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// partitionsAwaitingTick returns the partitions that are scheduled for the next clock tick.
func (n *Node) partitionsAwaitingTick() []partition.ID {
	n.replicaEnv.tickQueue.mu.Lock()
	defer n.replicaEnv.tickQueue.mu.Unlock()
	ids := make([]partition.ID, len(n.replicaEnv.tickQueue.replicas))
	for i, r := range n.replicaEnv.tickQueue.replicas {
		ids[i] = r.ID
	}
	return ids
}

// The clock visits only the partitions with a lagging follower, however many others there are.
func TestPeriodicLagCheckVisitsOnlyLaggingPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 30)
		for _, id := range ids {
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		}
		c.waitAllPartitionsInFetchSessions(30)
		time.Sleep(2 * time.Second) // each replica gets one more tick, and is then idle
		for _, m := range c.brokers {
			require.Empty(t, m.node.partitionsAwaitingTick(), "broker %d", m.id)
		}

		n := c.leaderNode(ids[7])
		silent := n.self%3 + 1
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool { return req.From == silent })
		req := acksAllRequest(ids[7])
		req.Acks = partition.AcksLeader
		require.Equal(t, partition.OK, n.Produce(t.Context(), req, newBatch(1, 10)).Code)
		time.Sleep(2 * time.Second)
		require.Equal(t, ids[7:8], n.partitionsAwaitingTick())
		c.waitForISRSize(ids[7], 2)
		c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool { return false })
		c.waitForISRSize(ids[7], 3)
		c.waitAllPartitionsInFetchSessions(30)
		time.Sleep(2 * time.Second)
		for _, m := range c.brokers {
			require.Empty(t, m.node.partitionsAwaitingTick(), "broker %d", m.id)
		}
	})
}

// On every broker, the clock flushes topics that acknowledge before flushing.
func TestUnflushedLogsAreFlushedPeriodically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2, Durability: partition.Replicated})
		for end := log.Offset(1); end <= 3; end++ {
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			time.Sleep(2 * time.Second)
			for _, m := range c.brokers {
				require.Equal(t, end, m.node.replica(id).Log.Flushed(), "broker %d", m.id)
				require.Empty(t, m.node.partitionsAwaitingTick(), "broker %d", m.id)
			}
		}
	})
}
