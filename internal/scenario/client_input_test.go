package scenario

import (
	"context"
	"iter"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestInvalidNamesFailWithoutACluster(t *testing.T) {
	errOnly := func(_ any, err error) error { return err }
	first := func(recs iter.Seq2[samsa.Record, error]) error {
		for _, err := range recs {
			return err
		}
		return nil
	}
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		p := ordersProducer(t, client, samsa.ProducerConfig{})
		require.NoError(t, c.Kill(1))
		began := time.Now()
		for _, name := range []string{"", "a b", strings.Repeat("a", 250), strings.Repeat("a", 100_000)} {
			cfg, part, recs := samsa.TopicConfig{Name: name}, client.Topic(name).Partition(0), []samsa.Record{{Topic: name}}
			for i, err := range []error{
				client.CreateTopic(ctx, cfg), client.EnsureTopic(ctx, cfg), client.AlterTopic(ctx, cfg),
				client.DeleteTopic(ctx, name), client.AddPartitions(ctx, name, 2), client.TransferLeader(ctx, name, 0, 1),
				client.Reassign(ctx, name, 0, []samsa.BrokerID{1}), client.CancelReassign(ctx, name, 0), errOnly(client.ElectUnclean(ctx, name, 0, 1)),
				errOnly(client.Topic(name).Info(ctx)), errOnly(part.Info(ctx)), errOnly(part.OffsetAt(ctx, began)), errOnly(part.DeleteBefore(ctx, 0)),
				part.AwaitReassigned(ctx), first(part.Range(ctx, 0, -1)), first(part.Records(ctx, 0)),
				errOnly(p.Send(ctx, recs[0])), errOnly(p.SendAll(ctx, recs)), errOnly(p.SendTogether(ctx, recs)),
				errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{name}})),
				client.Group("g").Reset(ctx, samsa.StartEarliest, name),
				client.Group("g").Commit(ctx, samsa.Position{TopicPartition: samsa.TopicPartition{Topic: name}}),
				c.WaitISR(ctx, name, 1), errOnly(c.Leader(ctx, name, 0)),
			} {
				require.ErrorIs(t, err, samsa.ErrInvalidTopic, "call %d", i)
				require.Less(t, len(err.Error()), 2000, "call %d", i)
			}
			require.Empty(t, client.Topic(name).Partitions())
		}
		long := strings.Repeat("g", 5000)
		g := client.Group(long)
		for i, err := range []error{
			errOnly(g.Info(ctx)), g.Delete(ctx), g.Evict(ctx, "m"), c.WaitLagZero(ctx, long), c.WaitAssigned(ctx, long, 1),
			errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: long, Topics: []string{orders}})),
			errOnly(client.NewConsumer(samsa.ConsumerConfig{Group: "g", InstanceID: long, Topics: []string{orders}})),
			client.Reassign(ctx, orders, 0, make([]samsa.BrokerID, 5000)),
		} {
			require.ErrorContains(t, err, "5000 b", "call %d", i)
		}
		require.ErrorContains(t, errOnly(samsa.Open(ctx, samsa.Config{Addr: long, Transport: transport.NewNetwork()})), "1024 bytes")
		require.Zero(t, time.Since(began))
	})
}

func TestConstructorsCopyTheCallersSlices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		voters := []samsa.Voter{{ID: 1, Addr: "one"}}
		broker, err := samsa.Open(ctx, samsa.Config{Addr: "one", Transport: transport.NewNetwork(), Voters: voters})
		require.NoError(t, err)
		defer broker.Close()
		voters[0].Addr = "reused"
		_, err = ordersProducer(t, broker.Client(), samsa.ProducerConfig{}).Send(ctx, samsa.Record{Topic: orders})
		require.NoError(t, err)
		clear(broker.Quorum().Voters)
		require.Equal(t, []samsa.Voter{{ID: 1, Addr: "one"}}, broker.Quorum().Voters)

		for _, cfg := range []samsa.ConsumerConfig{
			{Group: "g", Topics: []string{orders}}, {AllPartitions: true, Topics: []string{orders}},
			{Partitions: []samsa.TopicPartition{{Topic: orders}}},
		} {
			consumer, err := broker.Client().NewConsumer(cfg)
			require.NoError(t, err)
			clear(cfg.Topics)
			clear(cfg.Partitions)
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
		}
	})
}

