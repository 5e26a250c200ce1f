package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/stretchr/testify/require"
)

// A broker stops when another process registers with the same ID and directory.
func TestBrokerStopsWhenAnotherRegistersWithSameID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		req := control.RegisterRequest{Release: upgrade.Release, Broker: partition.Broker{
			ID: 1, Addr: brokerAddr(1), Directory: n.Directory(), Incarnation: partition.UUID{9, 9},
		}}
		w := wire.NewWriter(nil)
		req.Layout(w.Codec())
		_, err := n.Handle(t.Context(), Message{Kind: KindRegister, Head: w.Bytes()})
		require.NoError(t, err)
		err = <-c.brokers[1].runErr
		require.ErrorIs(t, err, ErrSuperseded)
		require.NotContains(t, err.Error(), "storage")
		c.brokers[1].runErr <- nil
		require.NoError(t, c.stopBroker(1))
		require.Empty(t, fileHex(t, c.brokers[1].disk, "data/clean"))
	})
}

func TestControlledShutdownMovesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitForISRSize(id, 3)
		n := c.leaderNode(id)
		begun := time.Now()
		require.NoError(t, n.HandOver(t.Context()))
		require.Less(t, time.Since(begun), 100*time.Millisecond, "it does not wait for the next heartbeat")
		c.waitFor("another leader", func() bool { l := c.leaderNode(id); return l != nil && l != n })
		require.NoError(t, c.stopBroker(n.self))

		last := c.leaderNode(id)
		c.quorum.setLeader(partition.NoBroker)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, last.HandOver(ctx), context.DeadlineExceeded)
	})
	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, newCluster(t, 1).node(1).HandOver(t.Context()), "there is no other broker")
	})
}

// When all brokers stop in turn, the last one has no successor to wait for.
func TestControlledShutdownOfLastBrokerReturnsPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 3, Replicas: 3, MinISR: 2})
		for _, id := range []partition.BrokerID{3, 2, 1} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			began := time.Now()
			require.NoError(t, c.node(id).HandOver(ctx))
			require.Less(t, time.Since(began), time.Second)
			cancel()
			require.NoError(t, c.stopBroker(id))
		}
	})
}

// If the other brokers are killed, there is no quorum left that could fence the last one.
func TestControlledShutdownGivesUpWithoutQuorumLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 3, Replicas: 3, MinISR: 2})
		c.quorum.setLeader(partition.NoBroker)
		c.killBroker(1)
		c.killBroker(2)
		began := time.Now()
		require.NoError(t, c.node(3).HandOver(t.Context()))
		require.Less(t, time.Since(began), 3*time.Second)
	})
}

func TestLeaseExpiresByMonotonicOrWallClock(t *testing.T) {
	now := time.Now()
	until := now.Add(time.Second)
	require.True(t, leaseValid(now, until))
	require.False(t, leaseValid(until, until))
	asleep := now // simulate a suspend by advancing only the wall clock, whose seconds begin at bit 30
	*(*uint64)(unsafe.Pointer(&asleep)) += 3600 << 30
	require.Zero(t, asleep.Sub(now))
	require.Equal(t, time.Hour, asleep.Round(0).Sub(now.Round(0)))
	require.False(t, leaseValid(asleep, until))
}
