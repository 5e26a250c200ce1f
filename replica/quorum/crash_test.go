package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A storageSaveStep is one call of storage.save, with the expected log afterwards.
type storageSaveStep struct {
	hardState          *pb.HardState
	entries            []*pb.Entry
	retainedEntryCount int // number of existing entries that the step does not overwrite
	wantLog            []*pb.Entry
}

// randomSaveSteps generates n saves that raft could ask of a follower: new entries, higher terms,
// votes, and entries that overwrite uncommitted ones.
func randomSaveSteps(rng *rand.Rand, n int) []storageSaveStep {
	var all []storageSaveStep
	var model []*pb.Entry
	term, vote, commit := uint64(1), uint64(0), uint64(0)
	for range n {
		from := len(model)
		if rng.Intn(4) == 0 {
			term++
			vote = uint64(rng.Intn(3))
			from -= rng.Intn(from - int(commit) + 1)
		}
		if vote == 0 && rng.Intn(3) == 0 {
			vote = 1 // the vote is requested later in the term
		}
		model = model[:from:from]
		var entries []*pb.Entry
		for range 1 + rng.Intn(3) {
			e := newEntry(uint64(len(model))+1, term, strings.Repeat("x", 1+rng.Intn(700)))
			entries, model = append(entries, e), append(model, e)
		}
		if rng.Intn(3) == 0 {
			commit += uint64(rng.Intn(len(model) - int(commit) + 1))
		}
		all = append(all, storageSaveStep{hardState(term, vote, commit), entries, from, model})
	}
	return all
}

// Power fails at each disk operation in turn. Every completed save must survive, and an interrupted
// save must leave a prefix of either the old log or the new one.
func TestStorageSurvivesPowerCuts(t *testing.T) {
	for seed := range int64(sample.Of(4)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			script := randomSaveSteps(rand.New(rand.NewSource(seed)), 25)
			at := 1
			for checkPowerFailureVariants(t, script, at) {
				at += 5 / sample.Of(5)
			}
			require.Greater(t, at, 50)
		})
	}
}

// checkPowerFailureVariants runs the script three times with a power failure at disk operation at,
// each time losing different unsynced data. It returns false if the script finishes before that
// operation.
func checkPowerFailureVariants(t *testing.T, script []storageSaveStep, at int) (crashed bool) {
	for variant, rng := range []*rand.Rand{nil, rand.New(rand.NewSource(int64(at))), rand.New(rand.NewSource(-int64(at)))} {
		t.Run(fmt.Sprintf("call %d variant %d", at, variant), func(t *testing.T) {
			crashed = checkRecoveryFromPowerFailure(t, script, at, rng)
		})
	}
	return crashed
}

func checkRecoveryFromPowerFailure(t *testing.T, script []storageSaveStep, at int, rng *rand.Rand) bool {
	disk := logtest.NewDisk(log.NewMemFS())
	disk.Crash(at)
	done, err := runSaveSteps(disk, script)
	if err == nil {
		return false
	}
	require.ErrorIs(t, err, logtest.ErrCrashed)
	require.NoError(t, disk.PowerFail(rng))
	s, err := openStorage(storageConfig(disk))
	require.NoError(t, err, "after %d saves", done)
	got := readAll(t, s)
	var before []*pb.Entry
	if done > 0 {
		before = script[done-1].wantLog
		hard := script[done-1].hardState
		require.GreaterOrEqual(t, s.state.Term, hard.GetTerm())
		if s.state.Term == hard.GetTerm() && hard.GetVote() != 0 {
			require.Equal(t, hard.GetVote(), s.state.Vote)
		}
	}
	if done < 0 || s.state.Cluster == (partition.UUID{}) {
		require.Empty(t, got)
		require.LessOrEqual(t, done, 0)
		return true
	}
	next := script[done]
	require.GreaterOrEqual(t, len(got), next.retainedEntryCount, "entries before the interrupted save must survive")
	require.True(t, isPrefix(got, before) || isPrefix(got, next.wantLog), "the log is a prefix of neither the old log nor the new one")

	require.True(t, isPrefix(got[:s.state.Commit], next.wantLog), "the commit index covers overwritten entries")
	if s.state.Commit > uint64(next.retainedEntryCount) {
		requireEntries(t, next.wantLog, got)
		return true // the save was complete, although it returned an error
	}

	// The interrupted save can be repeated after recovery.
	require.NoError(t, s.save(next.hardState, next.entries))
	requireEntries(t, next.wantLog, readAll(t, s))
	require.NoError(t, s.close())
	return true
}

