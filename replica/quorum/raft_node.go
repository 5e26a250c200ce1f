package quorum

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/log"
)

// Bounds of what raft keeps under way.
const (
	maxInflight      = 64       // messages to one voter
	maxInflightBytes = 16 << 20 // of entries to one voter
	maxUncommitted   = 64 << 20 // of entries that a leader has taken; then ErrBusy
)

// startRaft starts the state machine of this member.
func (e *Engine) startRaft() {
	e.fenced(func(*raft.RawNode) {
		node, err := raft.NewRawNode(&raft.Config{
			ID:                        e.me,
			Applied:                   e.disk.snap.index,
			ElectionTick:              e.cfg.ElectionTicks,
			HeartbeatTick:             1,
			Storage:                   e.disk,
			MaxSizePerMsg:             maxMessage,
			MaxInflightMsgs:           maxInflight,
			MaxInflightBytes:          maxInflightBytes,
			MaxUncommittedEntriesSize: maxUncommitted,
			CheckQuorum:               true,
			PreVote:                   true,
			DisableProposalForwarding: true, // so that the proposer learns the outcome
			StepDownOnRemoval:         true,
			Logger:                    newLogger(e.cfg.Logger),
		})
		if !e.fail(err) {
			e.node = node
		}
	})
}

// fenced lets raft do something, and reports whether this voter has not failed. Raft panics in
// here and nowhere else, and that ends the voter, not the process. A panic that stems from the
// disk is told as the disk's own error.
func (e *Engine) fenced(do func(*raft.RawNode)) bool {
	defer func() {
		r := recover()
		switch {
		case r == nil:
		case e.disk.err != nil:
			e.fail(e.disk.err)
		default:
			e.cfg.Logger.Error("quorum invariant broken", "broker", e.cfg.Self, "error", r, "stack", string(debug.Stack()))
			e.fail(fmt.Errorf("the quorum's voter stopped itself: %v", r))
		}
	}()
	do(e.node)
	return e.err == nil
}

// submit has raft take an entry, if this voter leads in the wanted term. NoEpoch stands for any
// term. The errors are those of [Quorum.Propose].
func (e *Engine) submit(p proposal, wanted log.Epoch, enter func(*raft.RawNode) error) error {
	if e.stall != nil {
		return fmt.Errorf("%w: %w", ErrBusy, e.stall.why)
	}
	refusal := ErrNotLeader
	alive := e.fenced(func(n *raft.RawNode) {
		status := n.BasicStatus()
		p.term = status.GetTerm()
		if status.RaftState != raft.StateLeader || wanted != log.NoEpoch && wanted != log.Epoch(p.term) {
			return
		}
		if refusal = enter(n); refusal != nil {
			refusal = ErrBusy
		}
	})
	if !alive {
		return &unknownError{e.err}
	}
	if refusal == nil {
		e.unplaced = append(e.unplaced, p)
	}
	return refusal
}

// A logger hands raft's own words to slog, all at debug level: what an operator
// should know is logged by the shell.
type logger struct{ *raft.DefaultLogger }

func newLogger(to *slog.Logger) logger {
	l := logger{&raft.DefaultLogger{Logger: slog.NewLogLogger(to.Handler(), slog.LevelDebug)}}
	l.SetPrefix("raft: ")
	if to.Enabled(context.Background(), slog.LevelDebug) {
		l.EnableDebug()
	}
	return l
}

// Fatal and Fatalf stop the voter, at the fence, and not the process.
func (l logger) Fatal(v ...any)                 { l.Panic(v...) }
func (l logger) Fatalf(format string, v ...any) { l.Panicf(format, v...) }
