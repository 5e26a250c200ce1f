package quorum

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A voter that starts from an old copy of its directory has forgotten votes and entries. Together
// with a voter that was away it can form a majority, which then commits a second history. Raft
// assumes that this never happens, and would silently mix the two. So before raft sees a leader's
// message, the receiver verifies two of raft's own invariants:
//
//   - Log matching: if two logs have an entry with the same index and term, they are identical up
//     to that entry.
//   - Leader completeness: a leader has every entry that was committed in its term or before.
//
// Both hold for late and repeated messages too, so a violation is proof. The receiver stops with its
// log unchanged. It cannot know which history the operator wants to keep, so it does not mark its
// directory: it runs again under a leader of its own history.

// A fingerprint describes one entry of a leader's log, and the entries before it.
type fingerprint struct {
	mark
	committed bool       // the leader knows that the entry is committed
	ranges    []rangeSum // may be empty
}

// A rangeSum is the checksum of the n entries that end at a fingerprint's index.
type rangeSum struct{ n, sum uint64 }

// A history is the durable log of a voter, as far as a comparison needs it.
type history struct {
	base   mark   // the entry before the first
	commit uint64 // the last entry that is known to be committed; at least base.index
	termAt func(index uint64) (uint64, error)
	sums   *checksums
}

// contradicts reports whether f proves that its sender has another history. current says that the
// sender leads in this voter's term or a later one.
func (h history) contradicts(f fingerprint, current bool) bool {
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
	case !current && !f.committed: // a deposed leader's entry may have been overwritten
		return false
	case f.index < h.base.index: // terms never decrease along a log
		return f.term > h.base.term
	case f.index <= h.commit:
		return true
	}
	term, err = h.termAt(h.commit)
	return err == nil && f.term < term
}

// conflict returns the index at which a post proves another history, if it does. term is this
// voter's. A leader of an older release sends no fingerprints, but its raft messages prove most cases.
func (h history) conflict(p post, term uint64) (uint64, bool) {
	for _, f := range p.fingerprints {
		if h.contradicts(f, false) {
			return f.index, true
		}
	}
	for _, m := range p.messages {
		for _, f := range impliedFingerprints(m) {
			if h.contradicts(f, m.GetTerm() >= term) {
				return f.index, true
			}
		}
	}
	return 0, false
}

// impliedFingerprints returns what a raft message itself reveals of its sender's log.
func impliedFingerprints(m *pb.Message) []fingerprint {
	if m.GetType() == pb.MsgSnap {
		meta := m.GetSnapshot().GetMetadata()
		return []fingerprint{{mark: mark{meta.GetIndex(), meta.GetTerm()}, committed: true}}
	}
	if m.GetType() != pb.MsgApp {
		return nil
	}
	all := []fingerprint{{mark: mark{m.GetIndex(), m.GetLogTerm()}, committed: m.GetIndex() <= m.GetCommit()}}
	for _, e := range m.GetEntries() {
		all = append(all, fingerprint{mark{e.GetIndex(), e.GetTerm()}, e.GetIndex() <= m.GetCommit(), []rangeSum{{1, entryChecksum(e)}}})
	}
	return all
}

// history uses only what is on the disk. Raft's own commit index may cover entries that are about
// to replace those on the disk.
func (e *Engine) history() history {
	s := e.disk
	return history{base: s.base, commit: max(e.applied, s.kept.Commit, s.snap.index), termAt: s.Term, sums: &s.sums}
}

// fingerprintsFor returns the fingerprint that accompanies an outgoing message, if any. An append
// has that of its previous entry. A heartbeat has that of the last committed entry, so that a voter
// with a higher term stops before it deposes the leader.
func (e *Engine) fingerprintsFor(m *pb.Message) []fingerprint {
	heartbeat := m.GetType() == pb.MsgHeartbeat
	if !heartbeat && m.GetType() != pb.MsgApp {
		return nil
	}
	h, index := e.history(), m.GetIndex()
	if heartbeat {
		index = h.commit
	}
	term, err := h.termAt(index)
	if err != nil || index == 0 || !heartbeat && term != m.GetLogTerm() { // the entry is not written yet
		return nil
	}
	return []fingerprint{{mark{index, term}, index <= h.commit, h.sums.rangesTo(index)}}
}

// checkHistory returns an error if a post proves that its sender has another history.
func (e *Engine) checkHistory(p post) error {
	if index, ok := e.history().conflict(p, e.disk.kept.Term); ok {
		return &divergedError{leader: p.from.ID, index: index}
	}
	return nil
}

// acknowledgesUnsent reports whether m acknowledges an entry that this leader does not have. A voter
// of another history does so if it has committed more, and has seen no difference yet. Raft would
// believe it and panic. The message is dropped, so the leader probes again with its later entries.
func (e *Engine) acknowledgesUnsent(m *pb.Message) bool {
	return m.GetType() == pb.MsgAppResp && !m.GetReject() && m.GetTerm() == e.disk.kept.Term && m.GetIndex() > e.disk.last()
}

// checkpointCommit saves the commit index once per election timeout, if it has advanced. After a
// crash, a voter defends only the entries that it knows to be committed. The write is not part of
// each commit, where it would delay every failover.
func (e *Engine) checkpointCommit() {
	if !e.works() || e.stall != nil || e.tickNo%e.cfg.ElectionTicks != 0 {
		return
	}
	if err := e.disk.hint(e.applied); !log.Transient(err) {
		e.fail(err)
	}
}

// A divergedError says that a voter and its leader have different histories of the metadata.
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
