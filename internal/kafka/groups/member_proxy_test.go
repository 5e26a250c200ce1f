package kafka

import (
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// If a coordinator has removed a member, the listener forgets it at once. Until then it would look at the time without end.
func TestRemovedMemberEnds(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := Listen(Config{Client: cluster.Client(), Listener: port})
	require.NoError(t, err)
	defer l.Close()
	m, code := l.newMember(l.newID(), wish{group: "g", topics: []string{"a"}, session: time.Minute, rebalance: time.Minute})
	require.Zero(t, code)
	require.Zero(t, m.awaitJoined(t.Context()))
	l.bury(t.Context(), "g", m.id, group.Leave)
	select {
	case <-m.ctx.Done():
	case <-time.After(5 * time.Second):
		t.Fatal("the member is still there")
	}
}
