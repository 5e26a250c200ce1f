package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// A broker whose machine is permanently gone stays in the cluster's metadata until an operator
// removes it.
func TestRemoveBrokerRequiresUnusedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := newVoterCluster(t, 3)
		c.open(1, 2, 3, 4)
		c.waitReady(ctx, 1, 2, 3, 4)
		client := c.brokers[1].Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 4, Replicas: 2}))
		inUse := func(id samsa.BrokerID, reason string) {
			err := client.RemoveBroker(ctx, id)
			require.ErrorIs(t, err, samsa.ErrBrokerInUse)
			require.ErrorContains(t, err, reason)
		}
		inUse(4, "samsa: remove broker 4: broker is in use: it runs; stop it for good first")
		inUse(3, "it has a vote; take that away first, with Client.RemoveVoter")
		require.NoError(t, c.brokers[4].Shutdown(ctx))
		c.brokers[4] = nil
		inUse(4, "it is to keep copies of 2 partitions, such as rides/")

		topic, err := client.Topic("rides").Info(ctx)
		require.NoError(t, err)
		for _, p := range topic.Partitions {
			require.NoError(t, client.Reassign(ctx, "rides", p.ID, []samsa.BrokerID{1, 2}))
			require.NoError(t, client.Topic("rides").Partition(p.ID).AwaitReassigned(ctx))
		}
		require.Len(t, client.Cluster().Brokers, 4)
		require.NoError(t, client.RemoveBroker(ctx, 4))
		require.Len(t, client.Cluster().Brokers, 3)
		require.NoError(t, client.RemoveBroker(ctx, 4), "removing it again succeeds")
		require.ErrorContains(t, client.RemoveBroker(ctx, 0), "broker ids begin at 1")

		c.open(4)
		c.waitReady(ctx, 4)
		require.Len(t, client.Cluster().Brokers, 4, "a removed broker can register again")
		c.closeAll()
	})
}
