package quorum

import (
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

// The bytes below match files that are already on users' disks. If this test fails, bump
// snapshotVersion; do not edit want.
func TestSnapshotEncodingMatchesGoldenBytes(t *testing.T) {
	s := snapshot{
		entryID: entryID{258, 7}, cluster: partition.UUID{0: 0xAA, 15: 1}, state: []byte("state"),
		membership: membership{
			voters:   []Member{{ID: 2, Directory: partition.UUID{0: 0xBB}, Addr: "a:1"}, {ID: 1, Directory: partition.UUID{0: 0xCC}}},
			learners: []Member{{ID: 3, Directory: partition.UUID{0: 0xDD}, Addr: "b"}},
		},
	}
	const want = "aa000000000000000000000000000001" + "0000000000000102" + "0000000000000007" +
		"02" + "00000002" + "bb000000000000000000000000000000" + "03613a31" +
		"00000001" + "cc000000000000000000000000000000" + "00" +
		"01" + "00000003" + "dd000000000000000000000000000000" + "0162" +
		"06" + "7374617465"
	require.Equal(t, want, hex.EncodeToString(encodeSnapshot(s)))
	require.Equal(t, "00000000000000000258-0000000007.snap", s.snapshotFileName())
	back, err := decodeSnapshot(encodeSnapshot(s))
	require.NoError(t, err)
	require.Equal(t, s, back)
}

func FuzzSnapshot(f *testing.F) {
	f.Add(encodeSnapshot(snapshotAt(5, 2)))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeSnapshot(b)
		if err != nil {
			return
		}
		back, err := decodeSnapshot(encodeSnapshot(s))
		require.NoError(t, err)
		require.Equal(t, s, back)
	})
}

func snapshotAt(index, term uint64) snapshot {
	f := threeVoterCluster()
	return snapshot{entryID: entryID{index, term}, cluster: f.Cluster, membership: initialMembership(f), state: []byte(fmt.Sprint("state at ", index))}
}

// Power fails at each disk operation in turn while a voter appends, takes snapshots and installs a
// downloaded one. The voter must recover with the old or the new snapshot, and with every entry
// that it has acknowledged.
func TestSnapshotsSurvivePowerCuts(t *testing.T) {
	at := 1
	for ; ; at++ {
		disk := logtest.NewDisk(log.NewMemFS())
		disk.Crash(at)
		done, err := runSnapshotScript(disk)
		if err == nil {
			break
		}
		require.ErrorIs(t, err, logtest.ErrCrashed, "call %d", at)
		require.NoError(t, disk.PowerFail(nil))
		s, err := openStorage(storageConfig(disk))
		require.NoError(t, err, "call %d, after step %d", at, done)
		first, _ := s.FirstIndex()
		require.LessOrEqual(t, first, s.snap.index+1, "call %d", at)
		require.GreaterOrEqual(t, s.lastIndex(), s.snap.index)
		if done >= 0 {
			want := wantIndexesAfterSnapshotSteps[done]
			require.GreaterOrEqual(t, s.lastIndex(), want.last, "call %d: acknowledged entries were lost", at)
			require.GreaterOrEqual(t, s.snap.index, want.snap, "call %d", at)
		}
		for i := first; i <= s.lastIndex(); i++ {
			entries, err := s.Entries(i, i+1, 1<<20)
			require.NoError(t, err)
			term, err := s.Term(i)
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint("entry ", i, " of ", term), string(entries[0].GetData()))
		}
		if s.snap.index > 0 {
			require.Equal(t, fmt.Sprint("state at ", s.snap.index), string(s.snap.state))
			hard, _, err := s.InitialState()
			require.NoError(t, err)
			require.GreaterOrEqual(t, hard.GetCommit(), s.snap.index)
		}
		_, err = s.Term(first - 1)
		require.NoError(t, err, "call %d: the term before the first", at)
		require.NoError(t, s.close())
		names, err := disk.ReadDir(filepath.Join("data", "quorum"))
		require.NoError(t, err)
		require.LessOrEqual(t, strings.Count(strings.Join(names, " "), snapshotSuffix), 1, "%v", names)
	}
	require.Greater(t, at, 60)
}

