package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func storageConfig(fs log.FS) Config {
	return Config{Self: 1, Directory: testDirectoryID(1), Dir: filepath.Join("data", "quorum"), FS: fs, Logger: slog.New(slog.DiscardHandler)}
}

func threeVoterCluster() initialCluster { return memberHello(1, 1, 1, 2, 3).initialCluster }

// newMemberStorage returns the storage of voter 1 of 3, with an empty log.
func newMemberStorage(t *testing.T, fs log.FS) *storage {
	s, err := openStorage(storageConfig(fs))
	require.NoError(t, err)
	require.NoError(t, s.persistState(durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1)}))
	return s
}

func hardState(term, vote, commit uint64) *pb.HardState {
	return &pb.HardState{Term: new(term), Vote: new(vote), Commit: new(commit)}
}

// save is saveAll without a snapshot.
func (s *storage) save(hard *pb.HardState, entries []*pb.Entry) error {
	return s.saveAll(hard, nil, entries)
}

func requireEntries(t *testing.T, want, got []*pb.Entry) {
	t.Helper()
	require.Len(t, got, len(want))
	for i := range want {
		require.True(t, proto.Equal(want[i], got[i]), "entry %d: %v, want %v", i, got[i], want[i])
	}
}

func TestStorageStartsAtIndexOne(t *testing.T) {
	s := newMemberStorage(t, log.NewMemFS())
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	require.EqualValues(t, 1, first)
	require.EqualValues(t, 0, last)
	term, err := s.Term(0)
	require.NoError(t, err)
	require.Zero(t, term)
	_, err = s.Term(1)
	require.ErrorIs(t, err, raft.ErrUnavailable)
	_, err = s.Entries(0, 1, 10)
	require.ErrorIs(t, err, raft.ErrCompacted)
	_, err = s.Entries(1, 2, 10)
	require.ErrorIs(t, err, raft.ErrUnavailable)
	_, conf, err := s.InitialState()
	require.NoError(t, err)
	require.Len(t, conf.GetVoters(), 3)
}

// If the log did not record that its entries are synced, recovery would mistake a flipped bit for a
// torn write.
func TestOpenDoesNotMistakeCorruptionForTornWrite(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	require.NoError(t, s.save(hardState(1, 0, 0), []*pb.Entry{newEntry(1, 1, "a")}))
	require.NoError(t, s.save(nil, []*pb.Entry{newEntry(2, 1, "b")}))
	end, err := s.log.Size()
	require.NoError(t, err)
	require.NoError(t, disk.PowerFail(nil))
	require.NoError(t, disk.FlipBit(filepath.Join("data", "quorum", logDirName, fmt.Sprintf("%020d.log", 1)), end-1, 0))
	_, err = openStorage(storageConfig(disk))
	require.ErrorIs(t, err, log.ErrCorrupt)
}

// Random saves, truncations and reopens must leave the storage equal to a slice of entries.
func TestStorageMatchesInMemoryLogUnderRandomOperations(t *testing.T) {
	for seed := range sample.Of(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(uint64(seed), 2))
			fs := log.NewMemFS()
			s := newMemberStorage(t, fs)
			var model []*pb.Entry
			term, commit := uint64(1), uint64(0)
			for range 150 {
				switch rng.IntN(10) {
				case 0:
					term++
				case 1:
					require.NoError(t, s.close())
					var err error
					s, err = openStorage(storageConfig(fs))
					require.NoError(t, err)
				case 2:
					commit += rng.Uint64N(uint64(len(model)) - commit + 1)
				case 3:
					require.NoError(t, s.rewriteLog())
				}
				from := uint64(len(model))
				if rng.IntN(4) == 0 {
					from -= rng.Uint64N(from - commit + 1)
				}
				model = model[:from:from]
				var entries []*pb.Entry
				for range rng.IntN(8) {
					e := newEntry(uint64(len(model))+1, term, strings.Repeat("x", rng.IntN(3)*rng.IntN(2000)))
					if rng.IntN(10) == 0 {
						e.Type = pb.EntryConfChangeV2.Enum()
					}
					entries, model = append(entries, e), append(model, e)
				}
				if len(entries) == 0 && s.lastIndex() > from {
					model = readAll(t, s) // nothing was overwritten, so undo the model's truncation
					continue
				}
				require.NoError(t, s.save(hardState(term, 0, commit), entries))
				require.EqualValues(t, len(model), s.lastIndex())
				requireEntries(t, model, readAll(t, s))
				for _, e := range model {
					got, err := s.Term(e.GetIndex())
					require.NoError(t, err)
					require.Equal(t, e.GetTerm(), got)
				}
			}
		})
	}
}

