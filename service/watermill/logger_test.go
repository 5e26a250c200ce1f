package watermill

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestFailedSubscriptionReachesTheClientsLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		s, err := NewSubscriber(broker.Client(), SubscriberConfig{Consumer: samsa.ConsumerConfig{OnAssigned: func([]samsa.TopicPartition) { panic("boom") }}})
		require.NoError(t, err)
		require.NoError(t, s.SubscribeInitialize("orders"))
		msgs, err := s.Subscribe(t.Context(), "orders")
		require.NoError(t, err)
		require.Nil(t, <-msgs)
		require.NoError(t, s.Close())
		require.NoError(t, broker.Close())
		require.Regexp(t, `subscription ended.*panic in OnAssigned: boom`, logged.String())
	})
}
