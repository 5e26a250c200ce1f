package quorum

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/log"
)

// These are raft's flow control limits.
const (
	maxInflightMessages = 64       // append messages in flight to one member
	maxInflightBytes    = 16 << 20 // bytes of entries in flight to one member
	maxUncommittedBytes = 64 << 20 // bytes of uncommitted entries on the leader; beyond this, ErrBusy
)

// startRaft creates this member's raft node.
func (e *Engine) startRaft() {
	e.callRaft(func(*raft.RawNode) {
		node, err := raft.NewRawNode(&raft.Config{
			ID:                        e.selfRaftID,
			Applied:                   e.storage.snap.index,
			ElectionTick:              e.cfg.ElectionTicks,
			HeartbeatTick:             1,
			Storage:                   e.storage,
			MaxSizePerMsg:             maxRaftMessageBytes,
			MaxInflightMsgs:           maxInflightMessages,
			MaxInflightBytes:          maxInflightBytes,
			MaxUncommittedEntriesSize: maxUncommittedBytes,
			CheckQuorum:               true,
			PreVote:                   true,
			DisableProposalForwarding: true, // a forwarded proposal's outcome would be unknown to its proposer
			StepDownOnRemoval:         true,
			Logger:                    newRaftLogger(e.cfg.Logger),
		})
		if !e.recordFatalError(err) {
			e.raftNode = node
		}
	})
}

// callRaft calls do with the raft node, and reports whether the engine is still healthy. It
// recovers raft's panics, so that they stop the voter and not the process; every call that may
// panic must go through it. A panic caused by a storage error is reported as that error.
func (e *Engine) callRaft(do func(*raft.RawNode)) bool {
	defer func() {
		r := recover()
		switch {
		case r == nil:
		case e.storage.err != nil:
			e.recordFatalError(e.storage.err)
		default:
			e.cfg.Logger.Error("quorum invariant broken", "broker", e.cfg.Self, "error", r, "stack", string(debug.Stack()))
			e.recordFatalError(fmt.Errorf("the quorum's voter stopped itself: %v", r))
		}
	}()
	do(e.raftNode)
	return e.err == nil
}

// submitProposal calls propose and tracks p, provided that this voter is the leader in wantTerm.
// NoEpoch matches any term. The errors are those of [Quorum.Propose].
func (e *Engine) submitProposal(p proposal, wantTerm log.Epoch, propose func(*raft.RawNode) error) error {
	if e.stalledWrite != nil {
		return fmt.Errorf("%w: %w", ErrBusy, e.stalledWrite.cause)
	}
	err := ErrNotLeader
	alive := e.callRaft(func(n *raft.RawNode) {
		status := n.BasicStatus()
		p.term = status.GetTerm()
		if status.RaftState != raft.StateLeader || wantTerm != log.NoEpoch && wantTerm != log.Epoch(p.term) {
			return
		}
		if err = propose(n); err != nil {
			err = ErrBusy
		}
	})
	if !alive {
		return &outcomeUnknownError{e.err}
	}
	if err == nil {
		e.proposalsAwaitingIndex = append(e.proposalsAwaitingIndex, p)
	}
	return err
}

// A raftLogger forwards the raft library's log messages to slog, all at debug level. The engine
// itself logs the events that an operator needs.
type raftLogger struct{ *raft.DefaultLogger }

func newRaftLogger(to *slog.Logger) raftLogger {
	l := raftLogger{&raft.DefaultLogger{Logger: slog.NewLogLogger(to.Handler(), slog.LevelDebug)}}
	l.SetPrefix("raft: ")
	if to.Enabled(context.Background(), slog.LevelDebug) {
		l.EnableDebug()
	}
	return l
}

// Fatal and Fatalf panic instead of exiting, so that callRaft stops only the voter.
func (l raftLogger) Fatal(v ...any)                 { l.Panic(v...) }
func (l raftLogger) Fatalf(format string, v ...any) { l.Panicf(format, v...) }
