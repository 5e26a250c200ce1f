package quorum

import (
	"fmt"
	"math/rand"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A recordingEngineHost is the host of voter 2 of 3. It records the raft messages that the voter
// sends, so that they can be checked against its disk after a power failure.
type recordingEngineHost struct {
	t              *testing.T
	sentMessages   []*pb.Message
	appliedIndexes []log.Offset
}

func (w *recordingEngineHost) Send(m Message) bool {
	for _, l := range m.raftMessages {
		msg := new(pb.Message)
		require.NoError(w.t, proto.Unmarshal(l.data, msg))
		w.sentMessages = append(w.sentMessages, msg)
	}
	return true
}

func (w *recordingEngineHost) Apply(index log.Offset, _ []byte) {
	w.appliedIndexes = append(w.appliedIndexes, index)
}

func (w *recordingEngineHost) Snapshot() ([]byte, error) {
	return []byte(fmt.Sprint(len(w.appliedIndexes))), nil
}

func (w *recordingEngineHost) TracksDeletions() bool               { return false }
func (w *recordingEngineHost) RestoreOwn(log.Offset, []byte) error { return nil }
func (w *recordingEngineHost) Restore(log.Offset, []byte) error    { return nil }

func (w *recordingEngineHost) Decided(Token, log.Offset, error) {}

func (w *recordingEngineHost) Wake(time.Duration) {}

// runVoteAndAppendScenario makes the voter persist every kind of state: votes in increasing terms,
// appended entries and overwritten entries. Finally the voter campaigns itself.
func (w *recordingEngineHost) runVoteAndAppendScenario(fs log.FS) error {
	cfg := Config{Self: 2, Directory: testDirectoryID(2), Dir: "quorum", FS: fs, Voters: testVoters(3), SnapshotBytes: 300, KeepEntries: 2}
	engine, err := OpenEngine(cfg, w)
	if err != nil {
		return err
	}
	engine.Begin()
	deliver := func(m *pb.Message, from uint64) error {
		m.To, m.From = new(engine.selfRaftID), new(raftID(1, testDirectoryID(byte(from))))
		b, err := proto.Marshal(m)
		require.NoError(w.t, err)
		peer := Member{ID: 1, Directory: testDirectoryID(byte(from)), Addr: "addr-1"}
		if _, err := engine.Step(encodeRaftBatch(threeVoterCluster().Cluster, engine.selfRaftID, peer, [][]byte{b})); err != nil {
			return err
		}
		for {
			if worked, err := engine.Work(); err != nil || !worked {
				return err
			}
		}
	}
	// The founder's hello makes the voter persist the initial cluster and join it.
	if _, err := engine.Step(encodeHello(memberHello(1, 1, 1, 2, 3))); err != nil {
		return err
	}
	app := func(term, index, logTerm, commit uint64, entries ...*pb.Entry) *pb.Message {
		return &pb.Message{
			Type: pb.MsgApp.Enum(), Term: new(term), Index: new(index), LogTerm: new(logTerm), Commit: new(commit), Entries: entries,
		}
	}
	vote := func(term, index, logTerm uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgVote.Enum(), Term: new(term), Index: new(index), LogTerm: new(logTerm), Context: []byte("CampaignTransfer")}
	}
	run := func(term, from, to uint64) (entries []*pb.Entry) {
		for i := from; i <= to; i++ {
			entries = append(entries, newEntry(i, term, fmt.Sprint("entry ", i, " of term ", term)))
		}
		return entries
	}
	for _, m := range []*pb.Message{
		vote(1, 0, 0),
		app(1, 0, 0, 0, run(1, 1, 3)...),
		app(1, 3, 1, 2, run(1, 4, 6)...),
		vote(3, 6, 1),
		app(4, 3, 1, 3, run(4, 4, 9)...),
		app(4, 9, 4, 9, run(4, 10, 30)...),
		app(4, 30, 4, 30),
		app(6, 30, 4, 30, run(6, 31, 33)...),
		vote(7, 33, 6),
	} {
		if err := deliver(m, 1); err != nil {
			return err
		}
	}
	engine.campaign()
	for {
		if worked, err := engine.Work(); err != nil || !worked {
			return err
		}
	}
}

