package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

func TestQuietBrokersWaitForBrokerThatAnnouncesSlack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		require.NoError(t, c.stopBroker(3))
		busy, err := Open(context.Background(), c.brokerConfig(3))
		require.NoError(t, err)
		var slack atomic.Int64
		busy.processSlack = func() time.Duration { return time.Duration(slack.Load()) }
		c.runNode(3, busy)
		c.waitUnfenced(3)
		id := c.createTopic(partition.TopicConfig{Name: "jobs", Replicas: 3})
		c.waitForISRSize(id, 3)
		leader := c.leaderNode(id)
		require.NotSame(t, busy, leader)

		// survivesSilence reports whether broker 3 keeps its session and its place in the ISR.
		survivesSilence := func(silence time.Duration) bool {
			before, _ := leader.Changed()
			c.net.Pause(transport.Addr(brokerAddr(3)))
			req := acksAllRequest(id)
			req.Acks = partition.AcksLeader
			require.Equal(t, partition.OK, leader.Produce(t.Context(), req, newBatch(1, 10)).Code)
			time.Sleep(silence)
			after, _ := leader.Changed()
			c.net.Resume(transport.Addr(brokerAddr(3)))
			time.Sleep(10 * time.Second)
			c.waitForISRSize(id, 3)
			return after == before
		}

		slack.Store(int64(6 * time.Second))
		time.Sleep(time.Second)
		require.True(t, survivesSilence(7*time.Second))
		c.quorum.setLeader(2)
		require.True(t, survivesSilence(7*time.Second), "a new controller knows the slack before the first heartbeat")
		require.False(t, survivesSilence(10*time.Second), "a busy broker that dies is still fenced")

		slack.Store(0)
		time.Sleep(time.Second)
		require.False(t, survivesSilence(4*time.Second), "the ordinary timeout applies again")
	})
}
