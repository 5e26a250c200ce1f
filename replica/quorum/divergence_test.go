package quorum

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// parseEntries parses a log such as "1a 2 2b": each entry is a term of one digit, then its data.
func parseEntries(text string) []*pb.Entry {
	var entries []*pb.Entry
	for i, word := range strings.Fields(text) {
		entries = append(entries, &pb.Entry{Index: new(uint64(i + 1)), Term: new(uint64(word[0] - '0')), Data: []byte(word[1:])})
	}
	return entries
}

// parseLogView returns the history of a log that is compacted up to base.
func parseLogView(base, commit uint64, text string) durableLogView {
	terms, sums := []uint64{0}, new(entryChecksums)
	for _, e := range parseEntries(text) {
		terms = append(terms, e.GetTerm())
		sums.addEntry(e)
	}
	sums.compactThrough(base)
	return durableLogView{lastCompactedEntry: entryID{base, terms[base]}, commitIndex: commit, checksums: sums, termAt: func(index uint64) (uint64, error) {
		if index < base || index >= uint64(len(terms)) {
			return 0, raft.ErrUnavailable
		}
		return terms[index], nil
	}}
}

func (h durableLogView) fingerprintAt(index uint64, committed bool) logFingerprint {
	term, _ := h.termAt(index)
	return logFingerprint{entryID{index, term}, committed, h.checksums.rangeChecksumsEndingAt(index)}
}

func TestLogDivergenceIsDetectedFromLeadersTermsAndChecksums(t *testing.T) {
	for name, tt := range map[string]struct {
		own          string
		base, commit uint64
		leader       string // the leader's log, whose last entry is fingerprinted
		leaderBase   uint64
		deposed      bool
		committed    bool
		want         bool
	}{
		"same log":                        {own: "1a 2 2b", commit: 3, leader: "1a 2 2b"},
		"empty log":                       {leader: "1a 2"},
		"leader is ahead":                 {own: "1a", commit: 1, leader: "1a 1b 2"},
		"late message":                    {own: "1a 2 2b", commit: 3, leader: "1a 2"},
		"uncommitted entry is replaced":   {own: "1a 1b", commit: 1, leader: "1a 2"},
		"uncommitted higher term":         {own: "1a 3 3b", commit: 1, leader: "1a 2 2c"},
		"deposed leader's entry":          {own: "1a 2 2b", commit: 3, leader: "1a 1c", deposed: true},
		"deposed leader's longer log":     {own: "1a 2", commit: 2, leader: "1a 1c 1d", deposed: true},
		"both compacted differently":      {own: "1a 1b 1c 1d", base: 2, commit: 4, leader: "1a 1b 1c 1d", leaderBase: 1},
		"entry is the base":               {own: "1a 1b", base: 2, commit: 2, leader: "1a 1b"},
		"entry is compacted":              {own: "1a 2 2b", base: 3, commit: 3, leader: "1a 2"},
		"same term, other data":           {own: "1a 2 2b", leader: "1a 2 2c", want: true},
		"same term, other earlier data":   {own: "1a 2 2b 2x", leader: "1a 2 2c 2x", want: true},
		"same term, other earlier term":   {own: "1a 2 2b 3", leader: "1a 2 2c 3", want: true},
		"same term, deposed leader":       {own: "1a 2 2b 3", leader: "1a 2 2c", deposed: true, want: true},
		"same term, compacted":            {own: "1a 2 2b", base: 2, commit: 2, leader: "1a 2 2c", want: true},
		"higher term at committed entry":  {own: "1a 1b", commit: 2, leader: "1a 2", want: true},
		"higher term at compacted entry":  {own: "1a 1b 1c", base: 3, commit: 3, leader: "1a 2", want: true},
		"lower term at committed entry":   {own: "1a 3", commit: 2, leader: "1a 2", deposed: true, committed: true, want: true},
		"lower term after committed ones": {own: "1a 3", commit: 2, leader: "1a 2 2b", deposed: true, committed: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := parseLogView(tt.leaderBase, 0, tt.leader).fingerprintAt(uint64(len(parseEntries(tt.leader))), tt.committed)
			require.Equal(t, tt.want, parseLogView(tt.base, tt.commit, tt.own).divergesFrom(f, !tt.deposed))
		})
	}
}

