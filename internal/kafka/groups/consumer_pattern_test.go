package groups

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

// patternHeartbeat sends a heartbeat with the pattern "new-.*", and returns the new assignment, or
// nil if there is none.
func (c *testClient) patternHeartbeat() []partition.ID {
	pattern := "new-.*"
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: c.id, MemberEpoch: c.generation, RebalanceTimeoutMillis: 60_000, SubscribedTopicRegex: &pattern}
	resp := c.mgr.ConsumerGroupHeartbeat(c.t.Context(), c, req)
	require.Zero(c.t, resp.ErrorCode)
	c.generation = resp.MemberEpoch
	if resp.Assignment == nil {
		return nil
	}
	return assignedPartitionIDs(resp)
}

// joinPatternClients returns n members at one listener, whose pattern matches no topic yet.
func (b *testBroker) joinPatternClients(n int) (clients []*testClient) {
	mgr, _ := b.newManager()
	for i := range n {
		c := &testClient{t: b.t, mgr: mgr, id: fmt.Sprint("m", i)}
		require.Empty(b.t, c.patternHeartbeat())
		clients = append(clients, c)
	}
	return clients
}

func TestPatternMembersShareNewTopicWithoutRevocation(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		clients := b.joinPatternClients(3)
		require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "new-1", Partitions: 6}))
		var assigned []partition.ID
		for range 6 {
			for _, c := range clients {
				time.Sleep(heartbeatInterval / 3)
				if ids := c.patternHeartbeat(); len(ids) > 0 {
					require.LessOrEqual(t, len(ids), 2, "%s is sent more than its share", c.id)
					assigned = append(assigned, subtractPartitions(ids, assigned)...)
				}
			}
		}
		require.Len(t, assigned, 6)
	})
}

func TestPatternMemberGetsNewTopicsWhileMoreAreCreated(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		clients := b.joinPatternClients(2)
		var assigned []partition.ID
		for i := 0; len(assigned) == 0; i++ {
			require.Less(t, i, 8, "the topics are still withheld")
			assigned = append(clients[0].patternHeartbeat(), clients[1].patternHeartbeat()...)
			require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: fmt.Sprint("new-", i), Partitions: 1}))
			time.Sleep(heartbeatInterval)
		}
		require.Greater(t, len(assigned), 1, "the topics must arrive together")
	})
}
