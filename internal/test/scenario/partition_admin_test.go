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

func TestTransferLeaderMovesLeadershipUnderLoad(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic}))
		l := startProducerLoad(ctx, t, client, 2)
		p := client.Topic(ordersTopic).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		for _, to := range slices.Backward(before.Replicas) {
			l.waitAcked(l.ackedCount.Load() + 20)
			require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, to))
			require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, to), "repeating the call succeeds")
			info, err := p.Info(ctx)
			require.NoError(t, err)
			require.Equal(t, to, info.Leader)
		}
		require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, before.Replicas[2]))
		require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, 0))
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, before.Replicas[0], info.Leader, "broker 0 selects the preferred leader")
		require.Equal(t, before.Epoch+5, info.Epoch, "each leader change increments the epoch once")

		dead := before.Replicas[1]
		require.NoError(t, c.Kill(dead))
		waitUntil(ctx, t, "the broker is fenced", func() bool { return client.Cluster().Brokers[dead-1].Fenced })
		err = client.TransferLeader(ctx, ordersTopic, 0, dead)
		require.ErrorIs(t, err, samsa.ErrIneligible)
		require.ErrorContains(t, err, fmt.Sprintf("broker %d is fenced", dead))
		err = client.TransferLeader(ctx, ordersTopic, 0, 9)
		require.ErrorIs(t, err, samsa.ErrIneligible)
		require.ErrorContains(t, err, "keeps no copy")
		require.ErrorIs(t, client.TransferLeader(ctx, "none", 0, 1), samsa.ErrUnknownTopic)
		require.ErrorIs(t, client.TransferLeader(ctx, ordersTopic, 7, 1), samsa.ErrUnknownPartition)
		requireAckedReadable(ctx, t, client, "g", l.stopSenders())
	})
}

// When the last complete replica is permanently gone, an operator may elect another one and accept
// the data loss. Unclean elections never happen automatically.
func TestUncleanElectionPromotesOutOfSyncReplicaOnRequest(t *testing.T) {
	var logs lockedBuffer
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c, err := samsatest.New(ctx, samsatest.Config{Logger: slog.New(slog.NewTextHandler(&logs, nil))})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 2, MinISR: 1}))
		p := client.Topic(ordersTopic).Partition(0)
		info, err := p.Info(ctx)
		require.NoError(t, err)
		last, behind := info.Replicas[0], info.Replicas[1]
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		send := func() {
			_, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("v")})
			require.NoError(t, err)
		}
		send()
		require.NoError(t, c.Kill(behind))
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 1))
		send()
		require.NoError(t, c.Kill(last))
		require.NoError(t, c.Restart(ctx, behind))
		require.NoError(t, c.Broker(behind).Ready(ctx))
		time.Sleep(time.Minute)
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Zero(t, info.Leader, "there is no automatic unclean election")
		require.Equal(t, []samsa.TopicPartition{{Topic: ordersTopic}}, client.Cluster().Offline)

		_, err = client.ElectUnclean(ctx, ordersTopic, 0, last)
		require.ErrorIs(t, err, samsa.ErrIneligible)
		loss, err := client.ElectUnclean(ctx, ordersTopic, 0, 0)
		require.NoError(t, err)
		require.Contains(t, loss, fmt.Sprintf("broker %d leads with a log that ends at 1", behind))
		require.Contains(t, loss, fmt.Sprintf("that only brokers [%d] hold are lost", last))
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, behind, info.Leader)
		require.Equal(t, samsa.Offset(1), info.HighWatermark)
		waitUntil(ctx, t, "the leader finishes recovery", func() bool {
			info, err := p.Info(ctx)
			return err == nil && !info.Recovering
		})
		loss, err = client.ElectUnclean(ctx, ordersTopic, 0, 0)
		require.NoError(t, err)
		require.Contains(t, loss, "nobody had to be elected")

		send()
		require.NoError(t, c.Restart(ctx, last)) // its log has a divergent record that must be truncated
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 2))
		require.NoError(t, client.TransferLeader(ctx, ordersTopic, 0, last))
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(2), info.End)
	})
	for _, text := range []string{`level=ERROR msg="unclean election" partition=orders-0`, `level=ERROR msg="partition offline"`, `level=WARN msg="ISR shrunk"`,
		`msg="ISR expanded"`, `msg="leader changed"`, `level=WARN msg="broker fenced: link broken"`, `msg="broker unfenced"`} {
		require.Contains(t, logs.String(), text)
	}
}