// wantIndexesAfterSnapshotSteps lists the last index and the snapshot index that must be durable
// after each step of runSnapshotScript.
var wantIndexesAfterSnapshotSteps = []struct{ last, snap uint64 }{
	{0, 0}, {20, 0}, {20, 12}, {30, 12}, {30, 25}, {100, 100}, {110, 100}, {110, 105},
}

func runSnapshotScript(fs log.FS) (done int, err error) {
	s, err := openStorage(storageConfig(fs))
	if err != nil {
		return -1, err
	}
	write := func(from, to, term uint64) error {
		var entries []*pb.Entry
		for i := from; i <= to; i++ {
			entries = append(entries, newEntry(i, term, fmt.Sprint("entry ", i, " of ", term)))
		}
		return s.save(hardState(term, 1, from-1), entries)
	}
	steps := []func() error{
		func() error {
			return s.persistState(durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1)})
		},
		func() error { return write(1, 20, 2) },
		func() error { return s.saveSnapshot(snapshotAt(12, 2), 5) },
		func() error { return write(21, 30, 2) },
		func() error { return s.saveSnapshot(snapshotAt(25, 2), 8) },
		func() error {
			snap := snapshotAt(100, 4)
			return errors.Join(s.stageSnapshot(snap), s.saveAll(hardState(4, 0, 100), &snap, nil))
		},
		func() error { return write(101, 110, 5) },
		func() error { return s.saveSnapshot(snapshotAt(105, 5), 1000) },
	}
	for i, step := range steps {
		if err := step(); err != nil {
			return i - 1, err
		}
	}
	return len(steps) - 1, s.close()
}

func TestFrequentSnapshotsLeaveTwoSegments(t *testing.T) {
	s := newMemberStorage(t, log.NewMemFS())
	for i := uint64(1); i <= 30; i++ {
		require.NoError(t, s.save(hardState(2, 0, i), []*pb.Entry{newEntry(i, 2, "")}))
		require.NoError(t, s.saveSnapshot(snapshotAt(i, 2), 4))
		require.LessOrEqual(t, len(s.log.Segments()), 2)
	}
	require.Greater(t, s.log.Segments()[0].Base, log.Offset(20))
	require.NoError(t, s.close())
}

// A snapshot of a higher term replaces uncommitted entries. Wherever power fails, none of those
// entries may be considered committed after recovery.
func TestInterruptedSnapshotInstallDoesNotCommitReplacedEntries(t *testing.T) {
	for at, crashed := 1, true; crashed; at++ {
		disk := logtest.NewDisk(log.NewMemFS())
		s := newMemberStorage(t, disk)
		var entries []*pb.Entry
		for i := uint64(1); i <= 30; i++ {
			entries = append(entries, newEntry(i, 1, "entry"))
		}
		require.NoError(t, s.save(hardState(1, 0, 10), entries))
		disk.Crash(at)
		snap := snapshotAt(20, 3)
		err := s.saveAll(hardState(4, 0, 20), &snap, nil)
		crashed = err != nil
		if crashed {
			require.ErrorIs(t, err, logtest.ErrCrashed, "call %d", at)
		}
		require.NoError(t, disk.PowerFail(nil))
		s, err = openStorage(storageConfig(disk))
		require.NoError(t, err)
		if s.snap.index == 0 {
			require.EqualValues(t, 10, s.state.Commit, "call %d", at)
			continue
		}
		require.Equal(t, snap.entryID, s.snap.entryID)
		require.EqualValues(t, 20, s.lastIndex())
	}
}

