package scenario

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// leadersOf returns the leader of each of a topic's partitions.
func leadersOf(t *testing.T, client *samsa.Client, topic string) (leaders []samsa.BrokerID) {
	t.Helper()
	info, err := client.Topic(topic).Info(t.Context())
	require.NoError(t, err)
	for _, p := range info.Partitions {
		leaders = append(leaders, p.Leader)
	}
	return leaders
}

// restartEachBroker does a rolling restart, and then waits until leaders have been balanced.
func restartEachBroker(t *testing.T, cluster *samsatest.Cluster, topic string) {
	t.Helper()
	for _, id := range cluster.Brokers() {
		require.NoError(t, cluster.Kill(id))
		require.NoError(t, cluster.Restart(t.Context(), id))
		require.NoError(t, cluster.WaitISR(t.Context(), topic, 3))
	}
	time.Sleep(time.Minute)
}

func TestLeadershipSpreadsToBrokerThatMissedTopicCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, cluster.Kill(3))
		time.Sleep(10 * time.Second)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 6}))
		require.NoError(t, cluster.Restart(t.Context(), 3))
		time.Sleep(time.Minute)
		leaders := leadersOf(t, client, "orders")
		require.ElementsMatch(t, []samsa.BrokerID{1, 1, 2, 2, 3, 3}, leaders)

		leaders[0] = leaders[0]%3 + 1
		require.NoError(t, client.TransferLeader(t.Context(), "orders", 0, leaders[0]))
		restartEachBroker(t, cluster, "orders")
		require.Equal(t, leaders, leadersOf(t, client, "orders"), "the transfer must outlast the restarts")
	})
}

func TestDisableSelfHealingLeavesLeadersInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, err := samsatest.New(t.Context(), samsatest.Config{Broker: samsa.Config{DisableSelfHealing: true}})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 6}))
		restartEachBroker(t, cluster, "orders")
		require.NotContains(t, leadersOf(t, cluster.Client(), "orders"), samsa.BrokerID(3))
	})
}
