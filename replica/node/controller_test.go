package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/stretchr/testify/require"
)

// A dead leader is replaced at once, because the controller sees the heartbeat's connection break,
// and its ping finds no broker.
func TestDeadLeaderIsReplacedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitForISRSize(id, 3)
		for round := range 3 {
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			dead := c.leaderNode(id).self
			begun := time.Now()
			c.killBroker(dead)
			if c.quorum.leader == dead {
				c.quorum.setLeader(dead%3 + 1)
			}
			c.waitFor("another leader", func() bool { return c.leaderNode(id) != nil })
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			require.Less(t, time.Since(begun), time.Second)
			require.Equal(t, log.Offset(2*round+2), c.leaderNode(id).replica(id).HighWatermark())
			c.startBroker(dead)
			c.waitForISRSize(id, 3)
		}
	})
}

// createTopicWithBlockedProposal starts creating a topic whose proposal waits for the quorum's
// gate. It returns the number of entries before that, and a channel for the result.
func (c *testCluster) createTopicWithBlockedProposal(n *Node) (entries int, result <-chan partition.Code) {
	c.quorum.mu.Lock()
	c.quorum.proposalGate = make(chan struct{})
	entries = len(c.quorum.entries)
	c.quorum.mu.Unlock()
	created := make(chan partition.Code, 1)
	go func() {
		req := partition.CreateTopicRequest{Config: partition.TopicConfig{Name: "rides", Partitions: 1}}
		created <- n.HandleCreateTopic(c.t.Context(), req, partition.UUID{1}).Code
	}()
	synctest.Wait()
	return entries, created
}

// If a proposal from an earlier term fails late, the current term's proposal is unaffected.
func TestControllerIgnoresDroppedProposalOfEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		n.mu.RLock()
		old := n.controller.Term()
		n.mu.RUnlock()
		c.quorum.setLeader(partition.NoBroker)
		synctest.Wait()
		c.quorum.setLeader(1)
		synctest.Wait()
		n.mu.RLock()
		require.Greater(t, n.controller.Term(), old)
		n.mu.RUnlock()
		before, created := c.createTopicWithBlockedProposal(n)
		n.submitInput(control.Dropped{Term: old})
		time.Sleep(time.Second)
		close(c.quorum.proposalGate)
		require.Equal(t, partition.OK, <-created)
		synctest.Wait()
		require.Len(t, c.quorum.entries, before+1, "it was proposed once")
	})
}

// A proposal that is delayed until its broker leads a later term must be dropped, because the state
// that it was based on may have changed.
func TestProposalFromEarlierTermIsNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		synctest.Wait()
		before, created := c.createTopicWithBlockedProposal(n)
		c.quorum.setLeader(partition.NoBroker)
		synctest.Wait()
		require.Equal(t, partition.NotController, <-created)
		c.quorum.setLeader(1)
		synctest.Wait()
		close(c.quorum.proposalGate)
		synctest.Wait()
		c.quorum.mu.Lock()
		defer c.quorum.mu.Unlock()
		for _, data := range c.quorum.entries[before:] {
			records, err := partition.DecodeRecords(data)
			require.NoError(t, err)
			for _, r := range records {
				_, creates := r.(partition.CreateTopic)
				require.False(t, creates, "%+v", r)
			}
		}
	})
}

// A proxy keeps accepting calls for a moment after the broker behind it has died.
func TestControllerFencesDeadBrokerBehindProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		l := &c.brokers[1].responseLink // the controller's link
		l.mu.Lock()
		l.behindProxyUntil = time.Now().Add(200 * time.Millisecond)
		l.mu.Unlock()
		began := time.Now()
		c.killBroker(3)
		c.waitFor("fenced", func() bool { b, _ := c.node(1).Broker(3); return b.Fenced })
		require.Less(t, time.Since(began), 500*time.Millisecond)
	})
}

// On a busy machine the heartbeat of the controller's own broker may be late. A single broker has
// no address at which it could be pinged.
func TestControllerDoesNotFenceItsOwnBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Addr = "" })
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.leaderNode(id)
		before, ok := n.State(id)
		require.True(t, ok)
		own, ok := n.Broker(n.self)
		require.True(t, ok)
		n.fenceIfUnreachable(own)
		time.Sleep(time.Second)
		after, _ := n.State(id)
		require.Equal(t, before, after)
	})
}
