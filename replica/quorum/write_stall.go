package quorum

import (
	"github.com/samsalog/samsa/log"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A write fails with a transient error if the disk is full or the process is out of file
// descriptors. No data is lost: the voter holds on to the write and retries it on every tick.
// Meanwhile it behaves like a paused machine. It sends no raft messages, because they depend on
// state that must be durable first, and it drops incoming ones. So the other voters elect another
// leader after an election timeout.

// An unpersistedReady is a Ready that has yet to be persisted.
type unpersistedReady struct {
	ready          raft.Ready
	sendAfterWrite []*pb.Message // messages that may be sent only after the write
	snap           *snapshot     // a snapshot that replaces the log, or nil
}

// A stalledWrite is an unpersistedReady whose write has failed with a transient error.
type stalledWrite struct {
	unpersistedReady
	cause        error
	stalledTicks int  // ticks since the first failed attempt
	retryDue     bool // a tick has passed since the last attempt
}

// recordStalledWrite records that writing b failed with a transient error, so that it is retried.
func (e *Engine) recordStalledWrite(b unpersistedReady, cause error) {
	if e.stalledWrite == nil {
		e.stalledWrite = &stalledWrite{unpersistedReady: b}
		e.cfg.Logger.Warn("quorum disk refused a write, tried again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "error", cause)
	}
	e.stalledWrite.cause, e.stalledWrite.retryDue = cause, false
}

// retryStalledWrite retries the stalled write if a tick has passed since the last attempt.
func (e *Engine) retryStalledWrite() (worked bool) {
	s := e.stalledWrite
	if !s.retryDue {
		return false
	}
	if e.persistAndAdvance(s.unpersistedReady); e.err != nil || e.stalledWrite != nil {
		return false
	}
	e.cfg.Logger.Info("quorum disk accepted writes again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "ticks", s.stalledTicks)
	if s.stalledTicks >= 2*e.cfg.ElectionTicks {
		e.Late()
	}
	return true
}

// Late notifies the engine that it was blocked on its disk for at least two election timeouts.
// Another voter may have been elected meanwhile, so a leader steps down unless it is the sole
// voter. It does so by replaying the missed ticks, during which it heard from no other voter.
func (e *Engine) Late() {
	if !e.raftRunning() || e.raftRole != Leader || e.membership.isSoleVoter(e.self) {
		return
	}
	// Raft checks for an active quorum once per ElectionTicks, so two such periods include one in
	// which no voter was heard from.
	for range 2 * e.cfg.ElectionTicks {
		if !e.callRaft((*raft.RawNode).Tick) {
			return
		}
	}
	e.status = e.status.withoutLeader()
}

// tryPersistState persists state and reports whether it succeeded. A transient error is only
// logged, and it is up to the caller to retry. Any other error fails the engine.
func (e *Engine) tryPersistState(state durableState) bool {
	return e.handlePersistResult(e.storage.persistState(state))
}

// handlePersistResult reports whether a write has succeeded. An error that is not transient is fatal.
func (e *Engine) handlePersistResult(err error) bool {
	if log.Transient(err) {
		e.cfg.Logger.Warn("quorum state refused by the disk, tried again", "broker", e.cfg.Self, "dir", e.cfg.Dir, "error", err)
		return false
	}
	return !e.recordFatalError(err)
}
