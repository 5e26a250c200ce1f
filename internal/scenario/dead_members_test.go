package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// sendToEachPartition sends one record to each partition of a topic.
func sendToEachPartition(t *testing.T, ctx context.Context, client *samsa.Client, topic string, partitions int) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 10 * time.Minute})
	require.NoError(t, err)
	for p := range partitions {
		_, err := producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(p)})
		require.NoError(t, err)
	}
	require.NoError(t, producer.Close())
}

// A program with an embedded broker and a consumer is killed and restarted. Its old member cannot
// be alive, so the new member gets the partitions without waiting for the old session to expire.
func TestEmbeddedConsumerResumesImmediatelyAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		for range 3 {
			client := cluster.Broker(1).Client()
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
			sendToEachPartition(t, ctx, client, "t", 1)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			began := time.Now()
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
			require.Less(t, time.Since(began), time.Second)
			require.NoError(t, cluster.Kill(1))
			require.NoError(t, cluster.Restart(ctx, 1))
		}
	})
}

// Two of three brokers each host a group member. While a broker is only isolated, its member may
// still be processing records, so it keeps its partitions. When the broker is killed and restarts
// without a consumer, the other member takes over as soon as the broker has registered.
func TestMemberOnIsolatedBrokerKeepsItsPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
		got := make(map[samsa.BrokerID]chan samsa.Record)
		for _, id := range []samsa.BrokerID{1, 2} {
			got[id] = make(chan samsa.Record, 100)
			consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			go func() {
				for rec, err := range consumer.Records(ctx) {
					if err != nil {
						return // the consumer's broker was killed
					}
					got[id] <- rec
				}
			}()
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
		time.Sleep(5 * time.Second)

		cluster.Isolate(1)
		time.Sleep(10 * time.Second) // the broker is fenced, but its member's lease is still valid
		sendToEachPartition(t, ctx, cluster.Broker(2).Client(), "t", 2)
		time.Sleep(5 * time.Second)
		require.Len(t, got[2], 1, "the isolated member keeps its partition")
		cluster.Heal()
		time.Sleep(5 * time.Second)
		require.Len(t, got[1], 1)

		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Restart(ctx, 1))
		sendToEachPartition(t, ctx, cluster.Broker(2).Client(), "t", 2)
		time.Sleep(time.Second)
		require.Len(t, got[2], 3)
	})
}
