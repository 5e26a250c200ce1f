package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// newLeaderWithSilentFollowers returns a leader with a record that it cannot commit.
func newLeaderWithSilentFollowers(t *testing.T, minISR int) *Node {
	c := newCluster(t, 3)
	id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: minISR})
	c.waitForISRSize(id, 3)
	n := c.leaderNode(id)
	c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool { return true })
	req := acksAllRequest(id)
	req.Acks = partition.AcksLeader
	require.Equal(t, partition.OK, n.Produce(t.Context(), req, newBatch(1, 10)).Code)
	return n
}

func TestPrepareSuccessorsLimitsWaitForSilentFollowers(t *testing.T) {
	for name, tt := range map[string]struct {
		minISR        int
		timeout, want time.Duration
	}{
		"long timeout":   {minISR: 3, timeout: time.Minute, want: 500 * time.Millisecond},
		"short timeout":  {minISR: 3, timeout: time.Second, want: 100 * time.Millisecond},
		"MinISR remains": {minISR: 2, timeout: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newLeaderWithSilentFollowers(t, tt.minISR)
				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()
				began := time.Now()
				n.prepareSuccessors(ctx)
				require.Equal(t, tt.want, time.Since(began))
			})
		})
	}
}

// With many active partitions, a fetch lists only those that have changed.
func TestPrepareSuccessorsWaitsOnlyForDelayedHighWatermarks(t *testing.T) {
	sample.Heavy(t)
	for _, partitions := range []int{manyPartitions - 1, manyPartitions} {
		synctest.Test(t, func(t *testing.T) {
			c := newActiveClusterWithMinISR(t, partitions, 3)
			for _, id := range c.ids {
				c.produce(id)
			}
			began := time.Now()
			c.node(1).prepareSuccessors(t.Context())
			require.LessOrEqual(t, time.Since(began), remoteHighWatermarkDelay+replica.HighWatermarkDelay)
			for _, id := range c.ids {
				require.True(t, c.followersHaveHighWatermark(id))
			}
		})
	}
}

func TestHandOverAcceptsWritesUntilQuorumHasLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 3})
		c.waitForISRSize(id, 3)
		n := c.leaderNode(id)
		c.quorum.setLeader(partition.NoBroker)
		handedOver := make(chan error)
		go func() { handedOver <- n.HandOver(t.Context()) }()
		time.Sleep(time.Second)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)

		c.quorum.setLeader(n.self%3 + 1)
		require.NoError(t, <-handedOver)
		c.waitFor("another leader", func() bool { l := c.leaderNode(id); return l != nil && l != n })
		require.EqualValues(t, 1, c.leaderNode(id).replica(id).HighWatermark())
	})
}