func readAll(t *testing.T, s *storage) []*pb.Entry {
	t.Helper()
	var all []*pb.Entry
	for next := uint64(1); next <= s.lastIndex(); {
		some, err := s.Entries(next, s.lastIndex()+1, 3000)
		require.NoError(t, err)
		require.NotEmpty(t, some)
		all = append(all, some...)
		next += uint64(len(some))
	}
	return all
}

func TestStorageReturnsAtLeastOneEntryDespiteSizeLimit(t *testing.T) {
	s := newMemberStorage(t, log.NewMemFS())
	require.NoError(t, s.save(hardState(1, 0, 0), []*pb.Entry{newEntry(1, 1, "aaaa"), newEntry(2, 1, "bbbb")}))
	got, err := s.Entries(1, 3, 0)
	require.NoError(t, err)
	require.Len(t, got, 1)
	got, err = s.Entries(1, 3, 1<<40)
	require.NoError(t, err)
	require.Len(t, got, 2)
	got, err = s.Entries(1, 2, 1<<40)
	require.NoError(t, err)
	require.Len(t, got, 1)
}

// Each case damages the files of a voter that has ten entries of term 2, five of them committed.
// The voter must refuse to start.
func TestOpenRejectsDamagedStateOrLog(t *testing.T) {
	state, logDir := filepath.Join("data", "quorum", stateFileName), filepath.Join("data", "quorum", logDirName)
	keep := func(k durableState) func(*testing.T, log.FS) {
		return func(t *testing.T, fs log.FS) {
			require.NoError(t, log.WriteFile(fs, state, stateMagic, stateVersion, encodeState(k)))
		}
	}
	base := durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1), Term: 2, Commit: 5}
	tests := []struct {
		name   string
		damage func(*testing.T, log.FS)
		want   error
	}{
		{"undamaged", func(*testing.T, log.FS) {}, nil},
		{"state lost", func(t *testing.T, fs log.FS) { require.NoError(t, fs.Remove(state)) }, ErrCorrupt},
		{"bit of the state flipped", func(t *testing.T, fs log.FS) { flipBit(t, fs, state, 20) }, ErrCorrupt},
		{"bit of an entry flipped", func(t *testing.T, fs log.FS) {
			names, err := fs.ReadDir(logDir)
			require.NoError(t, err)
			for _, name := range names {
				if strings.HasSuffix(name, ".log") {
					flipBit(t, fs, filepath.Join(logDir, name), 70)
				}
			}
		}, ErrCorrupt},
		{"log lost", func(t *testing.T, fs log.FS) {
			names, err := fs.ReadDir(logDir)
			require.NoError(t, err)
			for _, name := range names {
				require.NoError(t, fs.Remove(filepath.Join(logDir, name)))
			}
		}, ErrCorrupt},
		{"committed more than the log has", keep(durableState{initialCluster: base.initialCluster, Self: 1, Directory: base.Directory, Term: 2, Commit: 11}), ErrCorrupt},
		{"entries of a later term", keep(durableState{initialCluster: base.initialCluster, Self: 1, Directory: base.Directory, Term: 1, Commit: 5}), ErrCorrupt},
		{"state of a voter that is not listed", keep(durableState{Cluster: base.Cluster, Members: base.Members[1:], Self: 1, Directory: base.Directory, Term: 2}), ErrCorrupt},
		{"state of another directory", keep(durableState{initialCluster: base.initialCluster, Self: 1, Directory: testDirectoryID(9), Term: 2}), ErrIdentity},
		{"state of another broker", keep(durableState{initialCluster: base.initialCluster, Self: 2, Directory: testDirectoryID(2), Term: 2}), ErrIdentity},
		{"state of a newer release", func(t *testing.T, fs log.FS) {
			require.NoError(t, log.WriteFile(fs, state, stateMagic, stateVersion+1, []byte{1}))
		}, log.ErrNewer},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fs := log.NewMemFS()
			s := newMemberStorage(t, fs)
			var entries []*pb.Entry
			for i := uint64(1); i <= 10; i++ {
				entries = append(entries, newEntry(i, 2, "entry"))
			}
			require.NoError(t, s.save(hardState(2, 0, 0), entries))
			require.NoError(t, s.save(hardState(2, 0, 5), nil))
			require.NoError(t, s.close())
			tt.damage(t, fs)
			s, err := openStorage(storageConfig(fs))
			if tt.want == nil {
				require.NoError(t, err)
				require.NoError(t, s.close())
				return
			}
			require.ErrorIs(t, err, tt.want)
		})
	}
}

