package groups

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

// A heartbeatBlocker is a transport whose nodes fail to send group heartbeats while blocked is set.
type heartbeatBlocker struct {
	transport.Transport
	blocked atomic.Bool
}

func (b *heartbeatBlocker) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	node, err := b.Transport.Join(addr, h)
	return heartbeatBlockerNode{node, &b.blocked}, err
}

type heartbeatBlockerNode struct {
	transport.Node
	blocked *atomic.Bool
}

func (n heartbeatBlockerNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.GroupHeartbeat.Kind && n.blocked.Load() {
		return transport.Frame{}, transport.ErrRefused
	}
	return n.Node.Call(ctx, to, req)
}

// A client keeps its member ID when it unsubscribes and subscribes again. If its earlier proxy went
// on trying to leave, the coordinator would reassign the partitions that the client has just received.
func TestUnconfirmedLeaveDoesNotRemoveRejoinedMember(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		network := &heartbeatBlocker{Transport: b.Transport}
		c := (&testBroker{Transport: network, t: t}).newClient("")
		other := b.newClient("")
		other.id = "other"
		join := kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: []string{"a"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		require.Equal(t, []string{"a"}, c.consumerHeartbeat(join))

		network.blocked.Store(true)
		left := c.mgr.ConsumerGroupHeartbeat(t.Context(), c, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: c.id, MemberEpoch: -1})
		require.Zero(t, left.ErrorCode)
		network.blocked.Store(false)
		c.generation = 0
		require.Equal(t, []string{"a"}, c.consumerHeartbeat(join))

		require.Empty(t, other.consumerHeartbeat(join), "the partition has two owners")
		time.Sleep(3 * time.Second)
		require.Empty(t, other.consumerHeartbeat(join), "the partition has two owners")
		require.Len(t, b.info().Members, 2)
	})
}
