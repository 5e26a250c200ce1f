package scenario

import (
	"io/fs"
	"math/rand"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
)

func TestRecoverySurvivesCrashAtEveryCall(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.createOn(c.brokers[1].Client(), "t", 1, 2, 3)
		c.send(c.brokers[1].Client(), "t", "a")
		c.crash(1, 2, 3)
		c.destroy(3)
		original := c.disks
		c.disks = original.clone(t)
		want := c.recoverQuorum(1, 2)
		calls := map[samsa.BrokerID]int{1: c.disk(1).Mutations(), 2: c.disk(2).Mutations()}

		rng := rand.New(rand.NewSource(1))
		for _, id := range brokerIDs(1, 2) {
			for n := 1; n <= calls[id]; n += 20 / sample.Of(20) {
				for _, powerFails := range []bool{false, true} {
					c.disks = original.clone(t)
					c.disk(id).Crash(n)
					_, err := samsa.RecoverQuorum(c.ctx, c.recoveryConfig(1, 2))
					require.Error(t, err, "broker %d, call %d", id, n)
					if c.disk(id).Revive(); powerFails {
						require.NoError(t, c.disk(id).PowerFail(rng))
					}
					interrupted := c.disks
					c.disks = interrupted.clone(t)
					c.open(id) // the directory is intact, in one cluster or the other
					c.crash(id)

					c.disks = interrupted
					got := c.recoverQuorum(1, 2)
					got.NewCluster = want.NewCluster
					require.Equal(t, want, got, "broker %d, call %d", id, n)
					require.NoError(t, c.disk(1).PowerFail(nil))
					require.NoError(t, c.disk(2).PowerFail(nil))
					require.Equal(t, []string{"a"}, c.values(c.start(1, 2), "t", 0))
					c.crash(1, 2)
				}
			}
		}
	})
}

func TestRecoveryIsRepeatableAndKeepsOldMetadata(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		c.createOn(c.brokers[1].Client(), "t", 1, 2, 3)
		c.send(c.brokers[1].Client(), "t", "a")
		c.crash(1, 2, 3)
		readState := func(dir string) ([]byte, error) {
			return log.ReadFile(c.disks, dir+"/__cluster/quorum-state", 0x53515253, 3) // as release 0.2.0 reads it
		}
		before, err := readState("data-1")
		require.NoError(t, err)

		c.disk(1).Before(func(op logtest.Op, name string) {
			require.Zero(t, op&logtest.Mutate&^logtest.SyncDir, "the plan changes %s", name)
		})
		preview, err := samsa.PlanRecovery(c.ctx, c.recoveryConfig(1))
		require.NoError(t, err)
		c.disk(1).Before(nil)
		require.False(t, preview.Directories[0].NewestRecord.IsZero())

		plan := c.recoverQuorum(1)
		require.Equal(t, plan, c.recoverQuorum(1))
		require.NotEqual(t, plan.OldCluster, plan.NewCluster)
		preview.NewCluster = plan.NewCluster
		require.Equal(t, preview, plan)
		require.Empty(t, c.disk(1).Handles())

		kept, err := readState(plan.Directories[0].Backup)
		require.NoError(t, err)
		require.Equal(t, before, kept)
		_, err = readState("data-1")
		require.ErrorIs(t, err, log.ErrNewer)
	})
}

func TestRecoveryRefusesUnsuitableDirectories(t *testing.T) {
	withRecoverableCluster(t, 3, func(t *testing.T, c *recoverableCluster) {
		refusal := func(ids ...samsa.BrokerID) error {
			_, planErr := samsa.PlanRecovery(c.ctx, c.recoveryConfig(ids...))
			_, err := samsa.RecoverQuorum(c.ctx, c.recoveryConfig(ids...))
			require.Error(t, planErr)
			return err
		}
		require.ErrorContains(t, refusal(), "no directory is given")
		require.ErrorIs(t, refusal(1), samsa.ErrLocked)
		c.start(4)
		c.crash(1, 2, 3, 4)
		require.ErrorContains(t, refusal(4), "data-4 has no metadata")
		require.ErrorContains(t, refusal(1, 1), "give each directory once")

		require.ErrorIs(t, refusal(5), fs.ErrNotExist)
		require.NoError(t, c.disk(5).MkdirAll(dataDirOf(5)))
		require.ErrorContains(t, refusal(1, 5), "data-5 is not a broker's data directory")

		other, err := samsa.Open(c.ctx, samsa.Config{ID: 5, FS: c.disk(5), Dir: dataDirOf(5)})
		require.NoError(t, err)
		require.NoError(t, other.Ready(c.ctx))
		require.NoError(t, other.Close())
		require.ErrorContains(t, refusal(1, 5), "give directories of one cluster")

		require.NoError(t, c.disk(3).FlipBit("data-3/__cluster/quorum-log/00000000000000000001.log", 70, 0))
		require.ErrorIs(t, refusal(1, 3), samsa.ErrCorrupt)
		require.ErrorContains(t, refusal(3), "the metadata in data-3 is damaged")

		c.recoverQuorum(1)
		c.recoverQuorum(2)
		require.ErrorContains(t, refusal(1, 2), "recovered separately")
	})
}
