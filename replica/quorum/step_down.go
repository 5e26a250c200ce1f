package quorum

import (
	"context"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// silentElectionTimeouts is for how many election timeouts a leader that steps down sends nothing. The others
// campaign within two.
const silentElectionTimeouts = 3

// StepDown makes the other voters elect another leader. Unlike a transfer, it works although they lack entries that
// cannot reach them: this voter sends no raft messages for a while, as if it had failed. StepDown reports false,
// and does nothing, unless this voter is the leader and has yet to step down.
func (e *Engine) StepDown() bool {
	if !e.raftRunning() || e.raftRole != Leader || e.isSilent() {
		return false
	}
	e.silentUntilTick = e.ticks + silentElectionTimeouts*e.cfg.ElectionTicks
	return true
}

// stallElectionTimeouts is for how many election timeouts an entry may stay uncommitted while no member stores
// another one.
const stallElectionTimeouts = 10

// A commitStall measures how long a leader has been unable to replicate.
type commitStall struct {
	matched uint64 // sum of the members' last replicated indexes
	ticks   int    // since matched has changed

	// stepDowns counts those at appliedIndex. Each doubles the limit, because a new term restarts the transfer of
	// a snapshot, which may only be slow.
	stepDowns    int
	appliedIndex uint64
}

// stepDownIfCommitsStall replaces a leader whose heartbeats arrive, but whose entries do not. Rule C32 of package
// control is faster, but needs a running controller and registered brokers, and so committed entries.
func (e *Engine) stepDownIfCommitsStall() {
	s := &e.commitStall
	if e.raftRole != Leader {
		s.ticks = 0
		return
	}
	var matched, last uint64
	e.raftNode.WithProgress(func(_ uint64, _ raft.ProgressType, p tracker.Progress) {
		matched += p.Match
		last = max(last, p.Match)
	})
	if e.appliedIndex != s.appliedIndex {
		*s = commitStall{appliedIndex: e.appliedIndex}
	}
	if matched != s.matched || e.appliedIndex >= last {
		s.matched = matched
		s.ticks = 0
	}
	s.ticks++
	if s.ticks >= stallElectionTimeouts*e.cfg.ElectionTicks<<s.stepDowns && e.StepDown() {
		e.cfg.Logger.Warn("controller steps down; its entries do not reach the voters", "broker", e.cfg.Self)
		s.stepDowns++
	}
}

func (e *Engine) isSilent() bool { return e.ticks < e.silentUntilTick }

// StepDown calls [Engine.StepDown]. It does not wait for the election.
func (q *Quorum) StepDown(ctx context.Context) {
	_, _ = q.runRequest(ctx, q.requests, func(e *Engine) (Token, error) { // a stopped quorum leads nothing
		if e.StepDown() {
			q.cfg.Logger.Warn("controller steps down; too few voters can reach it", "broker", q.cfg.Self)
		}
		return 0, nil
	})
}