// A partition moves to other brokers under load without losing records. Exactly the brokers that it
// leaves delete their replicas (I13).
func TestReassignMovesReplicasUnderLoad(t *testing.T) {
	withCluster(t, 5, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 3}))
		l := startProducerLoad(ctx, t, client, 3)
		l.waitAcked(100)
		p := client.Topic(ordersTopic).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		var target []samsa.BrokerID
		for _, id := range c.Brokers() {
			if !slices.Contains(before.Replicas, id) {
				target = append(target, id)
			}
		}
		target = append(target, before.Replicas[2])
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, target))
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, target), "repeating the call succeeds")
		require.NoError(t, p.AwaitReassigned(ctx))
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, target, info.Replicas)
		require.ElementsMatch(t, target, info.ISR)
		require.Empty(t, info.Adding)
		require.Greater(t, info.Epoch, before.Epoch, "removing a replica increments the epoch")
		for _, id := range before.Replicas[:2] {
			waitUntil(ctx, t, "the replica is removed", func() bool { return len(topicDirs(t, c, id, ordersTopic)) == 0 })
		}
		for _, id := range target {
			require.Len(t, topicDirs(t, c, id, ordersTopic), 1)
		}
		acked := l.stopSenders()
		requireAckedReadable(ctx, t, client, "g", acked)

		// Move the partition back to the brokers that have deleted their replicas.
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, before.Replicas))
		require.NoError(t, p.AwaitReassigned(ctx))
		requireAckedReadable(ctx, t, client, "again", acked)

		for text, list := range map[string][]samsa.BrokerID{
			"named twice": brokerIDs(1, 1, 2), "not registered": brokerIDs(1, 2, 9), "MinISR, which is 2": brokerIDs(1), "no broker": nil,
		} {
			err := client.Reassign(ctx, ordersTopic, 0, list)
			require.ErrorIs(t, err, samsa.ErrInvalidReplicas)
			require.ErrorContains(t, err, text)
		}
	})
}

func TestPendingReassignmentCanBeInspectedCancelledAndReplaced(t *testing.T) {
	withCluster(t, 4, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 2, MinISR: 1}))
		p := client.Topic(ordersTopic).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		l := startProducerLoad(ctx, t, client, 1)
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
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(gone, before.Replicas[0])))
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, brokerIDs(gone), info.Adding)
		require.Equal(t, brokerIDs(before.Replicas[1]), info.Removing)
		require.ElementsMatch(t, before.Replicas, info.ISR)
		i := slices.IndexFunc(info.Lag, func(l samsa.Lag) bool { return l.Broker == gone })
		require.Equal(t, samsa.Offset(-1), info.Lag[i].Held)
		require.Equal(t, int64(info.End), info.Lag[i].Records)

		require.NoError(t, client.CancelReassign(ctx, ordersTopic, 0))
		require.NoError(t, client.CancelReassign(ctx, ordersTopic, 0), "repeating the call succeeds")
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, before.Replicas, info.Replicas)
		require.Empty(t, info.Adding)

		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(gone, before.Replicas[0])))
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(others[1], before.Replicas[0])), "a second reassignment replaces the first")
		require.NoError(t, p.AwaitReassigned(ctx))
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, brokerIDs(others[1], before.Replicas[0]), info.Replicas)
		requireAckedReadable(ctx, t, client, "g", l.stopSenders())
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
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 2, MinISR: 1}))
		p := client.Topic(ordersTopic).Partition(0)
		before, err := p.Info(ctx)
		require.NoError(t, err)
		stays, offline := before.Replicas[0], before.Replicas[1]
		third := 6 - stays - offline
		require.NoError(t, c.Kill(offline))
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(stays, third)))
		require.NoError(t, p.AwaitReassigned(ctx))
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(stays, offline)))
		require.NoError(t, c.Restart(ctx, offline))
		require.NoError(t, p.AwaitReassigned(ctx))
		waitUntil(ctx, t, "the third broker's replica is removed", func() bool { return len(topicDirs(t, c, third, ordersTopic)) == 0 })
		require.NotContains(t, logs.String(), fmt.Sprintf(`msg="replica removed" broker=%d`, offline))

		// A replica that was moved away permanently is deleted at the next start.
		require.NoError(t, c.Kill(offline))
		require.NoError(t, client.Reassign(ctx, ordersTopic, 0, brokerIDs(stays, third)))
		require.NoError(t, p.AwaitReassigned(ctx))
		require.NoError(t, c.Restart(ctx, offline))
		waitUntil(ctx, t, "the replica is removed", func() bool { return len(topicDirs(t, c, offline, ordersTopic)) == 0 })
	})
}
