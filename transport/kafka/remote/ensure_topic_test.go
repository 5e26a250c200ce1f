package remote

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

func TestApplyOnKafkaRaisesALimitUnlessAnotherClientHasRaisedItFurther(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		const month = 30 * 24 * time.Hour
		client, other := kafka.dial(), kafka.dial()
		retention := func() time.Duration {
			info, err := kafka.dial().Topic("busy").Info(ctx)
			require.NoError(t, err)
			return info.Config.Retention
		}
		require.NoError(t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: "busy", Retention: month}))
		require.Equal(t, month, retention())

		router := unexported.Router(client)
		stale, err := router.Find(ctx, "busy")
		require.NoError(t, err)
		require.NoError(t, other.EnsureTopic(ctx, samsa.TopicConfig{Name: "busy", Retention: 3 * month}))
		changed, err := router.TopicAdmin().Apply(ctx, stale, samsa.TopicConfig{Name: "busy", Retention: 2 * month}, topics.PlanRaises)
		require.NoError(t, err)
		require.False(t, changed)
		require.Equal(t, 3*month, retention())
	})
}
