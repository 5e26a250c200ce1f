package quorum

import (
	"context"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Voters in one process stop their ticks while nothing happens (quiescence, as in CockroachDB). Instead
// of a heartbeat, the leader sends each follower a quiesce request, which the follower parks. Any input
// of any voter, and any change of the network, ends one of those calls, whereupon the leader cancels the
// others and all voters tick again. Raft's safety does not depend on ticks, and the election timeout
// continues from where it has stopped.

// A quiesceRequest names the state in which the leader expects a follower to be.
type quiesceRequest struct {
	Cluster partition.UUID
	Term    log.Epoch
	Applied log.Offset
}

// settledState returns the engine's state, and whether ticks would do nothing but exchange heartbeats.
func (e *Engine) settledState() (quiesceRequest, bool) {
	settled := e.raftRunning() && e.hasLeader && e.stalledWrite == nil && e.observer == nil && e.snapshotDownload == nil &&
		e.appliedIndex == e.storage.lastIndex() && !e.storage.snapshotWanted && len(e.snapshotTransferIdleTicks) == 0 &&
		len(e.membership.learners) == 0 && len(e.subscribedObservers) == 0 && len(e.votersAwaitingAdmission) == 0 && len(e.readBarriers) == 0
	for _, b := range e.registeredBrokers {
		settled = settled && !b.Fenced && e.membership.contains(registeredMember(b))
	}
	return quiesceRequest{e.status.Cluster, e.status.Term, log.Offset(e.appliedIndex)}, settled
}

// followersHaveCaughtUp reports whether this is the leader, and all followers have its whole log.
func (e *Engine) followersHaveCaughtUp() bool {
	if !e.status.Leading {
		return false
	}
	status := e.raftNode.Status()
	for _, p := range status.Progress {
		if p.Match != e.appliedIndex {
			return false
		}
	}
	return status.RaftState == raft.StateLeader && status.LeadTransferee == raft.None
}

// settledElectionTimeouts is for how many election timeouts a voter must have been settled before it
// quiesces. By then it has stored its commit index.
const settledElectionTimeouts = 5

// quiescence is an engineRunner's state for stopping its ticks.
type quiescence struct {
	state        quiesceRequest
	settledTicks int // consecutive ticks in that state

	end   context.CancelFunc // ends the quiescence; nil unless the ticks are stopped
	ended <-chan struct{}
}

// countSettledTick follows each tick.
func (r *engineRunner) countSettledTick() {
	q := &r.quiescence
	state, settled := r.engine.settledState()
	if q.settledTicks++; !settled || state != q.state {
		q.state, q.settledTicks = state, 0
	}
}

// mayQuiesce reports whether the voter has been in the given state for long enough.
func (r *engineRunner) mayQuiesce(state quiesceRequest, ticks int) bool {
	current, settled := r.engine.settledState()
	return settled && current == state && r.quiescence.state == state && r.quiescence.settledTicks >= ticks
}

// beginQuiescence stops the ticks until the returned context ends.
func (r *engineRunner) beginQuiescence(parent context.Context) context.Context {
	ctx, cancel := context.WithCancel(parent)
	r.quiescence.end, r.quiescence.ended = cancel, ctx.Done()
	return ctx
}

// endQuiescence precedes each input.
func (r *engineRunner) endQuiescence() {
	if q := &r.quiescence; q.end != nil {
		q.end()
		q.end, q.ended = nil, nil
	}
}

// minElectionTicksToTickAhead leaves five heartbeats per election timeout.
const minElectionTicksToTickAhead = 10

// tickAheadIfSettled follows a tick of the ticker. Voters in separate processes cannot quiesce, so a
// settled leader takes its ticks in pairs, and both heartbeats share one call. Its clock is then early
// and never late, so it steps down no later than otherwise. The longer gaps need a transport that does not
// lose single messages, and brokers that are not busy.
func (r *engineRunner) tickAheadIfSettled() {
	e := r.engine
	if e.status.Leading && e.cfg.ElectionTicks >= minElectionTicksToTickAhead && r.quiescence.settledTicks >= e.cfg.ElectionTicks &&
		r.hasReliableNetwork() && e.cfg.Slack() == 0 {
		r.tick()
		r.tickedAhead = true
	}
}

// reliableAfter is how long no call must have failed before a transport counts as reliable. One lost pair of heartbeats
// causes no election, because its call times out after half an election timeout.
const reliableAfter = time.Minute

func (r *engineRunner) hasReliableNetwork() bool {
	peers := r.quorum.peers
	return peers.SilenceLimit() > 0 || !idle.IsUndisturbed(peers) && time.Since(r.reliableSince) >= reliableAfter
}

// quiesceAsLeader stops the ticks of all voters if it can, in the place of a tick. The last heartbeats
// have been answered by then.
func (r *engineRunner) quiesceAsLeader() bool {
	e, link := r.engine, r.quorum.peers.Undisturbed
	state := r.quiescence.state
	if link() == nil || !r.mayQuiesce(state, (settledElectionTimeouts+1)*e.cfg.ElectionTicks) || !e.followersHaveCaughtUp() {
		return false
	}
	r.quiescence.settledTicks -= e.cfg.ElectionTicks // the delay until the next attempt
	ctx := r.beginQuiescence(r.ctx)
	for id, m := range e.membersByRaftID {
		if id != e.selfRaftID {
			end := r.quiescence.end
			r.senderGoroutines.Go(func() {
				defer end()
				r.quorum.quiesceFollower(ctx, m.Addr, state, link)
			})
		}
	}
	return true
}

// quiesceFollower returns when the follower at addr ticks again, or has refused to stop. A poll parks
// only after another one, so that takes two calls.
func (q *Quorum) quiesceFollower(ctx context.Context, addr string, state quiesceRequest, link idle.Condition) {
	var poll *idle.Poll
	for range 2 {
		poll = idle.NewPoll(ctx, q.cfg.Tick, link, poll)
		response, err := q.peers.Call(poll, addr, encodeFixedSizeMessage(kindQuiesceRequest, state))
		accepted := err == nil && isAcceptedAck(response)
		if poll.End(accepted); !accepted {
			return
		}
	}
}

// handleQuiesceRequest stops this follower's ticks for as long as the call is parked.
func (q *Quorum) handleQuiesceRequest(ctx context.Context, body []byte) ([]byte, error) {
	state, err := decodeFixedSizeMessage[quiesceRequest](body)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	quiescent := make(chan context.Context, 1)
	_, err = q.runRequest(ctx, q.requests, func(e *Engine) (Token, error) {
		if e.status.Role == Follower && q.runner.mayQuiesce(state, settledElectionTimeouts*e.cfg.ElectionTicks) {
			quiescent <- q.runner.beginQuiescence(ctx)
		}
		return 0, nil
	})
	select {
	case quiescence := <-quiescent:
		idle.Park(ctx, idle.Always).Wait(quiescence, nil)
		return encodeAck(ackAccepted), err
	default:
		return encodeAck(ackRejected), err
	}
}