// A leader of an older release sends no fingerprints.
func TestLogDivergenceIsDetectedWithoutLeadersChecksums(t *testing.T) {
	appendAfter := func(term uint64, prev int, text string) *pb.Message {
		entries := parseEntries(text)
		return &pb.Message{Type: pb.MsgApp.Enum(), Term: &term, Index: entries[prev-1].Index, LogTerm: entries[prev-1].Term, Entries: entries[prev:]}
	}
	snap := func(index, term uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgSnap.Enum(), Term: new(uint64(3)), Snapshot: snapshot{entryID: entryID{index, term}}.metadata()}
	}
	for name, tt := range map[string]struct {
		m    *pb.Message
		want uint64 // index of the conflict, or 0 for none
	}{
		"repeated entries":         {appendAfter(2, 1, "1a 2 2b 2c"), 0},
		"uncommitted entry":        {appendAfter(3, 1, "1a 2 2b 3"), 0},
		"deposed leader":           {appendAfter(1, 1, "1a 1x"), 0},
		"later snapshot":           {snap(9, 3), 0},
		"vote request":             {&pb.Message{Type: pb.MsgVote.Enum(), Term: new(uint64(3)), Index: new(uint64(2)), LogTerm: new(uint64(1))}, 0},
		"other data":               {appendAfter(2, 1, "1a 2 2b 2x"), 4},
		"committed entry":          {appendAfter(3, 2, "1a 2 3"), 3},
		"committed previous entry": {appendAfter(3, 3, "1a 2 3"), 3},
		"snapshot of another term": {snap(3, 3), 3},
	} {
		t.Run(name, func(t *testing.T) {
			index, ok := parseLogView(0, 3, "1a 2 2b 2c").findDivergence(raftBatch{messages: []*pb.Message{tt.m}}, 2)
			require.Equal(t, tt.want, index)
			require.Equal(t, tt.want != 0, ok)
		})
	}
}

func TestEntryChecksumsStayCorrectAfterTruncationAndCompaction(t *testing.T) {
	prefix := strings.Repeat("1a ", 20)
	want := parseLogView(0, 0, prefix+"2 2b").checksums
	got := parseLogView(0, 0, prefix+"1x 1y 1z").checksums
	got.truncateFrom(21)
	require.Empty(t, got.rangeChecksumsEndingAt(21))
	for _, e := range parseEntries(prefix + "2 2b")[20:] {
		got.addEntry(e)
	}
	require.Len(t, want.rangeChecksumsEndingAt(22), 3)
	require.Equal(t, want.rangeChecksumsEndingAt(22), got.rangeChecksumsEndingAt(22))

	got.compactThrough(6)
	require.Equal(t, want.rangeChecksumsEndingAt(22)[:2], got.rangeChecksumsEndingAt(22))
	_, ok := got.checksumOfRange(22, 17)
	require.False(t, ok)
	got.truncateFrom(7)
	require.Empty(t, got.rangeChecksumsEndingAt(7))
}

func TestCoalescedRaftMessagesKeepTheirLogChecksums(t *testing.T) {
	h := parseLogView(0, 0, "1a 1b")
	want := []logFingerprint{h.fingerprintAt(1, true), h.fingerprintAt(2, false)}
	data, err := proto.Marshal(&pb.Message{Type: pb.MsgHeartbeat.Enum(), To: new(uint64(9))})
	require.NoError(t, err)
	s := peerSender{queue: make(chan Message, 1)}
	s.queue <- Message{raftMessages: []encodedRaftMessage{{data, want[1:]}}}
	m := Message{kind: kindRaftBatch, toRaftID: 9, raftMessages: []encodedRaftMessage{{data, want[:1]}}}
	s.coalesceQueuedRaftMessages(&m)
	p, err := decodeRaftBatch(m.Bytes()[2:])
	require.NoError(t, err)
	require.Equal(t, want, p.fingerprints)
}

func TestLeaderIgnoresAcknowledgementBeyondItsLog(t *testing.T) {
	r := newEngineSim(t, 1, 3)
	r.startAll()
	r.proposeUntilCommitted("a")
	leader := r.leader()
	e, from := leader.engine, r.brokers[leader.cfg.Self%3].engine
	ack := &pb.Message{Type: pb.MsgAppResp.Enum(), From: &from.selfRaftID, To: &e.selfRaftID, Term: new(e.storage.state.Term), Index: new(e.storage.lastIndex() + 5)}
	leader.feedInputAndDrainWork(func() { e.handleRaftBatch(raftBatch{from: from.self, messages: []*pb.Message{ack}}) })
	require.LessOrEqual(t, e.raftNode.Status().Progress[from.selfRaftID].Match, e.storage.lastIndex())
}
