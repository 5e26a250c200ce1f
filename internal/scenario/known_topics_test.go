package scenario

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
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
	"Topics": func(_ context.Context, c *samsa.Client, name string) error {
		if all := c.Topics(); !slices.Contains(all, name) {
			return fmt.Errorf("topics are %q", all)
		}
		return nil
	},
	"Partitions": func(_ context.Context, c *samsa.Client, name string) error {
		if n := len(c.Topic(name).Partitions()); n != 1 {
			return fmt.Errorf("%d partitions", n)
		}
		return nil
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
		require.Len(t, c.Broker(3).Client().Topic("grows").Partitions(), 1)
		require.NoError(t, c.Broker(1).Client().AddPartitions(ctx, "grows", 2))
		_, err := c.Broker(3).Client().Topic("grows").Partition(1).Info(ctx)
		require.NoError(t, err)
	})
}

// Without a quorum no broker knows whether a topic exists, so no call may return ErrUnknownTopic.
func TestTopicIsNotReportedUnknownWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		require.NoError(t, c.Kill(1))
		require.NoError(t, c.Kill(2))
		client := c.Broker(3).Client()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := client.Topic("t").Info(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, samsa.ErrUnknownTopic)
		require.ErrorContains(t, err, "no controller")

		begun := time.Now()
		for range 10 { // only the first call waits for a controller
			require.Empty(t, client.Topics())
		}
		require.LessOrEqual(t, time.Since(begun), 5*time.Second)
	})
}
