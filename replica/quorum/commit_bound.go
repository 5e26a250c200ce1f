package quorum

import (
	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/log"
)

// A commitBound is the result of [Quorum.CommitBound].
type commitBound struct {
	term      log.Epoch
	lastEntry log.Offset
}

// CommitBound returns the latest term that this member has seen, and an index at or above that of every
// committed entry that it has helped to commit. If each majority has a voter whose bound is at most some index,
// no later entry was committed before they were asked. CommitBound does not wait for Run or for the disk.
func (q *Quorum) CommitBound() (term log.Epoch, lastEntry log.Offset) {
	bound := q.runner.engine.commitBound.Load()
	if bound == nil {
		return log.NoEpoch, 0
	}
	return bound.term, bound.lastEntry
}

// publishCommitBound must precede the messages of rd, which may acknowledge entries or announce a commit.
func (e *Engine) publishCommitBound(rd raft.Ready) {
	term := max(e.storage.state.Term, rd.HardState.GetTerm())
	last := max(e.storage.lastIndex(), rd.Snapshot.GetMetadata().GetIndex())
	if n := len(rd.Entries); n > 0 {
		last = max(last, rd.Entries[n-1].GetIndex())
	}
	bound := commitBound{term: log.Epoch(term), lastEntry: log.Offset(last)}
	if e.status.Leading {
		e.ledTerm = e.status.Term
	}
	if e.ledTerm != 0 && bound.term == e.ledTerm { // only this voter commits entries in its term, even after it has stepped down
		bound.lastEntry = max(e.status.Commit, log.Offset(rd.HardState.GetCommit()))
	}
	if old := e.commitBound.Load(); old == nil || *old != bound {
		e.commitBound.Store(new(bound))
	}
}
