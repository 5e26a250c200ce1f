package quorum

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A voter that starts from an old copy of its directory has forgotten votes and entries. Together
// with a voter that was offline it can form a majority, which then commits a second history. Raft
// assumes that this never happens, and would silently mix the two histories. So before raft sees a
// leader's message, the receiver verifies two of Raft's own invariants:
//
//   - Log matching: if two logs have an entry with the same index and term, they are identical up
//     to that entry.
//   - Leader completeness: a leader has every entry that was committed in its term or before.
//
// Both invariants also hold for delayed and duplicated messages, so a violation proves divergence.
// The receiver then stops with its log unchanged. It cannot know which history the operator wants
// to keep, so it does not mark its directory, and can be restarted under a leader that shares its
// history.

// A fingerprint describes one entry of a leader's log, and the entries before it.
type fingerprint struct {
	entryID
	committed bool       // the leader knows that the entry is committed
	ranges    []rangeSum // may be empty
}

// A rangeSum is the checksum of the n entries that end at a fingerprint's index.
type rangeSum struct{ n, sum uint64 }

// A logHistory is the view of a voter's durable log that the divergence check needs.
type logHistory struct {
	base   entryID // the entry just before the first retained entry
	commit uint64  // highest index known to be committed; at least base.index
	termAt func(index uint64) (uint64, error)
	sums   *checksums
}

// contradicts reports whether f proves that its sender has a different history. currentLeader is
// true if the sender is the leader of this voter's term or of a later one.
func (h logHistory) contradicts(f fingerprint, currentLeader bool) bool {
	term, err := h.termAt(f.index)
	if err == nil && term == f.term {
		for _, r := range f.ranges {
			if sum, ok := h.sums.sum(f.index, r.n); ok && sum != r.sum {
				return true
			}
		}
		return false
	}
	switch {
	case !currentLeader && !f.committed: // a deposed leader's entry may have been overwritten
		return false
	case f.index < h.base.index: // terms never decrease along a log
		return f.term > h.base.term
	case f.index <= h.commit:
		return true
	}
	term, err = h.termAt(h.commit)
	return err == nil && f.term < term
}

// findConflict returns the index at which a batch proves a different history, if it does. term is
// this voter's current term. A leader of an older release sends no fingerprints, but its raft
// messages are enough to detect most cases.
func (h logHistory) findConflict(batch raftBatch, term uint64) (uint64, bool) {
	for _, f := range batch.fingerprints {
		if h.contradicts(f, false) {
			return f.index, true
		}
	}
	for _, m := range batch.messages {
		for _, f := range impliedFingerprints(m) {
			if h.contradicts(f, m.GetTerm() >= term) {
				return f.index, true
			}
		}
	}
	return 0, false
}

// impliedFingerprints returns the fingerprints that can be derived from a raft message itself.
func impliedFingerprints(m *pb.Message) []fingerprint {
	if m.GetType() == pb.MsgSnap {
		meta := m.GetSnapshot().GetMetadata()
		return []fingerprint{{entryID: entryID{meta.GetIndex(), meta.GetTerm()}, committed: true}}
	}
	if m.GetType() != pb.MsgApp {
		return nil
	}
	all := []fingerprint{{entryID: entryID{m.GetIndex(), m.GetLogTerm()}, committed: m.GetIndex() <= m.GetCommit()}}
	for _, e := range m.GetEntries() {
		all = append(all, fingerprint{entryID{e.GetIndex(), e.GetTerm()}, e.GetIndex() <= m.GetCommit(), []rangeSum{{1, entryChecksum(e)}}})
	}
	return all
}

// durableHistory returns this voter's history, using only persisted state. Raft's own commit index
// is not used, because it may cover entries that are about to replace those on disk.
func (e *Engine) durableHistory() logHistory {
	s := e.storage
	return logHistory{base: s.base, commit: max(e.appliedIndex, s.state.Commit, s.snap.index), termAt: s.Term, sums: &s.sums}
}

// fingerprintsFor returns the fingerprint that accompanies an outgoing message, if any. An append
// carries the fingerprint of its previous entry. A heartbeat carries that of the last committed
// entry, so that a divergent voter with a higher term stops before it deposes the leader.
func (e *Engine) fingerprintsFor(m *pb.Message) []fingerprint {
	heartbeat := m.GetType() == pb.MsgHeartbeat
	if !heartbeat && m.GetType() != pb.MsgApp {
		return nil
	}
	h, index := e.durableHistory(), m.GetIndex()
	if heartbeat {
		index = h.commit
	}
	term, err := h.termAt(index)
	if err != nil || index == 0 || !heartbeat && term != m.GetLogTerm() { // the entry is not written yet
		return nil
	}
	return []fingerprint{{entryID{index, term}, index <= h.commit, h.sums.rangesTo(index)}}
}

// checkHistory returns an error if a batch proves that its sender has a different history.
func (e *Engine) checkHistory(batch raftBatch) error {
	if index, ok := e.durableHistory().findConflict(batch, e.storage.state.Term); ok {
		return &divergedError{leader: batch.from.ID, index: index}
	}
	return nil
}

// acknowledgesUnsent reports whether m acknowledges an entry that this leader does not have. A
// voter with a different history does so if it has committed more entries and has not noticed the
// divergence yet. Raft would trust the message and panic. The message is dropped instead, so the
// leader probes again with its later entries.
func (e *Engine) acknowledgesUnsent(m *pb.Message) bool {
	return m.GetType() == pb.MsgAppResp && !m.GetReject() && m.GetTerm() == e.storage.state.Term && m.GetIndex() > e.storage.lastIndex()
}

// checkpointCommit persists the commit index once per election timeout, if it has advanced. After a
// crash, a voter can detect conflicts only with the entries that it knows to be committed. Writing
// the index on every commit instead would delay every failover.
func (e *Engine) checkpointCommit() {
	if !e.raftRunning() || e.stall != nil || e.ticks%e.cfg.ElectionTicks != 0 {
		return
	}
	if err := e.storage.persistCommit(e.appliedIndex); !log.Transient(err) {
		e.fail(err)
	}
}

// A divergedError reports that a voter and its leader have different metadata histories.
type divergedError struct {
	leader partition.BrokerID
	index  uint64
}

func (e *divergedError) Error() string {
	return fmt.Sprintf("the metadata log has diverged from that of the controller, broker %[1]d, at or before entry %[2]d, "+
		"probably because a voter was started from an old copy of its directory; "+
		"keep this broker's directory, which may hold the only copy of acknowledged records; "+
		"if a majority of the voters still runs, move the directory aside, start this broker with an empty one, and call Client.AddVoter; "+
		"otherwise do that with broker %[1]d, and start this broker unchanged", e.leader, e.index)
}
