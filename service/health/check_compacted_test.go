package health_test

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/compacttest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestLagOmitsRemovedOffsetsAfterCompactionIsTurnedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := compacttest.OpenBrokerWithCompactedTopic(t).Client()
		router := unexported.Router(client)
		topic, _ := router.View.Topic(compacttest.Topic)
		require.NoError(t, router.TopicAdmin().ReplaceConfig(t.Context(), topic, func(topic partition.Topic) (partition.Topic, error) {
			topic.Config.Compact = false
			return topic, nil
		}))
		afterLastRecord := samsa.Position{Topic: compacttest.Topic, Offset: 9}
		require.NoError(t, client.Group("mail").Commit(t.Context(), afterLastRecord))
		require.Zero(t, check(t, client).Groups[0].Partitions[0].Lag)
	})
}
