package quorum

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Each disk operation of a snapshot in turn, other than a sync, fails with ENOSPC. The voter must
// keep its log, continue to save state and entries, and be able to take a snapshot later.
func TestSaveSnapshotRecoversFromFullDisk(t *testing.T) {
	passed := 0
	for n := 1; n <= 20; n++ {
		disk := logtest.NewDisk(log.NewMemFS())
		s := newMemberStorage(t, disk)
		var entries []*pb.Entry
		for i := uint64(1); i <= 30; i++ {
			entries = append(entries, newEntry(i, 1, fmt.Sprint("entry ", i)))
		}
		require.NoError(t, s.save(hardState(1, 0, 10), entries[:20]))
		require.NoError(t, s.saveSnapshot(snapshotAt(5, 1), 12))
		end := disk.Inject(logtest.Fault{Op: logtest.Create | logtest.Write | logtest.Truncate | logtest.Rename | logtest.Remove, Nth: n, Err: syscall.ENOSPC})
		err := s.saveSnapshot(snapshotAt(15, 1), 3)
		end()
		if err != nil {
			require.True(t, log.NoRoom(err), "call %d: %v", n, err)
			passed++
		}
		require.NoError(t, s.err)
		require.NoError(t, s.save(hardState(2, 3, 15), []*pb.Entry{newEntry(21, 2, "entry 21")}))
		first, _ := s.FirstIndex()
		for i := first; i <= 21; i++ {
			got, err := s.Entries(i, i+1, 1)
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint("entry ", i), string(got[0].GetData()))
		}
		require.NoError(t, s.saveSnapshot(snapshotAt(18, 1), 3))
		first, _ = s.FirstIndex()
		require.EqualValues(t, 19, first)
		require.NoError(t, disk.PowerFail(nil))
		s, err = openStorage(storageConfig(disk))
		require.NoError(t, err, "call %d", n)
		require.Equal(t, entryID{18, 1}, s.snap.entryID)
		require.EqualValues(t, 21, s.lastIndex())
		require.NoError(t, s.close())
	}
	require.Greater(t, passed, 4)
}

func TestSyncFailureOnFullDiskIsPermanent(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	require.NoError(t, s.save(hardState(1, 0, 10), []*pb.Entry{newEntry(1, 1, "a"), newEntry(2, 1, "b")}))
	disk.FailNth(logtest.Sync, 1, syscall.ENOSPC)
	require.ErrorIs(t, s.saveSnapshot(snapshotAt(1, 1), 0), log.ErrFailed)
	require.ErrorIs(t, s.save(hardState(2, 0, 10), nil), log.ErrFailed)
}

// countCreates counts the attempts to create a file whose name matches pattern.
func countCreates(disk *logtest.Disk, pattern string) *int {
	n := new(int)
	disk.Before(func(op logtest.Op, name string) {
		if ok, _ := filepath.Match(pattern, filepath.Base(name)); ok && op == logtest.Create {
			*n++
		}
	})
	return n
}

// failWritesWithENOSPC fails all writes to files that match pattern, until end is called.
func failWritesWithENOSPC(disk *logtest.Disk, pattern string) (end func()) {
	return disk.Inject(logtest.Fault{Op: logtest.Write, Name: pattern, Every: 1, Err: syscall.ENOSPC})
}