func TestEnsureTopicAcceptsAnyExistingConfiguration(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client, results := c.Client(), make(chan error)
		c.Delay(0, 1, time.Millisecond) // so that all callers find the topic missing
		for i := range 3 {
			go func() { results <- client.EnsureTopic(ctx, samsa.TopicConfig{Name: orders, Partitions: i + 1}) }()
		}
		for range 3 {
			require.NoError(t, <-results)
		}
		require.NoError(t, client.AddPartitions(ctx, orders, 5))
		cfg := samsa.TopicConfig{Name: orders, Partitions: 2}
		require.ErrorIs(t, client.CreateTopic(ctx, cfg), samsa.ErrTopicExists)
		require.NoError(t, client.EnsureTopic(ctx, cfg))
		require.Len(t, client.Topic(orders).Partitions(), 5)
		require.ErrorIs(t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: "new", Partitions: -2}), samsa.ErrInvalidTopic)
	})
}

// After a restart of the whole cluster, the metadata still names a leader that has not started yet.
func TestCreateOfExistingTopicWaitsForRestartedLeaders(t *testing.T) {
	for _, create := range []func(*samsa.Client, context.Context, samsa.TopicConfig) error{(*samsa.Client).CreateTopic, (*samsa.Client).EnsureTopic} {
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			cfg := samsa.TopicConfig{Name: orders, Partitions: 3, Replicas: 1}
			require.NoError(t, create(c.Client(), ctx, cfg))
			require.NoError(t, c.KillAll())
			require.NoError(t, c.Restart(ctx, 1))
			require.NoError(t, c.Restart(ctx, 2))
			client, created := c.Broker(1).Client(), make(chan error, 1)
			go func() { created <- create(client, ctx, cfg) }()
			time.Sleep(10 * time.Second)
			require.Empty(t, created)
			require.NoError(t, c.Restart(ctx, 3))
			require.NoError(t, <-created)
			for _, p := range mustInfo(ctx, t, client, orders).Partitions {
				require.Zero(t, p.HighWatermark)
			}
		})
	}
}

func TestRecordEqualComparesExportedFields(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		want := samsa.Record{Topic: orders, Time: time.Now().UTC().Truncate(time.Second), Value: []byte{}, Headers: []samsa.Header{{Key: "h"}}}
		got, err := ordersProducer(t, c.Client(), samsa.ProducerConfig{}).Send(ctx, want)
		require.NoError(t, err)
		require.True(t, got.Equal(want))
		for i, change := range []func(*samsa.Record){
			func(r *samsa.Record) { r.Topic = "other" },
			func(r *samsa.Record) { r.Partition++ },
			func(r *samsa.Record) { r.Offset++ },
			func(r *samsa.Record) { r.Epoch++ },
			func(r *samsa.Record) { r.Time = r.Time.Add(time.Millisecond) },
			func(r *samsa.Record) { r.Key = []byte{} },
			func(r *samsa.Record) { r.Value = nil },
			func(r *samsa.Record) { r.Value = []byte("v") },
			func(r *samsa.Record) { r.Headers = []samsa.Header{{Key: "H"}} },
			func(r *samsa.Record) { r.Headers = []samsa.Header{{Key: "h", Value: []byte{}}} },
		} {
			other := want
			change(&other)
			require.False(t, got.Equal(other), "change %d", i)
		}
	})
}

func TestConsumerOfAMissingPartitionWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := newLogRecorder(slog.LevelWarn)
		broker, err := samsa.Open(t.Context(), samsa.Config{Logger: slog.New(logged)})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: orders, Partitions: 2}))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: orders, Partition: 1}, {Topic: orders, Partition: 7}}})
		require.NoError(t, err)
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _ = consumer.Poll(short, 1)
		require.NoError(t, client.AddPartitions(t.Context(), orders, 3))
		synctest.Wait()
		require.Len(t, logged.timesForTopic(orders), 1)
	})
}
