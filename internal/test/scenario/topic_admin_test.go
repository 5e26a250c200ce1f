package scenario

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestCreateTopicIsIdempotentAndValidatesConfig(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	base := samsa.TopicConfig{Name: "t", Partitions: 2}
	require.NoError(t, client.CreateTopic(ctx, base))
	require.NoError(t, client.CreateTopic(ctx, base), "repeating the call succeeds")
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}), "zero fields match anything")
	require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 3}), samsa.ErrTopicExists)
	require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "T"}), samsa.ErrInvalidTopic, "the name differs from an existing one only in case")
	for _, bad := range []samsa.TopicConfig{
		{}, {Name: "a b"}, {Name: ".."}, {Name: "__consumer_offsets"}, {Name: "x", Partitions: -1}, {Name: "x", Replicas: 1, MinISR: 2},
		{Name: "x", Durability: samsa.Replicated},
	} {
		require.ErrorIs(t, client.CreateTopic(ctx, bad), samsa.ErrInvalidTopic, "%+v", bad)
	}
	require.Equal(t, []string{"t"}, unexported.KnownTopics(client))

	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	err := client.CreateTopic(short, samsa.TopicConfig{Name: "wide", Replicas: 3})
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorContains(t, err, "3 replicas", "the error names the unmet requirement")
}

// A new version of a program creates its existing topic with a different configuration. The error
// lists every difference and names the calls that resolve them.
func TestCreateTopicListsConfigDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 6}))

		wanted := samsa.TopicConfig{Name: "orders", Partitions: 12, Retention: time.Hour, SegmentBytes: 1 << 20}
		err := client.CreateTopic(ctx, wanted)
		require.ErrorIs(t, err, samsa.ErrTopicExists)
		for _, part := range []string{
			`"orders"`, "Partitions is 6, not 12", "Client.AddPartitions", "Retention is 168h0m0s, not 1h0m0s",
			"Client.AlterTopic", "SegmentBytes is 67108864, not 1048576 (it cannot be changed)",
		} {
			require.ErrorContains(t, err, part)
		}

		require.NoError(t, client.AddPartitions(ctx, "orders", 12))
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "orders", Retention: time.Hour}))
		wanted.SegmentBytes = 0
		require.NoError(t, client.CreateTopic(ctx, wanted))
	})
}

func TestEnsureTopicAcceptsAnyExistingConfiguration(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client, results := c.Client(), make(chan error)
		c.Delay(0, 1, time.Millisecond) // so that all callers find the topic missing
		for i := range 3 {
			go func() { results <- client.EnsureTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: i + 1}) }()
		}
		for range 3 {
			require.NoError(t, <-results)
		}
		require.NoError(t, client.AddPartitions(ctx, ordersTopic, 5))
		cfg := samsa.TopicConfig{Name: ordersTopic, Partitions: 2}
		require.ErrorIs(t, client.CreateTopic(ctx, cfg), samsa.ErrTopicExists)
		require.NoError(t, client.EnsureTopic(ctx, cfg))
		require.Len(t, unexported.KnownPartitions(client, ordersTopic), 5)
		require.ErrorIs(t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: "new", Partitions: -2}), samsa.ErrInvalidTopic)
	})
}

// After a restart of the whole cluster, the metadata still names a leader that has not started yet.
func TestCreateOfExistingTopicWaitsForRestartedLeaders(t *testing.T) {
	for _, create := range []func(*samsa.Client, context.Context, samsa.TopicConfig) error{(*samsa.Client).CreateTopic, (*samsa.Client).EnsureTopic} {
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			cfg := samsa.TopicConfig{Name: ordersTopic, Partitions: 3, Replicas: 1}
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
			for _, p := range mustInfo(ctx, t, client, ordersTopic).Partitions {
				require.Zero(t, p.HighWatermark)
			}
		})
	}
}

func TestAddPartitionsGrowsTopicUnderLoad(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 2}))
		l := startProducerLoad(ctx, t, client, 2)
		l.waitAcked(50)
		require.NoError(t, client.AddPartitions(ctx, ordersTopic, 6))
		require.NoError(t, client.AddPartitions(ctx, ordersTopic, 6), "repeating the call succeeds")
		info := mustInfo(ctx, t, client, ordersTopic)
		require.Equal(t, 6, info.Config.Partitions)
		leads := make(map[samsa.BrokerID]int)
		for _, p := range info.Partitions {
			leads[p.Leader]++
		}
		require.Equal(t, map[samsa.BrokerID]int{1: 2, 2: 2, 3: 2}, leads)
		waitUntil(ctx, t, "the existing producer uses the new partitions", func() bool {
			info, err := client.Topic(ordersTopic).Partition(5).Info(ctx)
			return err == nil && info.End > 0
		})
		acked := l.stopSenders()

		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		rec, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Partition: 5, Value: make([]byte, 8)})
		require.NoError(t, err)
		require.Equal(t, samsa.PartitionID(5), rec.Partition)
		requireAckedReadable(ctx, t, client, "g", acked)

		for total, text := range map[int]string{5: "cannot be taken away", 10_001: "10000", 0: "cannot be taken away", -1: "cannot"} {
			err := client.AddPartitions(ctx, ordersTopic, total)
			require.ErrorIs(t, err, samsa.ErrInvalidTopic)
			require.ErrorContains(t, err, text)
		}
		require.ErrorIs(t, client.AddPartitions(ctx, "none", 2), samsa.ErrUnknownTopic)
	})
}