// runSaveSteps returns the number of completed saves, or -1 if it failed before the initial state
// was persisted.
func runSaveSteps(fs log.FS, script []storageSaveStep) (done int, err error) {
	s, err := openStorage(storageConfig(fs))
	if err != nil {
		return -1, err
	}
	if err := s.persistState(durableState{initialCluster: threeVoterCluster(), Self: 1, Directory: testDirectoryID(1)}); err != nil {
		return -1, err
	}
	for i, save := range script {
		if err := s.save(save.hardState, save.entries); err != nil {
			return i, err
		}
	}
	return len(script), nil
}

// A torn write is logged only at the first start after it. It is not an error, because its entries
// were never acknowledged.
func TestStorageLogsTornWriteOnce(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	require.NoError(t, s.save(hardState(1, 0, 0), []*pb.Entry{newEntry(1, 1, "a")}))
	disk.Inject(logtest.Fault{Op: logtest.Sync, Name: "*.log", Err: errDisk})
	require.ErrorIs(t, s.save(nil, []*pb.Entry{newEntry(2, 1, strings.Repeat("x", 3000))}), errDisk)
	require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(2))))
	for _, wantLogged := range []bool{true, false} {
		var text strings.Builder
		cfg := storageConfig(disk)
		cfg.Logger = slog.New(slog.NewTextHandler(&text, nil))
		s, err := openStorage(cfg)
		require.NoError(t, err)
		require.EqualValues(t, 1, s.lastIndex())
		require.Equal(t, wantLogged, strings.Contains(text.String(), "unfinished"), text.String())
		require.NoError(t, s.close())
	}
}

func isPrefix(short, long []*pb.Entry) bool {
	if len(short) > len(long) {
		return false
	}
	for i := range short {
		if !proto.Equal(short[i], long[i]) {
			return false
		}
	}
	return true
}

// Voters on slow disks randomly lose power, crash and are partitioned while clients propose. All
// voters must end up with the same entries in the same order. These must include every entry whose
// Propose returned nil, and none whose Propose definitely failed.
func TestQuorumKeepsAcknowledgedEntriesUnderFaults(t *testing.T) {
	for seed := range int64(sample.Of(8)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkProposalsUnderFaults(t, rand.New(rand.NewSource(seed))) })
		})
	}
}

