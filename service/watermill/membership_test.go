package watermill

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func newSubscriber(t *testing.T, client *samsa.Client, cfg SubscriberConfig) *Subscriber {
	t.Helper()
	s, err := NewSubscriber(client, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func subscribe(t *testing.T, s *Subscriber, topic string) <-chan *message.Message {
	t.Helper()
	require.NoError(t, s.SubscribeInitialize(topic))
	msgs, err := s.Subscribe(t.Context(), topic)
	require.NoError(t, err)
	return msgs
}

// nextMessage returns the next message, which must arrive well within the session timeout.
func nextMessage(t *testing.T, msgs <-chan *message.Message) *message.Message {
	t.Helper()
	var msg *message.Message
	select {
	case msg = <-msgs:
	case <-time.After(10 * time.Second):
	}
	require.NotNil(t, msg, "no message")
	return msg
}

func TestInstanceIDsAreStableInAnySubscriptionOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := openClient(t)
		p := newPublisher(t, client, PublisherConfig{})
		for _, topics := range []string{"a b c", "c b a", "b a c"} {
			s := newSubscriber(t, client, SubscriberConfig{Group: "mail", Consumer: samsa.ConsumerConfig{InstanceID: strings.Repeat("x", maxNameBytes)}})
			for topic := range strings.FieldsSeq(topics) {
				msgs := subscribe(t, s, topic)
				require.NoError(t, p.Publish(topic, orderMessages(0, 1)...))
				nextMessage(t, msgs).Ack()
			}
			info, err := client.Group("mail").Info(t.Context())
			require.NoError(t, err)
			require.Len(t, info.Members, 3)
			require.NoError(t, s.Close())
		}
	})
}

func TestLatestStartOffsetIsFixedWhenSubscribeReturns(t *testing.T) {
	for _, group := range []string{"", "mail"} {
		synctest.Test(t, func(t *testing.T) {
			client := openClient(t)
			p := newPublisher(t, client, PublisherConfig{})
			s := newSubscriber(t, client, SubscriberConfig{Group: group, Topic: samsa.TopicConfig{Partitions: 3}, Consumer: samsa.ConsumerConfig{Start: samsa.StartLatest}})
			for _, topic := range []string{"a", "b"} {
				require.NoError(t, s.SubscribeInitialize(topic))
				require.NoError(t, p.Publish(topic, orderMessages(0, 1)...))
			}
			for _, topic := range []string{"a", "b", "created-later"} {
				msgs, err := s.Subscribe(t.Context(), topic)
				require.NoError(t, err)
				require.NoError(t, s.SubscribeInitialize(topic))
				require.NoError(t, p.Publish(topic, orderMessages(1, 2)...))
				require.Equal(t, "1", nextMessage(t, msgs).UUID) // the message is left unacknowledged
			}
		})
	}
}

func TestNackedMessageIsNotResentAfterPartitionIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := openClient(t)
		p, s := newPublisher(t, client, PublisherConfig{}), newSubscriber(t, client, SubscriberConfig{Group: "mail"})
		first := subscribe(t, s, "orders")
		require.NoError(t, p.Publish("orders", orderMessages(0, 1)...))
		held := nextMessage(t, first)
		info, err := client.Group("mail").Info(t.Context())
		require.NoError(t, err)
		require.NoError(t, client.Group("mail").Evict(t.Context(), info.Members[0].ID))

		ctx, cancel := context.WithCancel(t.Context())
		second, err := s.Subscribe(ctx, "orders")
		require.NoError(t, err)
		nextMessage(t, second).Ack()
		time.Sleep(time.Minute)
		held.Nack()
		cancel()
		time.Sleep(time.Minute)
		require.NoError(t, p.Publish("orders", orderMessages(1, 2)...))
		require.Equal(t, "1", nextMessage(t, first).UUID, "the first subscription has rejoined")
	})
}

func TestPublishWaitsOnceForMissingTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, begun := newPublisher(t, openClient(t), PublisherConfig{}), time.Now()
		require.ErrorIs(t, p.Publish("missing", orderMessages(0, 10)...), samsa.ErrUnknownTopic)
		require.Less(t, time.Since(begun), time.Minute)
	})
}
