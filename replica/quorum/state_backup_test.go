package quorum

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

var (
	quorumPath     = filepath.Join("data", "quorum")
	testBackupPath = quorumPath + stateBackupSuffix
)

// copyTree durably copies the directory dir from one file system to another.
func copyTree(t testing.TB, to, from log.FS, dir string) {
	t.Helper()
	names, err := from.ReadDir(dir)
	require.NoError(t, err)
	require.NoError(t, to.MkdirAll(dir))
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, err := from.ReadDir(path); err == nil {
			copyTree(t, to, from, path)
			continue
		}
		f, err := from.Open(path)
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		b := make([]byte, size)
		if size > 0 {
			_, err = f.ReadAt(b, 0)
			require.NoError(t, err)
		}
		require.NoError(t, f.Close())
		g, err := to.Create(path)
		require.NoError(t, err)
		_, err = g.WriteAt(b, 0)
		require.NoError(t, err)
		require.NoError(t, g.Sync())
		require.NoError(t, g.Close())
	}
	require.NoError(t, to.SyncDir(dir))
	require.NoError(t, to.SyncDir(filepath.Dir(dir)))
}

// In each case the quorum directory is copied, the voter does something, and the directory is
// replaced with the copy. If the voter persisted anything in between, it could now contradict its
// earlier messages, so it must not start.
func TestOpenRejectsOldCopyOfQuorumDirectory(t *testing.T) {
	reopen := func(t *testing.T, s *storage) *storage {
		require.NoError(t, s.close())
		again, err := openStorage(storageConfig(s.fs))
		require.NoError(t, err)
		return again
	}
	one := []*pb.Entry{newEntry(2, 2, "b")}
	tests := []struct {
		name string
		do   func(*testing.T, *storage) *storage
		want string // part of the error text, or empty if the voter may start
	}{
		{"nothing", func(_ *testing.T, s *storage) *storage { return s }, ""},
		{"was opened again", reopen, ""},
		{"saw a later term", func(t *testing.T, s *storage) *storage {
			require.NoError(t, s.save(hardState(3, 0, 0), nil))
			return s
		}, "knows of no term above 2"},
		{"voted", func(t *testing.T, s *storage) *storage {
			require.NoError(t, s.save(hardState(2, 7, 0), nil))
			return s
		}, "lacks its vote"},
		{"advanced its commit index", func(t *testing.T, s *storage) *storage {
			require.NoError(t, s.save(hardState(2, 0, 1), nil))
			return s
		}, "of the first 1 entries"},
		{"appended entries of the same term after a restart", func(t *testing.T, s *storage) *storage {
			s = reopen(t, s)
			require.NoError(t, s.save(nil, one))
			return s
		}, "of its life 1, and there were 2"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			disk, old := log.NewMemFS(), log.NewMemFS()
			s := newMemberStorage(t, disk)
			require.NoError(t, s.save(hardState(2, 0, 0), []*pb.Entry{newEntry(1, 2, "a")}))
			copyTree(t, old, disk, quorumPath)
			require.NoError(t, tt.do(t, s).close())
			require.NoError(t, logtest.RemoveTree(disk, quorumPath))
			copyTree(t, disk, old, quorumPath)

			s, err := openStorage(storageConfig(disk))
			if tt.want == "" {
				require.NoError(t, err)
				require.NoError(t, s.close())
				return
			}
			require.ErrorIs(t, err, ErrCorrupt)
			require.ErrorContains(t, err, quorumPath)
			require.ErrorContains(t, err, tt.want)
			require.ErrorContains(t, err, "put the newest directory back")
		})
	}
}

// A lost, damaged or outdated backup is harmless as long as the state file is intact.
func TestOpenRewritesLostOrDamagedStateFileBackup(t *testing.T) {
	for name, damage := range map[string]func(*testing.T, log.FS){
		"lost":    func(t *testing.T, fsys log.FS) { require.NoError(t, fsys.Remove(testBackupPath)) },
		"damaged": func(t *testing.T, fsys log.FS) { flipBit(t, fsys, testBackupPath, 30) },
		"old": func(t *testing.T, fsys log.FS) {
			old := durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1)}
			require.NoError(t, log.WriteFile(fsys, testBackupPath, stateBackupMagic, 1, encodeState(old)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := log.NewMemFS()
			s := newMemberStorage(t, disk)
			require.NoError(t, s.save(hardState(2, 3, 0), []*pb.Entry{newEntry(1, 2, "a")}))
			require.NoError(t, s.close())
			damage(t, disk)
			var text strings.Builder
			cfg := storageConfig(disk)
			cfg.Logger = slog.New(slog.NewTextHandler(&text, nil))
			s, err := openStorage(cfg)
			require.NoError(t, err)
			require.NoError(t, s.close())
			require.Equal(t, name == "damaged", strings.Contains(text.String(), "damaged and rewritten"), text.String())

			backup, err := readStateFile(disk, testBackupPath, stateBackupMagic)
			require.NoError(t, err)
			require.Equal(t, s.state, backup)
			require.NoError(t, logtest.RemoveTree(disk, quorumPath))
			_, err = openStorage(storageConfig(disk))
			require.ErrorContains(t, err, "up to term 2: it is gone")
		})
	}
}

func TestOpenRejectsUnreadableBackupWithoutStateFile(t *testing.T) {
	disk := log.NewMemFS()
	require.NoError(t, newMemberStorage(t, disk).close())
	require.NoError(t, logtest.RemoveTree(disk, quorumPath))
	flipBit(t, disk, testBackupPath, 30)
	_, err := openStorage(storageConfig(disk))
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, testBackupPath)

	require.NoError(t, log.WriteFile(disk, testBackupPath, stateBackupMagic, stateVersion+1, nil))
	_, err = openStorage(storageConfig(disk))
	require.ErrorIs(t, err, log.ErrNewer)
}

// The caller stores the directory ID. If that is lost while the quorum's files survive, the new
// identity must not use those files.
func TestOpenRejectsStateOfAnotherDirectoryID(t *testing.T) {
	disk := log.NewMemFS()
	require.NoError(t, newMemberStorage(t, disk).close())
	cfg := storageConfig(disk)
	cfg.Directory = testDirectoryID(9)
	_, err := openStorage(cfg)
	require.ErrorIs(t, err, ErrIdentity)
	require.ErrorContains(t, err, fmt.Sprint("directory ", testDirectoryID(1)))
	require.ErrorContains(t, err, "move "+quorumPath+" aside")
	require.NoError(t, logtest.RemoveTree(disk, quorumPath))
	s, err := openStorage(cfg)
	require.NoError(t, err)
	require.NoError(t, s.close())
}

// A process crashes before it has synced the backup's directory entry. The next process sees the
// file, and must sync it before relying on it.
func TestOpenSyncsStateBackupThatCrashLeftUnsynced(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s, err := openStorage(storageConfig(disk))
	require.NoError(t, err)
	disk.Inject(logtest.Fault{Op: logtest.SyncDir, Name: "data", Err: errDisk})
	require.ErrorIs(t, s.persistState(durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1)}), errDisk)
	disk.Fail(errDisk)
	disk.Revive()

	s, err = openStorage(storageConfig(disk))
	require.NoError(t, err)
	require.NoError(t, s.close())
	require.NoError(t, disk.PowerFail(nil))
	backup, err := readStateFile(disk, testBackupPath, stateBackupMagic)
	require.NoError(t, err)
	require.Equal(t, threeVoterCluster(), backup.initialCluster)
}
