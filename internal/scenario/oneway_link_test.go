package scenario

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// When a link is cut in one direction, the controller still considers both brokers alive. The
// leader commits without the follower after the maximum replica lag, which defaults to the session
// timeout.
func TestOneWayLinkFailureStallsWritesForAtMostOneSession(t *testing.T) {
	for _, tt := range []struct {
		name string
		cut  func(c *samsatest.Cluster, leader, follower samsa.BrokerID)
	}{
		{"follower to leader", func(c *samsatest.Cluster, leader, follower samsa.BrokerID) { c.Cut(follower, leader) }},
		{"leader to follower", func(c *samsatest.Cluster, leader, follower samsa.BrokerID) { c.Cut(leader, follower) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const topic = "orders"
				ctx := t.Context()
				cluster := samsatest.Start(t, 3)
				require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
				require.NoError(t, cluster.WaitISR(ctx, topic, 3))
				producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				_, err = producer.Send(ctx, samsa.Record{Topic: topic})
				require.NoError(t, err)
				leader, err := cluster.Leader(ctx, topic, 0)
				require.NoError(t, err)
				tt.cut(cluster, leader, leader%3+1)
				require.Less(t, maxSendLatency(ctx, t, producer, topic, 10*time.Second), 5*time.Second)
				cluster.Heal()
				require.NoError(t, cluster.WaitISR(ctx, topic, 3))
			})
		})
	}
}
