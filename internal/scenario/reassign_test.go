package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A partition moves to other brokers under load without losing records. Exactly the brokers that it
// leaves delete their replicas (I13).
func TestReassignMovesReplicasUnderLoad(t *testing.T) {
	withCluster(t, 5, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: orders, Replicas: 3}))
		l := startLoad(ctx, t, client, 3)
		l.waitAcked(100)
		p := client.Topic(orders).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		var target []samsa.BrokerID
		for _, id := range c.Brokers() {
			if !slices.Contains(before.Replicas, id) {
				target = append(target, id)
			}
		}
		target = append(target, before.Replicas[2])
		require.NoError(t, client.Reassign(ctx, orders, 0, target))
		require.NoError(t, client.Reassign(ctx, orders, 0, target), "repeating the call succeeds")
		require.NoError(t, p.AwaitReassigned(ctx))
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, target, info.Replicas)
		require.ElementsMatch(t, target, info.ISR)
		require.Empty(t, info.Adding)
		require.Greater(t, info.Epoch, before.Epoch, "removing a replica increments the epoch")
		for _, id := range before.Replicas[:2] {
			waitUntil(ctx, t, "the replica is removed", func() bool { return len(topicDirs(t, c, id, orders)) == 0 })
		}
		for _, id := range target {
			require.Len(t, topicDirs(t, c, id, orders), 1)
		}
		acked := l.finish()
		requireAckedReadable(ctx, t, client, "g", acked)

		// Move the partition back to the brokers that have deleted their replicas.
		require.NoError(t, client.Reassign(ctx, orders, 0, before.Replicas))
		require.NoError(t, p.AwaitReassigned(ctx))
		requireAckedReadable(ctx, t, client, "again", acked)

		for text, list := range map[string][]samsa.BrokerID{
			"named twice": brokerIDs(1, 1, 2), "not registered": brokerIDs(1, 2, 9), "MinISR, which is 2": brokerIDs(1), "no broker": nil,
		} {
			err := client.Reassign(ctx, orders, 0, list)
			require.ErrorIs(t, err, samsa.ErrInvalidReplicas)
			require.ErrorContains(t, err, text)
		}
	})
}

func TestPendingReassignmentCanBeInspectedCancelledAndReplaced(t *testing.T) {
	withCluster(t, 4, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: orders, Replicas: 2, MinISR: 1}))
		p := client.Topic(orders).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		l := startLoad(ctx, t, client, 1)
		l.waitAcked(20)
		var others []samsa.BrokerID
		for _, id := range c.Brokers() {
			if !slices.Contains(before.Replicas, id) {
				others = append(others, id)
			}
		}
		// The new replica's broker is down, so the reassignment cannot complete.
		gone := others[0]
		require.NoError(t, c.Kill(gone))
		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(gone, before.Replicas[0])))
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, brokerIDs(gone), info.Adding)
		require.Equal(t, brokerIDs(before.Replicas[1]), info.Removing)
		require.ElementsMatch(t, before.Replicas, info.ISR)
		i := slices.IndexFunc(info.Lag, func(l samsa.Lag) bool { return l.Broker == gone })
		require.Equal(t, samsa.Offset(-1), info.Lag[i].Held)
		require.Equal(t, int64(info.End), info.Lag[i].Records)

		require.NoError(t, client.CancelReassign(ctx, orders, 0))
		require.NoError(t, client.CancelReassign(ctx, orders, 0), "repeating the call succeeds")
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, before.Replicas, info.Replicas)
		require.Empty(t, info.Adding)

		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(gone, before.Replicas[0])))
		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(others[1], before.Replicas[0])), "a second reassignment replaces the first")
		require.NoError(t, p.AwaitReassigned(ctx))
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, brokerIDs(others[1], before.Replicas[0]), info.Replicas)
		requireAckedReadable(ctx, t, client, "g", l.finish())
	})
}

// A broker replays the metadata log at each start, including records that temporarily removed one
// of its replicas. Only the final assignment may decide whether the replica is deleted.
func TestReplicaMovedAwayAndBackWhileDownIsKept(t *testing.T) {
	var logs lockedBuffer
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c, err := samsatest.New(ctx, samsatest.Config{Logger: slog.New(slog.NewTextHandler(&logs, nil))})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: orders, Replicas: 2, MinISR: 1}))
		p := client.Topic(orders).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		stays, offline := before.Replicas[0], before.Replicas[1]
		third := 6 - stays - offline
		require.NoError(t, c.Kill(offline))
		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(stays, third)))
		require.NoError(t, p.AwaitReassigned(ctx))
		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(stays, offline)))
		require.NoError(t, c.Restart(ctx, offline))
		require.NoError(t, p.AwaitReassigned(ctx))
		waitUntil(ctx, t, "the third broker's replica is removed", func() bool { return len(topicDirs(t, c, third, orders)) == 0 })
		require.NotContains(t, logs.String(), fmt.Sprintf(`msg="replica removed" broker=%d`, offline))

		// A replica that was moved away permanently is deleted at the next start.
		require.NoError(t, c.Kill(offline))
		require.NoError(t, client.Reassign(ctx, orders, 0, brokerIDs(stays, third)))
		require.NoError(t, p.AwaitReassigned(ctx))
		require.NoError(t, c.Restart(ctx, offline))
		waitUntil(ctx, t, "the replica is removed", func() bool { return len(topicDirs(t, c, offline, orders)) == 0 })
	})
}