// The log is initialized before any state is persisted, so a member without a log has lost it. This
// holds even if no entry is known to be committed, because the leader may have counted this voter's
// acknowledgements.
func TestOpenDetectsLogLostBeforeFirstCommit(t *testing.T) {
	fs := log.NewMemFS()
	s := newMemberStorage(t, fs)
	require.NoError(t, s.save(hardState(1, 2, 0), []*pb.Entry{newEntry(1, 1, "")}))
	require.NoError(t, s.close())
	logDir := filepath.Join("data", "quorum", logDirName)
	names, err := fs.ReadDir(logDir)
	require.NoError(t, err)
	for _, name := range names {
		require.NoError(t, fs.Remove(filepath.Join(logDir, name)))
	}
	_, err = openStorage(storageConfig(fs))
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "no log")
}

func flipBit(t *testing.T, fs log.FS, name string, at int64) {
	f, err := fs.Open(name)
	require.NoError(t, err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, at)
	require.NoError(t, err)
	b[0] ^= 4
	_, err = f.WriteAt(b, at)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

func TestStorageRejectsEntriesThatViolateInvariants(t *testing.T) {
	tests := []struct {
		name    string
		entries []*pb.Entry
	}{
		{"gap", []*pb.Entry{newEntry(12, 2, "a")}},
		{"overwrites a committed entry", []*pb.Entry{newEntry(5, 2, "a")}},
		{"entry above the persisted term", []*pb.Entry{newEntry(11, 3, "a")}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newMemberStorage(t, log.NewMemFS())
			var entries []*pb.Entry
			for i := uint64(1); i <= 10; i++ {
				entries = append(entries, newEntry(i, 2, "entry"))
			}
			require.NoError(t, s.save(hardState(2, 0, 0), entries))
			require.NoError(t, s.save(hardState(2, 0, 5), nil))
			err := s.save(nil, tt.entries)
			require.Error(t, err)
			require.Equal(t, err, s.save(nil, nil), "the first error is final")
		})
	}
}

var errDisk = errors.New("disk on fire")

// A brokenFS fails every Create while broken is set.
type brokenFS struct {
	log.FS
	broken bool
}

func (b *brokenFS) Create(name string) (log.File, error) {
	if b.broken {
		return nil, errDisk
	}
	return b.FS.Create(name)
}

func TestStorageRejectsTermAboveMaximum(t *testing.T) {
	s := newMemberStorage(t, log.NewMemFS())
	require.ErrorContains(t, s.save(hardState(maxTerm+1, 0, 0), nil), "term")
}

func TestStateWriteFailureIsPermanent(t *testing.T) {
	fs := &brokenFS{FS: log.NewMemFS()}
	s := newMemberStorage(t, fs)
	fs.broken = true
	require.ErrorIs(t, s.save(hardState(1, 1, 0), nil), errDisk)
	fs.broken = false
	require.ErrorIs(t, s.save(hardState(1, 1, 0), nil), errDisk)
	require.Equal(t, partition.UUID{0: 0xC, 15: 1}, s.state.Cluster)
	require.Zero(t, s.state.Vote, "the vote must not be recorded")
}

// Corruption found while the voter runs is reported in the same way as corruption found at startup.
func TestStorageWrapsRuntimeCorruptionInCorruptError(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	err := s.recordFatalError(fmt.Errorf("shorten the log: %w", &log.CorruptError{File: "a.log", Offset: 30, Reason: "epoch"}))
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorIs(t, err, log.ErrCorrupt)
	require.ErrorContains(t, err, "a.log")
	require.Same(t, err, s.recordFatalError(errDisk))
}
