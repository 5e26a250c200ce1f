package quorum

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

const syncOps = logtest.Sync | logtest.SyncDir

// The leader's syncs or writes hang. After hungSyncThreshold it stops reporting itself as the leader, and
// another voter takes over. When the disk recovers, the old leader becomes a follower.
func TestLeaderStepsDownWhenSyncHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		disk := logtest.NewDisk(log.NewMemFS())
		m.nodes[1].fs = disk
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.propose(1, "a")
		for _, ops := range []logtest.Op{syncOps, logtest.Write, syncOps} {
			release := disk.Hold(ops, "")
			go func() { _, _ = m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("hangs")) }()
			synctest.Sleep(hungSyncThreshold)
			s := m.nodes[1].quorum.Status()
			require.False(t, s.Leading)
			require.Equal(t, partition.NoBroker, s.Leader)
			next := m.awaitLeader(2, 3)
			m.propose(next, "b")
			time.Sleep(time.Minute)
			release()
			synctest.Wait()
			require.False(t, m.nodes[1].quorum.Status().Leading, "the old leader must not report Leading after the sync returns")
			time.Sleep(3 * time.Second)
			require.Equal(t, next, m.nodes[1].quorum.Status().Leader)
			require.NoError(t, m.nodes[next].quorum.Transfer(t.Context(), 1))
			require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		}
		m.stopAll(1, 2, 3)
	})
}

// A voter is stopped while its syncs hang. Pending and new calls fail immediately, and Run returns
// when the disk recovers.
func TestShutdownUnblocksCallersWhileSyncHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 1)
		disk := logtest.NewDisk(log.NewMemFS())
		m.nodes[1].fs = disk
		m.start(1)
		m.propose(1, "a")
		release := disk.Hold(syncOps, "")
		proposed := make(chan error, 1)
		go func() {
			_, err := m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("b"))
			proposed <- err
		}()
		synctest.Wait()
		m.nodes[1].cancel()
		require.ErrorIs(t, <-proposed, ErrOutcomeUnknown)
		_, err := m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("c"))
		require.ErrorIs(t, err, ErrClosed)
		synctest.Wait()
		require.Empty(t, m.nodes[1].runResult)
		release()
		require.NoError(t, <-m.nodes[1].runResult)
		require.Empty(t, disk.Handles())
	})
}
