package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// topicLookups holds the calls that look up a topic. Each expects the topic to exist and to have
// one partition.
var topicLookups = map[string]func(context.Context, *samsa.Client, string) error{
	"Topic.Info": func(ctx context.Context, c *samsa.Client, name string) error {
		info, err := c.Topic(name).Info(ctx)
		if err == nil && len(info.Partitions) != 1 {
			return fmt.Errorf("%d partitions", len(info.Partitions))
		}
		return err
	},
	"Topics": func(ctx context.Context, c *samsa.Client, name string) error {
		all, err := c.Topics(ctx)
		if err == nil && !slices.Contains(all, name) {
			return fmt.Errorf("topics are %q", all)
		}
		return err
	},
	"Partitions": func(ctx context.Context, c *samsa.Client, name string) error {
		all, err := c.Topic(name).Partitions(ctx)
		if err == nil && len(all) != 1 {
			return fmt.Errorf("%d partitions", len(all))
		}
		return err
	},
	"Partition.Info": func(ctx context.Context, c *samsa.Client, name string) error {
		_, err := c.Topic(name).Partition(0).Info(ctx)
		return err
	},
	"OffsetAt": func(ctx context.Context, c *samsa.Client, name string) error {
		_, err := c.Topic(name).Partition(0).OffsetAt(ctx, time.Now())
		return err
	},
	"DeleteBefore": func(ctx context.Context, c *samsa.Client, name string) error {
		_, err := c.Topic(name).Partition(0).DeleteBefore(ctx, -1)
		return err
	},
	"AwaitReassigned": func(ctx context.Context, c *samsa.Client, name string) error {
		return c.Topic(name).Partition(0).AwaitReassigned(ctx)
	},
	"CancelReassign": func(ctx context.Context, c *samsa.Client, name string) error {
		return c.CancelReassign(ctx, name, 0)
	},
	"AlterTopic": func(ctx context.Context, c *samsa.Client, name string) error {
		return c.AlterTopic(ctx, samsa.TopicConfig{Name: name, Retention: time.Hour})
	},
	"AddPartitions": func(ctx context.Context, c *samsa.Client, name string) error {
		return c.AddPartitions(ctx, name, 2)
	},
	"DeleteTopic": func(ctx context.Context, c *samsa.Client, name string) error {
		return c.DeleteTopic(ctx, name)
	},
}

// A restarted program looks up its topics immediately, before a controller has been elected.
func TestTopicLookupsSucceedRightAfterRestart(t *testing.T) {
	for what, lookup := range topicLookups {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				c := samsatest.Start(t, 3)
				require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
				require.NoError(t, c.KillAll())
				for _, id := range c.Brokers() {
					require.NoError(t, c.Restart(ctx, id))
				}
				require.NoError(t, lookup(ctx, c.Broker(1).Client(), "t"))
			})
		})
	}
}

// Once one client has created a topic, it exists for all other clients, including those whose
// metadata lags.
func TestTopicLookupsSucceedWithLaggingMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := samsatest.Start(t, 3)
		c.Delay(1, 3, 50*time.Millisecond)
		c.Delay(2, 3, 50*time.Millisecond)
		n := 0
		for what, lookup := range topicLookups {
			name := fmt.Sprint("t-", n)
			n++
			require.NoError(t, c.Broker(1).Client().CreateTopic(ctx, samsa.TopicConfig{Name: name}))
			require.NoError(t, lookup(ctx, c.Broker(3).Client(), name), what)
		}

		require.NoError(t, c.Broker(1).Client().CreateTopic(ctx, samsa.TopicConfig{Name: "grows"}))
		require.Len(t, unexported.KnownPartitions(c.Broker(3).Client(), "grows"), 1)
		require.NoError(t, c.Broker(1).Client().AddPartitions(ctx, "grows", 2))
		_, err := c.Broker(3).Client().Topic("grows").Partition(1).Info(ctx)
		require.NoError(t, err)
		require.NoError(t, c.Broker(1).Client().AddPartitions(ctx, "grows", 3))
		grown, err := c.Broker(3).Client().Topic("grows").Partitions(ctx)
		require.NoError(t, err)
		require.Len(t, grown, 3)
		_, err = c.Broker(3).Client().Topic("missing").Partitions(ctx)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
	})
}

// Without a quorum no broker knows whether a topic exists, so no call may return ErrUnknownTopic.
func TestTopicIsNotReportedUnknownWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		require.NoError(t, c.Kill(1))
		require.NoError(t, c.Kill(2))
		client := c.Broker(3).Client()
		for _, call := range []string{"Topic.Info", "Topics", "Partitions"} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err := topicLookups[call](ctx, client, "t")
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded, call)
			require.NotErrorIs(t, err, samsa.ErrUnknownTopic, call)
			require.ErrorContains(t, err, "no controller", call)
		}

		begun := time.Now()
		for range 10 { // only the first call waits for a controller
			require.Empty(t, unexported.KnownTopics(client))
		}
		require.LessOrEqual(t, time.Since(begun), 5*time.Second)
	})
}

// A misspelled topic is logged immediately, rather than after the delivery timeout.
func TestMissingTopicIsLoggedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		logs := newLogRecorder(slog.LevelWarn)
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Logger: slog.New(logs)})
		require.NoError(t, err)
		defer func() { require.NoError(t, broker.Close()) }()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "there"}))
		begun := time.Now()

		var waiting sync.WaitGroup
		defer waiting.Wait()
		short, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		group, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"there", "groupd"}})
		require.NoError(t, err)
		reader, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "there"}, {Topic: "raed"}}})
		require.NoError(t, err)
		for _, read := range []func() error{
			func() error { _, err := group.Poll(short, 1); return err },
			func() error { _, err := reader.Poll(short, 1); return err },
			func() error {
				for _, err := range client.Topic("laap").Partition(0).Records(short, 0) {
					return err
				}
				return short.Err()
			},
		} {
			waiting.Go(func() { _ = read() })
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for range 2 {
			_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
			require.ErrorIs(t, err, samsa.ErrTimeout)
			require.ErrorContains(t, err, `topic "oders" does not exist; create it with Client.CreateTopic`)
		}
		for _, name := range []string{"groupd", "raed", "laap", "oders"} {
			require.Len(t, logs.timesForTopic(name), 1, name)
			require.Less(t, logs.timesForTopic(name)[0].Sub(begun), 100*time.Millisecond, name)
		}
		require.Empty(t, logs.timesForTopic("there"))

		// A topic that is created and then deleted is logged as missing again.
		created := make(chan error, 1)
		time.AfterFunc(time.Second, func() { created <- client.CreateTopic(ctx, samsa.TopicConfig{Name: "oders"}) })
		_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
		require.NoError(t, err)
		require.NoError(t, <-created)
		require.NoError(t, client.DeleteTopic(ctx, "oders"))
		for range 3 { // the first may be sent before the client sees the deletion
			_, err = producer.Send(ctx, samsa.Record{Topic: "oders"})
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		}
		require.Len(t, logs.timesForTopic("oders"), 2)
	})
}

func TestConsumerOfAMissingPartitionWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logged := newLogRecorder(slog.LevelWarn)
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(logged)})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: ordersTopic, Partitions: 2}))
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: ordersTopic, Partition: 1}, {Topic: ordersTopic, Partition: 7}}})
		require.NoError(t, err)
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, _ = consumer.Poll(short, 1)
		require.NoError(t, client.AddPartitions(t.Context(), ordersTopic, 3))
		synctest.Wait()
		require.Len(t, logged.timesForTopic(ordersTopic), 1)
	})
}