func TestAlterTopicAppliesValidChangesAndRejectsOthers(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 3, MinISR: 1}))
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: ordersTopic, MinISR: 2, Retention: -1}))
		cfg := mustInfo(ctx, t, client, ordersTopic).Config
		require.Equal(t, 2, cfg.MinISR)
		require.Equal(t, time.Duration(-1), cfg.Retention)
		require.NoError(t, client.AlterTopic(ctx, cfg), "an unchanged configuration is accepted")

		require.NoError(t, c.Kill(3))
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 2))
		err := client.AlterTopic(ctx, samsa.TopicConfig{Name: ordersTopic, MinISR: 3})
		require.ErrorIs(t, err, samsa.ErrNotEnoughReplicas)
		require.ErrorContains(t, err, "in sync")
		for text, change := range map[string]samsa.TopicConfig{
			"AddPartitions": {Partitions: 2}, "Reassign": {Replicas: 2}, "Durability": {Durability: 2}, "SegmentBytes": {SegmentBytes: 1 << 20},
			"MinISR is 4": {MinISR: 4},
		} {
			change.Name = ordersTopic
			err := client.AlterTopic(ctx, change)
			require.ErrorIs(t, err, samsa.ErrInvalidTopic, text)
			require.ErrorContains(t, err, text)
		}
		require.ErrorIs(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "none", MinISR: 1}), samsa.ErrUnknownTopic)
	})
}

// After an operator raises MaxBatchBytes, the same producer can immediately send a record that was
// too large before. The new limit survives broker restarts.
func TestRaisedMaxBatchBytesAppliesToExistingProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "files"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		file := samsa.Record{Topic: "files", Value: make([]byte, 3<<20)}
		send := func() error {
			_, err := producer.Send(ctx, file)
			return err
		}
		limit := func(bytes int) error {
			return client.AlterTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: bytes})
		}
		require.ErrorIs(t, send(), samsa.ErrTooLarge)
		require.NoError(t, limit(4<<20))
		require.NoError(t, send())
		for _, id := range []samsa.BrokerID{1, 2, 3} {
			require.NoError(t, c.Kill(id))
			require.NoError(t, c.Restart(ctx, id))
			require.NoError(t, send())
		}
		require.ErrorContains(t, limit(1<<20), "MaxBatchBytes is 4194304, not 1048576 (it can be raised, but not lowered)")
		require.NoError(t, producer.Close())
	})
}

func TestLeaderWithLaggingMetadataAcceptsRaisedMaxBatchBytes(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: 1000}))
		controller := c.Client().Cluster().Controller
		leader := controller%3 + 1
		client := c.Broker(leader%3 + 1).Client()
		require.NoError(t, client.TransferLeader(ctx, "files", 0, leader))
		time.Sleep(time.Second)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)

		c.Delay(controller, leader, 20*time.Millisecond)
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "files", MaxBatchBytes: 4000}))
		_, err = producer.Send(ctx, samsa.Record{Topic: "files", Value: make([]byte, 2000)})
		require.NoError(t, err)
	})
}

func TestSuspiciousTopicSettingsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged lockedBuffer
		ctx := t.Context()
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "plain", Retention: 5 * time.Second, RetentionBytes: 1 << 30}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "state", Compact: true}))
		require.NoError(t, client.AddPartitions(ctx, "plain", 2))
		require.Empty(t, logged.String())

		require.NoError(t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: "millis", Retention: 604800000}))
		require.Regexp(t, `suspiciously short.*topic=millis setting=Retention value=604.8ms`, logged.String())
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "state", RetentionBytes: 1 << 30}))
		require.Regexp(t, `no effect.*topic=state setting=RetentionBytes`, logged.String())
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "plain", RetentionBytes: 1000}))
		require.Regexp(t, `smaller than a segment.*topic=plain`, logged.String())
	})
}
