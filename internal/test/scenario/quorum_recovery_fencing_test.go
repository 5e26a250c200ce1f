package scenario

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestRecoveredClusterFencesRivalMajority(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		client := c.dial(1, 2, 3)
		c.createOn(client, "t", 1, 2, 3)
		c.send(client, "t", "shared")
		c.crash(1, 2, 3)
		plan := c.recoverQuorum(1)
		c.send(c.start(1), "t", "successor")
		c.crash(1)

		// Nothing keeps the old majority from serving until it meets the successor.
		c.send(c.start(2, 3), "t", "rival")
		time.Sleep(6 * time.Second) // until the high watermarks are checkpointed
		c.start(1)
		for _, id := range brokerIDs(2, 3) {
			err := c.stopReason(id)
			require.ErrorIs(t, err, samsa.ErrOldDirectory)
			require.ErrorContains(t, err, "samsa recover")
		}
		c.send(client, "t", "dialled")
		want := []string{"shared", "successor", "dialled"}
		require.Equal(t, want, c.values(client, "t", 0))

		c.crash(1)
		require.ErrorContains(t, c.tryOpen(2), plan.NewCluster, "the fence holds without the successor")

		c.recoverQuorum(2, 3)
		c.start(1, 2, 3)
		c.waitUntilWhole(1, 1, 2, 3)
		require.NoError(t, client.TransferLeader(c.ctx, "t", 0, 2))
		require.Equal(t, want, c.values(client, "t", 0))
		files, err := c.disk(2).ReadDir("data-2/t-0")
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(files, func(name string) bool { return strings.HasSuffix(name, ".truncated") }), "the rival's record is saved: %v", files)
	})
}

// The old voter has no route to the founder, so it learns of the recovery from the founder's call.
func TestRecoveredClusterFencesVoterFromNewAddress(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.crash(1, 3)
		c.recoverQuorum(1)
		voters := slices.Clone(c.voters)
		voters[0].Addr = "moved"
		founder, err := samsa.Open(c.ctx, samsa.Config{ID: 1, Addr: "moved", Voters: voters, Transport: c.network, FS: c.disk(1), Dir: dataDirOf(1)})
		require.NoError(t, err)
		c.brokers[1] = founder
		require.ErrorIs(t, c.stopReason(2), samsa.ErrOldDirectory)
	})
}

func TestRecoveredCopyLeavesOriginalClusterAlone(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.crash(1)
		copies := mountedDisks{dataDirOf(1): c.disk(1)}.clone(t)
		_, err := samsa.RecoverQuorum(c.ctx, samsa.RecoveryConfig{FS: copies, Dirs: []string{dataDirOf(1)}})
		require.NoError(t, err)
		staging, err := samsa.Open(c.ctx, samsa.Config{Addr: "staging", Transport: c.network, FS: copies, Dir: dataDirOf(1)})
		require.NoError(t, err)
		defer staging.Close()
		require.NoError(t, staging.Ready(c.ctx))
		time.Sleep(3 * time.Second)
		require.NoError(t, c.brokers[2].Ready(c.ctx))
		require.NoError(t, c.brokers[3].Ready(c.ctx))
	})
}

// A rejoined broker fences an old voter even while the founder is down.
func TestRejoinedBrokerFencesOldVoter(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.crash(1, 2, 3)
		plan := c.recoverQuorum(1, 2)
		rejoined := 3 - plan.Founder
		c.open(3, rejoined)
		require.ErrorIs(t, c.stopReason(3), samsa.ErrOldDirectory)
		c.start(plan.Founder)
		require.NoError(t, c.brokers[rejoined].Ready(c.ctx))
		require.Equal(t, plan.NewCluster, c.brokers[rejoined].Client().Cluster().ID)
	})
}

func TestSecondRecoveryFencesBothPredecessors(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.createOn(c.brokers[1].Client(), "t", 1, 2, 3)
		c.crash(1, 2, 3)
		c.destroy(2)
		c.recoverQuorum(1)
		c.send(c.start(1, 2), "t", "a")
		c.waitFor("broker 2 votes and is in sync", func() bool {
			client := c.brokers[2].Client()
			return len(client.Cluster().Voters) == 2 && len(mustInfo(c.ctx, t, client, "t").Partitions[0].ISR) == 2
		})
		c.crash(1, 2)

		require.Equal(t, samsa.BrokerID(2), c.recoverQuorum(2).Founder)
		require.Equal(t, []string{"a"}, c.values(c.start(2), "t", 0))
		c.open(1, 3)
		require.ErrorIs(t, c.stopReason(1), samsa.ErrOldDirectory)
		require.ErrorIs(t, c.stopReason(3), samsa.ErrOldDirectory)

		// If that cluster is lost altogether, a fenced directory can found another.
		c.destroy(2)
		cfg := c.recoveryConfig(1)
		cfg.SuccessorLost = true
		_, err := samsa.RecoverQuorum(c.ctx, cfg)
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, c.values(c.start(1), "t", 0))
	})
}

// An old broker may still take the founder for its own controller.
func TestRecoveredClusterRejectsRegistrationFromPredecessor(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		oldCluster := c.brokers[1].Quorum().Cluster
		c.crash(1, 2, 3)
		c.recoverQuorum(1)
		c.start(1)
		link, err := c.network.Join("old", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
			return transport.Frame{}, transport.ErrUnknownKind
		})
		require.NoError(t, err)
		defer link.Close()
		register := func(cluster partition.UUID) partition.Code {
			var w wire.Writer
			req := control.RegisterRequest{Release: upgrade.Release, Broker: partition.Broker{ID: 2, Directory: partition.UUID{1}, Incarnation: partition.UUID{1}}, Cluster: cluster}
			req.Layout(w.Codec())
			got, err := link.Call(c.ctx, "1", transport.Frame{Kind: transport.Kind(node.KindRegister), Head: w.Bytes()})
			require.NoError(t, err)
			resp, err := wire.Decode[control.RegisterResponse](got.Head)
			require.NoError(t, err)
			return resp.Code
		}
		require.Equal(t, partition.NotController, register(oldCluster))
		require.Equal(t, partition.OK, register(c.brokers[1].Quorum().Cluster))
	})
}
