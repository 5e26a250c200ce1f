package groups

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
)

func TestWaitingJoinSucceedsWhenSamsaConsumerArrives(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		c := b.newClient("range")
		require.NoError(t, b.client.Group("g").Reset(t.Context(), samsa.Start{}, "a")) // loads the coordinator
		subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"a"}}
		joined := make(chan *kmsg.JoinGroupResponse, 1)
		go func() {
			joined <- c.mgr.JoinGroup(t.Context(), c, &kmsg.JoinGroupRequest{
				Group: "g", SessionTimeoutMillis: 20_000, ProtocolType: consumerProtocolType,
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
			})
		}()
		for len(b.info().Members) == 0 {
			time.Sleep(time.Millisecond)
		}
		require.Empty(t, joined, "the group waits for further clients")

		consumer, err := b.client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"b"}})
		require.NoError(t, err)
		defer consumer.Close()
		go func() { _, _ = consumer.Poll(t.Context(), 1) }() // joins, and waits until Close
		resp := <-joined
		require.Zero(t, resp.ErrorCode)
		require.NotEqual(t, resp.MemberID, resp.LeaderID, "the coordinator assigns")
		require.Len(t, b.info().Members, 2)
	})
}
