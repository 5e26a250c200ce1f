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

const syncs = logtest.Sync | logtest.SyncDir

// The syncs of the leader's disk hang. After some seconds the voter says that it
// does not lead, and another one does. When the disk answers again, the voter follows.
func TestALeaderWhoseDiskHangsLeadsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachineRoom(t, 3)
		disk := logtest.NewDisk(log.NewMemFS())
		m.rooms[1].fs = disk
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.leading(1, 2, 3))
		m.propose(1, "a")
		for range 3 {
			release := disk.Hold(syncs, "")
			go func() { _, _ = m.rooms[1].q.Propose(t.Context(), log.NoEpoch, []byte("hangs")) }()
			time.Sleep(hangs)
			synctest.Wait()
			s := m.rooms[1].q.Status()
			require.False(t, s.Leading)
			require.Equal(t, partition.NoBroker, s.Leader)
			next := m.leading(2, 3)
			m.propose(next, "b")
			time.Sleep(time.Minute)
			release()
			synctest.Wait()
			require.False(t, m.rooms[1].q.Status().Leading, "not for one moment")
			time.Sleep(3 * time.Second)
			require.Equal(t, next, m.rooms[1].q.Status().Leader)
			require.NoError(t, m.rooms[next].q.Transfer(t.Context(), 1))
			require.Equal(t, partition.BrokerID(1), m.leading(1, 2, 3))
		}
		m.stopAll(1, 2, 3)
	})
}

// The syncs of a voter's disk hang while it is to end. Callers get their answers at once, and Run
// returns when the disk answers.
func TestAQuorumEndsWhileItsDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachineRoom(t, 1)
		disk := logtest.NewDisk(log.NewMemFS())
		m.rooms[1].fs = disk
		m.start(1)
		m.propose(1, "a")
		release := disk.Hold(syncs, "")
		proposed := make(chan error, 1)
		go func() {
			_, err := m.rooms[1].q.Propose(t.Context(), log.NoEpoch, []byte("b"))
			proposed <- err
		}()
		synctest.Wait()
		m.rooms[1].cancel()
		require.ErrorIs(t, <-proposed, ErrOutcomeUnknown)
		_, err := m.rooms[1].q.Propose(t.Context(), log.NoEpoch, []byte("c"))
		require.ErrorIs(t, err, ErrClosed)
		synctest.Wait()
		require.Empty(t, m.rooms[1].ended)
		release()
		require.NoError(t, <-m.rooms[1].ended)
		require.Empty(t, disk.Handles())
	})
}
