package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// A proxy keeps accepting calls for a moment after the broker behind it has died.
func TestProbeFencesDeadBrokerBehindProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		l := &c.brokers[1].downlink // the controller's link
		l.mu.Lock()
		l.proxyUntil = time.Now().Add(200 * time.Millisecond)
		l.mu.Unlock()
		began := time.Now()
		c.kill(3)
		c.waitFor("fenced", func() bool { b, _ := c.node(1).Broker(3); return b.Fenced })
		require.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

// When all brokers stop in turn, the last one has no successor to wait for.
func TestHandOverOfLastBrokerReturnsPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 3, Replicas: 3, MinISR: 2})
		for _, id := range []partition.BrokerID{3, 2, 1} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			began := time.Now()
			require.NoError(t, c.node(id).HandOver(ctx))
			require.Less(t, time.Since(began), time.Second)
			cancel()
			require.NoError(t, c.stop(id))
		}
	})
}

// If the other brokers are killed, there is no quorum left that could fence the last one.
func TestHandOverGivesUpWithoutQuorumLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 3, Replicas: 3, MinISR: 2})
		c.quorum.setLeader(partition.NoBroker)
		c.kill(1)
		c.kill(2)
		began := time.Now()
		require.NoError(t, c.node(3).HandOver(t.Context()))
		require.Less(t, time.Since(began), 3*time.Second)
	})
}