// Each case damages the files of a voter that has a snapshot at index 12 and the entries 13 to 20.
func TestOpenRejectsDamagedSnapshot(t *testing.T) {
	dir := filepath.Join("data", "quorum")
	name := filepath.Join(dir, snapshotAt(12, 2).snapshotFileName())
	tests := []struct {
		name   string
		damage func(*testing.T, log.FS)
		want   error
	}{
		{"undamaged", func(*testing.T, log.FS) {}, nil},
		{"lost", func(t *testing.T, fs log.FS) { require.NoError(t, fs.Remove(name)) }, ErrCorrupt},
		{"bit flipped", func(t *testing.T, fs log.FS) { flipBit(t, fs, name, 40) }, ErrCorrupt},
		{"renamed", func(t *testing.T, fs log.FS) {
			require.NoError(t, fs.Rename(name, filepath.Join(dir, entryID{13, 2}.snapshotFileName())))
		}, ErrCorrupt},
		{"of another cluster", func(t *testing.T, fs log.FS) {
			s := snapshotAt(12, 2)
			s.cluster = partition.UUID{1}
			require.NoError(t, log.WriteFile(fs, name, snapshotMagic, snapshotVersion, encodeSnapshot(s)))
		}, ErrCorrupt},
		{"of a newer release", func(t *testing.T, fs log.FS) {
			require.NoError(t, log.WriteFile(fs, name, snapshotMagic, snapshotVersion+1, nil))
		}, log.ErrNewer},
		{"of a term above the persisted term", func(t *testing.T, fs log.FS) {
			s := snapshotAt(12, 9)
			require.NoError(t, log.WriteFile(fs, filepath.Join(dir, s.snapshotFileName()), snapshotMagic, snapshotVersion, encodeSnapshot(s)))
		}, ErrCorrupt},
		{"log lost", func(t *testing.T, fs log.FS) {
			names, err := fs.ReadDir(filepath.Join(dir, logDirName))
			require.NoError(t, err)
			for _, n := range names {
				require.NoError(t, fs.Remove(filepath.Join(dir, logDirName, n)))
			}
		}, ErrCorrupt},
		{"leftover temporary file", func(t *testing.T, fs log.FS) {
			_, err := fs.Create(filepath.Join(dir, entryID{20, 2}.snapshotFileName()) + ".tmp")
			require.NoError(t, err)
		}, nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fs := log.NewMemFS()
			s := newMemberStorage(t, fs)
			var entries []*pb.Entry
			for i := uint64(1); i <= 20; i++ {
				entries = append(entries, newEntry(i, 2, "entry"))
			}
			require.NoError(t, s.save(hardState(2, 0, 0), entries))
			require.NoError(t, s.saveSnapshot(snapshotAt(12, 2), 5))
			require.Equal(t, entryID{12, 2}, s.lastCompactedEntry)
			require.NoError(t, s.close())
			tt.damage(t, fs)
			s, err := openStorage(storageConfig(fs))
			if tt.want != nil {
				require.ErrorIs(t, err, tt.want)
				return
			}
			require.NoError(t, err)
			require.Equal(t, entryID{12, 2}, s.snap.entryID)
			require.NoError(t, s.close())
		})
	}
}

// A failure to read a snapshot counts as corruption only if its bytes are wrong. The distinction
// from an I/O error matters, because a corrupt voter has to rejoin under a new identity.
func TestReadingSnapshotDistinguishesCorruptionFromIOError(t *testing.T) {
	for _, corrupt := range []bool{true, false} {
		disk := logtest.NewDisk(log.NewMemFS())
		s := newMemberStorage(t, disk)
		require.NoError(t, s.save(hardState(2, 0, 1), []*pb.Entry{newEntry(1, 2, "entry")}))
		require.NoError(t, s.saveSnapshot(snapshotAt(1, 2), 5))
		require.NoError(t, s.close())
		if corrupt {
			flipBit(t, disk, filepath.Join("data", "quorum", entryID{1, 2}.snapshotFileName()), 40)
		} else {
			disk.Inject(logtest.Fault{Op: logtest.Open, Name: "0*.snap", Err: errDisk})
		}
		_, err := openStorage(storageConfig(disk))
		require.Error(t, err)
		require.Equal(t, corrupt, errors.Is(err, ErrCorrupt), "%v", err)
	}
}