// checkRecoveredStorage reopens the storage, and verifies that it is consistent and that it backs
// every term, vote and acknowledgement that the voter sent.
func (w *recordingEngineHost) checkRecoveredStorage(fs log.FS, at string) {
	cfg := storageConfig(fs)
	cfg.Self, cfg.Directory, cfg.Dir = 2, testDirectoryID(2), "quorum"
	s, err := openStorage(cfg)
	require.NoError(w.t, err, at)
	for _, p := range w.sentMessages {
		if p.GetType() == pb.MsgPreVote || p.GetType() == pb.MsgPreVoteResp {
			continue // pre-votes do not change the hard state
		}
		require.LessOrEqual(w.t, p.GetTerm(), s.state.Term, "%s: %v", at, p)
		switch {
		case p.GetReject():
		case p.GetType() == pb.MsgVoteResp && p.GetTerm() == s.state.Term:
			require.Equal(w.t, p.GetTo(), s.state.Vote, "%s: %v", at, p)
		case p.GetType() == pb.MsgAppResp && p.GetTerm() == s.state.Term:
			require.LessOrEqual(w.t, p.GetIndex(), s.lastIndex(), "%s: %v", at, p)
		}
	}
	for i := s.lastCompactedEntry.index + 1; i <= s.lastIndex(); i++ {
		entries, err := s.Entries(i, i+1, 1)
		require.NoError(w.t, err)
		require.Equal(w.t, fmt.Sprint("entry ", i, " of term ", entries[0].GetTerm()), string(entries[0].GetData()), at)
	}
	if len(w.appliedIndexes) > 0 {
		require.GreaterOrEqual(w.t, s.lastIndex(), uint64(w.appliedIndexes[len(w.appliedIndexes)-1]), at)
	}
	require.NoError(w.t, s.close())
}

// checkOpenAfterDirectoryLoss removes the voter's quorum directory. The same identity may then
// start only if it has sent no raft message, as is the case before the cluster is formed. A new
// identity may always start.
func (w *recordingEngineHost) checkOpenAfterDirectoryLoss(fs log.FS, at string) {
	require.NoError(w.t, logtest.RemoveTree(fs, "quorum"))
	cfg := storageConfig(fs)
	cfg.Self, cfg.Directory, cfg.Dir = 2, testDirectoryID(2), "quorum"
	s, err := openStorage(cfg)
	if err == nil {
		require.Empty(w.t, w.sentMessages, at)
		require.NoError(w.t, s.close())
	} else {
		require.ErrorIs(w.t, err, ErrCorrupt, at)
		require.ErrorContains(w.t, err, "it is gone", at)
	}
	cfg.Directory = testDirectoryID(9)
	s, err = openStorage(cfg)
	require.NoError(w.t, err, at)
	require.NoError(w.t, s.close())
}

// Power fails at each disk operation in turn, losing all or a random part of the unsynced data.
// Every vote, term and acknowledgement that the voter had sent must survive, and the log must have
// no entry above the persisted term. If the quorum directory is lost as well, the voter must not
// start under its old identity.
func TestSentVotesAndAcksSurvivePowerFailure(t *testing.T) {
	sample.SkipInPlainRun(t)
	for at := 1; ; at += 5 / sample.Of(5) {
		ended := false
		for variant, rng := range []*rand.Rand{nil, rand.New(rand.NewSource(int64(at)))} {
			if variant > 0 && at%4 != 0 && !ended {
				continue
			}
			disk := logtest.NewDisk(log.NewMemFS())
			disk.Crash(at)
			w := &recordingEngineHost{t: t}
			if err := w.runVoteAndAppendScenario(disk); err == nil {
				ended = true
				votes := 0
				for _, p := range w.sentMessages {
					if p.GetType() == pb.MsgVoteResp && !p.GetReject() {
						votes++
					}
				}
				require.Equal(t, 3, votes, "the scenario must grant three votes")
			} else {
				require.ErrorIs(t, err, logtest.ErrCrashed)
			}
			require.NoError(t, disk.PowerFail(rng))
			if lost := logtest.NewDisk(log.NewMemFS()); variant == 0 && (at < 60 || at%8 == 0) { // the first 60 operations cover the whole first start
				copyTree(t, lost, disk, ".")
				w.checkOpenAfterDirectoryLoss(lost, fmt.Sprintf("call %d", at))
			}
			w.checkRecoveredStorage(disk, fmt.Sprintf("call %d variant %d", at, variant))
		}
		if ended {
			require.Greater(t, at, 50)
			return
		}
	}
}