// No voter has disk space for snapshots. The quorum keeps working, its log grows, and snapshots are
// retried at a limited rate until there is space.
func TestQuorumRetriesSnapshotsOnFullDisk(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " voters"), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 31)
			r := newEngineSim(t, 31, n)
			r.setSnapshotLimits(16<<10, 2)
			var ends []func()
			var tries []*int
			var texts []*strings.Builder
			for _, h := range r.brokers {
				texts = append(texts, h.captureLog())
				tries = append(tries, countCreates(h.disk, "*.snap.tmp"))
				ends = append(ends, failWritesWithENOSPC(h.disk, "*.snap.tmp"))
			}
			r.startAll()
			for i := range 200 { // 40 KiB in total
				r.proposeUntilCommitted(fmt.Sprintf("entry %d %0200d", i, i))
			}
			r.awaitConvergence(time.Minute)
			for i, h := range r.brokers {
				require.Zero(t, h.engine.storage.lastCompactedEntry.index, "no entries may be deleted")
				require.Positive(t, *tries[i])
				require.LessOrEqual(t, *tries[i], 1+32<<10/(1<<10), "retries must be rate limited")
				require.Equal(t, *tries[i], strings.Count(texts[i].String(), "level=WARN"), texts[i].String())
				ends[i]()
			}
			for i := range 8 { // enough bytes to trigger the next attempt
				r.proposeUntilCommitted(fmt.Sprintf("entry %d %0200d", i, i))
			}
			all := r.awaitConvergence(time.Minute)
			for _, h := range r.brokers {
				require.Greater(t, h.engine.storage.lastCompactedEntry.index, uint64(150))
				h.crash(true)
			}
			r.startAll()
			r.proposeUntilCommitted("after")
			require.Equal(t, all, r.awaitConvergence(time.Minute)[:len(all)])
		})
	}
}

// A lagging voter has no disk space for the leader's snapshot. It remains a follower, retries the
// download at a limited rate, and catches up once there is space.
func TestVoterRetriesSnapshotDownloadOnFullDisk(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 32)
	r := newEngineSim(t, 32, 3)
	r.setSnapshotLimits(2<<10, 2)
	r.startAll()
	r.proposeUntilCommitted("first")
	r.awaitConvergence(time.Minute)
	lagging := r.brokers[r.leader().cfg.Self%3]
	lagging.crash(true)
	for i := range 100 {
		r.proposeUntilCommitted(fmt.Sprintf("entry %d %0100d", i, i))
	}
	text := lagging.captureLog()
	tries := countCreates(lagging.disk, "*.snap.new.tmp")
	end := failWritesWithENOSPC(lagging.disk, "*.snap.new.tmp")
	lagging.start()
	r.advanceTime(30 * time.Second)
	require.NoError(t, lagging.engine.err)
	require.Equal(t, Follower, lagging.engine.Status().Role)
	require.GreaterOrEqual(t, *tries, 3)
	require.LessOrEqual(t, *tries, 7, "want one attempt per five seconds")
	require.Contains(t, text.String(), `level=WARN msg="metadata snapshot refused by the disk`)
	end()
	r.proposeUntilCommitted("more")
	r.awaitConvergence(time.Minute)
	require.Equal(t, 1, lagging.snapshotRestoreCount)
	names, err := lagging.disk.ReadDir("quorum")
	require.NoError(t, err)
	for _, name := range names {
		require.False(t, strings.Contains(name, stagedSnapshotSuffix) || strings.Contains(name, ".tmp"), "%v", names)
	}
}

// A snapshot that was staged but not installed before a crash is removed at the next start.
func TestOpenRemovesDownloadedButUninstalledSnapshot(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	require.NoError(t, s.save(hardState(2, 0, 0), []*pb.Entry{newEntry(1, 1, "a")}))
	require.NoError(t, s.stageSnapshot(snapshotAt(9, 2)))
	require.NoError(t, s.stageSnapshot(snapshotAt(10, 2)), "replaces the previously staged snapshot")
	disk.Fail(errors.New("dead"))
	disk.Revive()
	names, err := disk.ReadDir(quorumPath)
	require.NoError(t, err)
	require.Contains(t, names, snapshotAt(10, 2).snapshotFileName()+stagedSnapshotSuffix)
	require.NotContains(t, names, snapshotAt(9, 2).snapshotFileName()+stagedSnapshotSuffix)
	s, err = openStorage(storageConfig(disk))
	require.NoError(t, err)
	require.Zero(t, s.snap.index)
	names, err = disk.ReadDir(quorumPath)
	require.NoError(t, err)
	require.NotContains(t, names, snapshotAt(10, 2).snapshotFileName()+stagedSnapshotSuffix)
	require.NoError(t, s.close())
}
