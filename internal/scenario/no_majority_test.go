package scenario

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// startWithConsumer starts three brokers with topic "t" and a consumer that has read one record.
// The consumer's client is a dialed one, or else the embedded client of broker 3.
func startWithConsumer(t *testing.T, dialed bool) (*samsatest.Cluster, *samsa.Client, *samsa.Consumer) {
	t.Helper()
	cluster := samsatest.Start(t, 3)
	client := cluster.Broker(3).Client()
	if dialed {
		var err error
		client, err = cluster.Dial(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
	sendToEachPartition(t, t.Context(), client, "t", 1)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
	require.NoError(t, err)
	_, err = consumer.Poll(t.Context(), 1)
	require.NoError(t, err)
	return cluster, client, consumer
}

// If too few brokers remain to accept the final commit, Close gives up after 1 s.
func TestClientCloseIsQuickWithoutQuorum(t *testing.T) {
	for _, tt := range []struct {
		name   string
		dialed bool
		killed []samsa.BrokerID
	}{
		{"all killed", true, []samsa.BrokerID{1, 2, 3}},
		{"two of three killed", true, []samsa.BrokerID{1, 2}},
		{"two of three killed, client of the third", false, []samsa.BrokerID{1, 2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, client, _ := startWithConsumer(t, tt.dialed)
				for _, id := range tt.killed {
					require.NoError(t, cluster.Kill(id))
				}
				time.Sleep(time.Second)
				began := time.Now()
				require.NoError(t, client.Close())
				require.LessOrEqual(t, time.Since(began), 1100*time.Millisecond)
			})
		})
	}
}

// While the two remaining brokers elect a controller and a coordinator, Close gives the consumer
// its full timeout to leave the group.
func TestConsumerCloseWaitsForElectionToLeaveGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, _, consumer := startWithConsumer(t, true)
		cluster.Pause(1)
		defer cluster.Resume(1)
		time.Sleep(time.Second)
		began := time.Now()
		require.NoError(t, consumer.Close())
		require.Greater(t, time.Since(began), 2*time.Second, "the election has taken no time; the test proves nothing")
	})
}
