package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A topic that is recreated under the same name shares no data with its predecessor, even on a
// broker that was down during both the deletion and the creation (KIP-516, KAFKA-9539).
func TestRecreatedTopicStartsEmptyOnAllReplicas(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		cfg := samsa.TopicConfig{Name: ordersTopic, Partitions: 2}
		require.NoError(t, client.CreateTopic(ctx, cfg))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		send := func(value string) samsa.Record {
			rec, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte(value)})
			require.NoError(t, err)
			return rec
		}
		for i := range 10 {
			send(fmt.Sprint("old ", i))
		}
		offline := mustInfo(ctx, t, client, ordersTopic).Partitions[0].Replicas[1]
		require.NoError(t, c.Kill(offline))
		require.NoError(t, client.DeleteTopic(ctx, ordersTopic))
		require.ErrorIs(t, client.DeleteTopic(ctx, ordersTopic), samsa.ErrUnknownTopic)
		require.NotContains(t, unexported.KnownTopics(client), ordersTopic)
		require.NoError(t, client.CreateTopic(ctx, cfg))

		_, err = producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("for the old one")})
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
		first := send("new")
		require.Zero(t, first.Offset, "the existing producer writes to the new topic from offset 0")
		require.NoError(t, c.Restart(ctx, offline))
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
		for _, id := range c.Brokers() {
			waitUntil(ctx, t, "the old replicas are removed", func() bool { return len(topicDirs(t, c, id, ordersTopic)) == 2 })
		}
		// Every replica holds only the new topic's single record.
		for _, id := range c.Brokers() {
			require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, id))
			info, err := client.Topic(ordersTopic).Partition(0).Info(ctx)
			require.NoError(t, err)
			require.Equal(t, samsa.Offset(1), info.End)
			for rec, err := range client.Topic(ordersTopic).Partition(0).Records(ctx, 0) {
				require.NoError(t, err)
				require.Equal(t, "new", string(rec.Value))
				break
			}
		}
	})
}

// A group reads a recreated topic from its beginning, because the group's commits belong to the
// deleted topic.
func TestGroupReadsRecreatedTopicFromStart(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		cfg := samsa.TopicConfig{Name: ordersTopic}
		require.NoError(t, client.CreateTopic(ctx, cfg))
		send := func(value string) {
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			defer producer.Close()
			_, err = producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte(value)})
			require.NoError(t, err)
		}
		send("old 0")
		send("old 1")
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		defer consumer.Close()
		got := make(chan samsa.Record)
		reading, stop := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for rec, err := range consumer.Records(reading) {
				if err != nil {
					t.Errorf("consumer: %v", err)
					return
				}
				got <- rec
			}
		}()
		next := func() samsa.Record {
			select {
			case rec := <-got:
				return rec
			case <-time.After(time.Minute):
				t.Fatal("no record within a minute")
				panic("unreachable")
			}
		}
		require.Equal(t, "old 0", string(next().Value))
		require.Equal(t, "old 1", string(next().Value))
		require.NoError(t, client.DeleteTopic(ctx, ordersTopic))
		require.NoError(t, client.CreateTopic(ctx, cfg))
		send("new")
		rec := next()
		require.Equal(t, "new", string(rec.Value))
		require.Zero(t, rec.Offset)
		stop()
		<-done
	})
}

// An in-memory broker loses all state when it is reopened, and forms a new cluster at the same
// address. A client of the old cluster accepts the new one, even though the client's metadata is
// more recent.
func TestClientAcceptsNewClusterAtSameAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		net := transport.NewNetwork()
		open := func() *samsa.Broker {
			b, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "here", Transport: net})
			require.NoError(t, err)
			require.NoError(t, b.Ready(ctx))
			return b
		}
		old := open()
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"here"}, Transport: net})
		require.NoError(t, err)
		defer client.Close()
		for _, name := range []string{"a", "b", ordersTopic} {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name}))
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("old")})
		require.NoError(t, err)
		before := client.Cluster().ID
		require.NoError(t, old.Close())

		again := open()
		defer again.Close()
		waitUntil(ctx, t, "the new cluster", func() bool { return client.Cluster().ID != before })
		require.Empty(t, unexported.KnownTopics(client))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 2}))
		_, err = producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("for the old topic")})
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		rec, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("new")})
		require.NoError(t, err)
		require.Zero(t, rec.Offset)
		require.ErrorIs(t, client.DeleteTopic(ctx, "a"), samsa.ErrUnknownTopic)
	})
}

// A topic is deleted and recreated while two readers without a group consume it. The Consumer
// continues with the new topic. Partition.Records was given an explicit offset, so it returns an
// error.
func TestRecreatedTopicResetsGrouplessConsumerAndFailsPartitionReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		send := func(value string) {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "prices"}))
			producer, err := client.NewProducer(samsa.ProducerConfig{})
			require.NoError(t, err)
			_, err = producer.Send(ctx, samsa.Record{Topic: "prices", Value: []byte(value)})
			require.NoError(t, err)
		}
		send("old")
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "prices"}}})
		require.NoError(t, err)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "old", string(recs[0].Value))
		fault := make(chan error, 1)
		go func() {
			for _, err := range client.Topic("prices").Partition(0).Records(ctx, 0) {
				if err != nil {
					fault <- err
				}
			}
		}()
		synctest.Wait()
		require.NoError(t, client.DeleteTopic(ctx, "prices"))
		time.Sleep(time.Minute)
		send("new")
		began := time.Now()
		recs, err = consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "new", string(recs[0].Value))
		require.ErrorIs(t, <-fault, samsa.ErrUnknownTopic)
		require.Less(t, time.Since(began), time.Second)
	})
}
