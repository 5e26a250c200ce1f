package scenario

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A broker that is isolated from the other brokers still responds to clients. A client must not
// trust that broker's stale metadata forever.
func TestClientFailsOverFromIsolatedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t", Partitions: 3}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for p := range samsa.PartitionID(3) {
			leader, err := cluster.Leader(t.Context(), "t", p)
			require.NoError(t, err)
			cluster.Isolate(leader)
			before := time.Now()
			_, err = producer.Send(t.Context(), samsa.Record{Topic: "t", Partition: p})
			require.NoError(t, err)
			t.Logf("leader %d cut off: a record committed after %v", leader, time.Since(before))
			cluster.Heal()
			require.NoError(t, cluster.WaitISR(t.Context(), "t", 3))
		}
	})
}

// An isolated coordinator must not renew its members' leases while a new coordinator assigns their
// partitions to other members.
func TestIsolatedCoordinatorDoesNotExtendMemberSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 3}))
		_, _ = client.Group("warm").Info(ctx) // creates the offsets topic
		cut, err := cluster.Leader(ctx, "__consumer_offsets", group.PartitionOf("g", 8))
		require.NoError(t, err)
		other := cut%3 + 1
		part := samsa.PartitionID(0)
		for leader := cut; leader == cut; part++ {
			leader, err = cluster.Leader(ctx, "t", part)
			require.NoError(t, err)
		}
		part--

		var mu sync.Mutex
		deliveredTo := make(map[samsa.Offset]string)
		var members sync.WaitGroup
		reading, stop := context.WithCancel(ctx)
		join := func(who string, c *samsa.Client) {
			consumer, err := c.NewConsumer(samsa.ConsumerConfig{
				Group: "g", Topics: []string{"t"}, SessionTimeout: 3 * time.Second, Client: who, Manual: true,
			})
			require.NoError(t, err)
			members.Go(func() {
				for rec, err := range consumer.Records(reading) {
					if err != nil {
						return
					}
					mu.Lock()
					if rec.Partition == part {
						deliveredTo[rec.Offset] += who
					}
					mu.Unlock()
				}
			})
		}
		dialed, err := cluster.Dial(ctx) // this client can reach every broker, even the isolated one
		require.NoError(t, err)
		join("A", dialed)
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
		cluster.Isolate(cut)
		time.Sleep(10 * time.Second)
		join("B", cluster.Broker(other).Client())
		time.Sleep(10 * time.Second)
		producer, err := cluster.Broker(other).Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for range 50 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Partition: part})
			require.NoError(t, err)
			time.Sleep(100 * time.Millisecond)
		}
		stop()
		members.Wait()
		require.Len(t, deliveredTo, 50)
		for offset, who := range deliveredTo {
			require.Len(t, who, 1, "offset %d was given to %s", offset, who)
		}
	})
}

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
