package watermill

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// openClient starts an in-memory broker and returns its client.
func openClient(t *testing.T) *samsa.Client {
	t.Helper()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	return broker.Client()
}

// pubSubConstructor returns a function that creates a publisher and a subscriber for Watermill's
// test suite. The payload is used as the key, because the suite expects messages with the same
// payload in order. Grace is short, because the suite closes 50 subscribers in sequence and leaves
// one message of each unacknowledged.
func pubSubConstructor(client *samsa.Client) tests.ConsumerGroupPubSubConstructor {
	return func(t *testing.T, group string) (message.Publisher, message.Subscriber) {
		key := func(_ string, msg *message.Message) []byte { return msg.Payload }
		pub, err := NewPublisher(client, PublisherConfig{Key: key})
		require.NoError(t, err)
		sub, err := NewSubscriber(client, SubscriberConfig{
			Group: group, Topic: samsa.TopicConfig{Partitions: 4}, ResendDelay: time.Millisecond, Grace: 10 * time.Millisecond,
		})
		require.NoError(t, err)
		return pub, sub
	}
}

// suiteFeatures lists the suite's features that apply both with and without a group. These are
// disabled:
//   - ExactlyOnceDelivery: a message may be redelivered after a failure.
//   - RequireSingleInstance: Samsa does not need this restriction.
//   - ContextPreserved: a publisher's context cannot be stored in a log.
//   - RestartServiceCommand: the suite's test reads a list that is still being appended to, which
//     the race detector reports. TestMessagesSurviveBrokerRestarts replaces it.
var suiteFeatures = tests.Features{GuaranteedOrder: true, Persistent: true}

// NewSubscriberReceivesOldMessages is disabled, because the subscribers of a group share the
// messages.
func TestPubSubPassesWatermillSuiteWithConsumerGroup(t *testing.T) {
	features := suiteFeatures
	features.ConsumerGroups = true
	constructor := pubSubConstructor(samsatest.Start(t, 3).Client())
	tests.TestPubSub(t, features, func(t *testing.T) (message.Publisher, message.Subscriber) {
		return constructor(t, "test")
	}, constructor)
}

// ConsumerGroups is disabled, because these subscribers have no group. The ordering test uses a
// single subscriber, since several would each receive all messages.
func TestPubSubPassesWatermillSuiteWithoutConsumerGroup(t *testing.T) {
	features := suiteFeatures
	features.NewSubscriberReceivesOldMessages = true
	features.GuaranteedOrderWithSingleSubscriber = true
	constructor := pubSubConstructor(openClient(t))
	tests.TestPubSub(t, features, func(t *testing.T) (message.Publisher, message.Subscriber) {
		return constructor(t, "")
	}, constructor)
}