func checkProposalsUnderFaults(t *testing.T, rng *rand.Rand) {
	m := newTestCluster(t, 3)
	disks := make(map[partition.BrokerID]*logtest.Disk)
	ids := []partition.BrokerID{1, 2, 3}
	for _, id := range ids {
		disks[id] = logtest.NewDisk(log.NewMemFS())
		disks[id].Delay(time.Millisecond)
		m.nodes[id].fs = disks[id]
	}
	m.start(ids...)
	m.awaitLeader(ids...)

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan map[string]error)
	seed := rng.Int63()
	go func() { done <- proposeContinuously(ctx, m, seed) }()
	for range 15 {
		time.Sleep(time.Duration(rng.Intn(1500)) * time.Millisecond)
		id := ids[rng.Intn(len(ids))]
		switch rng.Intn(3) {
		case 0:
			m.net.isolate(m.addr(id), true)
			time.Sleep(time.Duration(rng.Intn(4000)) * time.Millisecond)
			m.net.isolate(m.addr(id), false)
		default:
			m.net.unregister(m.addr(id))
			disks[id].Fail(errDisk)
			m.nodes[id].cancel()
			<-m.nodes[id].runResult
			if rng.Intn(2) == 0 {
				require.NoError(t, disks[id].PowerFail(rand.New(rand.NewSource(rng.Int63()))))
			}
			disks[id].Revive()
			time.Sleep(time.Duration(rng.Intn(2000)) * time.Millisecond)
			m.start(id)
		}
	}
	time.Sleep(10 * time.Second)
	cancel()
	results := <-done
	m.propose(m.awaitLeader(ids...), "last")
	time.Sleep(5 * time.Second)

	first := m.appliedEntries(1)
	acknowledged := 0
	at := make(map[string]int)
	for i, text := range first {
		if text != "-" {
			require.NotContains(t, at, text, "applied twice")
			at[text] = i + 1
		}
	}
	for _, id := range ids {
		require.Equal(t, first, m.appliedEntries(id), "voter %d", id)
	}
	for text, err := range results {
		switch {
		case err == nil:
			acknowledged++
			require.Contains(t, at, text)
		case !errors.Is(err, ErrOutcomeUnknown):
			require.NotContains(t, at, text, "%v", err)
		}
	}
	require.Greater(t, acknowledged, 20)
	m.stopAll(ids...)
}

// proposeContinuously proposes entries on random voters until ctx is done, and returns the result
// of each proposal.
func proposeContinuously(ctx context.Context, m *testCluster, seed int64) map[string]error {
	rng := rand.New(rand.NewSource(seed))
	type result struct {
		text string
		err  error
	}
	results := make(chan result, 1<<12) // holds all results, so that no goroutine blocks
	n := 0
	for ; ctx.Err() == nil && n < cap(results); n++ {
		text := fmt.Sprint("entry ", n)
		q := m.quorum(partition.BrokerID(1 + rng.Intn(3)))
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			defer cancel()
			_, err := q.Propose(ctx, log.NoEpoch, []byte(text))
			results <- result{text, err}
		}()
		time.Sleep(time.Duration(rng.Intn(40)) * time.Millisecond)
	}
	all := make(map[string]error)
	for range n {
		r := <-results
		all[r.text] = r.err
	}
	return all
}

func TestFailedSyncTakesTheVoterOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		disk := logtest.NewDisk(log.NewMemFS())
		m.nodes[1].fs = disk
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.propose(1, "a")
		disk.FailNth(logtest.Sync, 1, errDisk)
		_, err := m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("b"))
		require.ErrorIs(t, err, ErrOutcomeUnknown)
		require.ErrorIs(t, err, errDisk)
		require.ErrorIs(t, <-m.nodes[1].runResult, errDisk)
		require.False(t, m.nodes[1].quorum.Status().Leading)
		m.net.unregister("voter-1")
		m.propose(m.awaitLeader(2, 3), "c")
		m.stopAll(2, 3)
	})
}

// A process crashes, or its disk fails, between renaming the state file and syncing the directory.
// The next process reads the new state, and must sync it before relying on it.
func TestOpenSyncsStateFileThatCrashLeftUnsynced(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	s := newMemberStorage(t, disk)
	require.NoError(t, s.save(hardState(2, 0, 0), []*pb.Entry{newEntry(1, 2, "a")}))
	disk.FailNth(logtest.SyncDir, 1, errors.New("broken"))
	require.Error(t, s.save(hardState(3, 2, 0), nil))
	disk.Fail(errors.New("dead"))
	disk.Revive()

	s, err := openStorage(storageConfig(disk))
	require.NoError(t, err)
	require.EqualValues(t, 3, s.state.Term)
	require.NoError(t, s.save(hardState(3, 2, 0), []*pb.Entry{newEntry(2, 3, "b")}), "the term and the vote are unchanged")
	require.NoError(t, disk.PowerFail(nil))
	s, err = openStorage(storageConfig(disk))
	require.NoError(t, err)
	require.EqualValues(t, 3, s.state.Term)
	require.EqualValues(t, 2, s.state.Vote)
	require.NoError(t, s.close())
}