// A voter is offline while the entries that it lacks are deleted. It downloads a snapshot of
// several chunks and continues from it, also after a restart.
func TestLaggingVoterDownloadsSnapshot(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, n := range []int{3, 5} {
		for _, loss := range []int{0, 6} {
			t.Run(fmt.Sprint(n, " voters, loss ", loss), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, 3)
				r := newEngineSim(t, 3, n)
				r.setSnapshotLimits(200<<10, 3)
				r.startAll()
				r.proposeUntilCommitted("first")
				r.awaitConvergence(time.Minute)
				lagging := r.brokers[n-1]
				lagging.crash(false)
				long := strings.Repeat("x", 50<<10)
				for i := range 20 {
					r.proposeUntilCommitted(fmt.Sprint(i, long))
				}
				require.Greater(t, r.leader().engine.storage.lastCompactedEntry.index, uint64(10))
				r.dropOneMessageIn = loss
				lagging.start()
				r.proposeUntilCommitted("second")
				all := r.awaitConvergence(5 * time.Minute)
				require.Len(t, all, len(r.leader().appliedEntries))
				require.Equal(t, "second", all[len(all)-1])
				require.Equal(t, 1, lagging.snapshotRestoreCount, "the voter must restore the leader's snapshot")
				r.dropOneMessageIn = 0
				lagging.crash(true)
				lagging.start()
				require.Equal(t, 1, lagging.snapshotRestoreCount, "the voter must restore its stored snapshot")
				r.proposeUntilCommitted("third")
				r.awaitConvergence(time.Minute)
			})
		}
	}
}

// All voters restart from their snapshots and the entries that follow them.
func TestVotersRestoreStateFromSnapshotsAfterRestart(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " voters"), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 4)
			r := newEngineSim(t, 4, n)
			r.setSnapshotLimits(300, 2)
			r.startAll()
			for i := range 60 {
				r.proposeUntilCommitted(fmt.Sprint("entry ", i))
			}
			before := r.awaitConvergence(time.Minute)
			for _, h := range r.brokers {
				require.Greater(t, h.engine.storage.lastCompactedEntry.index, uint64(30))
				h.crash(true)
			}
			r.startAll()
			r.proposeUntilCommitted("after")
			after := r.awaitConvergence(time.Minute)
			require.Equal(t, before, after[:len(before)])
			for _, h := range r.brokers {
				require.Equal(t, 1, h.snapshotRestoreCount)
			}
		})
	}
}

// During a snapshot transfer the receiver crashes, the sender crashes, or the network drops all
// messages. The receiver must eventually get a snapshot.
func TestInterruptedSnapshotTransferIsRetried(t *testing.T) {
	sample.Heavy(t)
	for _, who := range []string{"receiver", "sender", "nobody"} {
		t.Run(who, func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 15)
			r := newEngineSim(t, 15, 3)
			r.setSnapshotLimits(200<<10, 3)
			r.startAll()
			r.proposeUntilCommitted("first")
			lagging := r.brokers[r.awaitLeader(time.Minute).cfg.Self%3]
			lagging.crash(false)
			for i := range 30 {
				r.proposeUntilCommitted(fmt.Sprint(i, strings.Repeat("x", 50<<10)))
			}
			lagging.start()
			r.runUntil(time.Minute, func() bool {
				return lagging.engine.snapshotDownload != nil && len(lagging.engine.snapshotDownload.data) > 0
			})
			sender := r.leader()
			switch who {
			case "receiver":
				lagging.crash(true)
				lagging.start()
			case "sender":
				sender.crash(true)
				r.advanceTime(3 * time.Second)
				sender.start()
			case "nobody": // the failure report is lost too
				r.isolatedBrokers[lagging.cfg.Self] = true
				r.advanceTime(800 * time.Millisecond)
				delete(r.isolatedBrokers, lagging.cfg.Self)
			}
			r.proposeUntilCommitted("second")
			r.awaitConvergence(time.Minute)
			require.Equal(t, 1, lagging.snapshotRestoreCount)
		})
	}
}
