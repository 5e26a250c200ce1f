package groups

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/kafka/errcode"
)

// A member that joined a closing listener would keep its partitions until its session ended.
func TestDrainingManagerRejectsNewMembers(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("")
		c.consumerHeartbeat(kmsg.ConsumerGroupHeartbeatRequest{SubscribedTopicNames: []string{"a"}})
		c.mgr.Drain(func() bool { return true })
		resp := c.mgr.ConsumerGroupHeartbeat(t.Context(), c, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "new", SubscribedTopicNames: []string{"a"}})
		require.Equal(t, errcode.CoordinatorNotAvailable, resp.ErrorCode)
		require.Empty(t, b.info().Members)
	})
}
