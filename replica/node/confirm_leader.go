package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/leadership"
	"github.com/samsalog/samsa/replica/quorum"
)

// This file confirms that a leader or the controller has not been replaced; see package leadership.

// pollRetryDelay is how long a confirmation waits for the possible successors before it also polls the voters, and
// the pause between two polls of one broker.
const pollRetryDelay = 20 * time.Millisecond

// A pollSet collects the reports for one confirmation. It is safe for concurrent use.
type pollSet struct {
	node    *sharedNodeState
	id      partition.ID  // zero for the controller's term
	arrived chan struct{} // signaled after each result

	mu        sync.Mutex // guards the fields below
	pending   []partition.BrokerID
	reports   []leadership.Report
	hasFailed bool // a poll has failed
}

func (c *sharedNodeState) newPollSet(id partition.ID) *pollSet {
	own := leadership.Report{From: c.self, LeaderEpoch: log.NoEpoch, Vote: c.ownVote()}
	return &pollSet{node: c, id: id, arrived: make(chan struct{}, 1), reports: []leadership.Report{own}}
}

// poll requests a report from each of the other brokers, unless one is pending.
func (p *pollSet) poll(brokers []partition.BrokerID) {
	for _, id := range brokers {
		if id != p.node.self && p.markPending(id) {
			p.node.pollBroker(id, p.id, p.receive)
		}
	}
}

func (p *pollSet) markPending(id partition.BrokerID) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(p.pending, id) {
		return false
	}
	p.pending = append(p.pending, id)
	return true
}

func (p *pollSet) receive(result pollResult) {
	p.mu.Lock()
	p.pending = slices.DeleteFunc(p.pending, func(id partition.BrokerID) bool { return id == result.report.From })
	if result.err == nil {
		p.reports = append(p.reports, result.report)
	} else {
		p.hasFailed = true
	}
	p.mu.Unlock()
	chans.Notify(p.arrived)
}

func (p *pollSet) results() (reports []leadership.Report, hasFailed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reports, p.hasFailed
}

// ConfirmLeader begins to confirm that this broker leads a partition, and has not been replaced. epoch may be
// NoEpoch. The returned function waits for the result, or until ctx ends. If that is OK, this leader has all records
// that were committed before the call of ConfirmLeader.
func (n *Node) ConfirmLeader(ctx context.Context, id partition.ID, epoch log.Epoch) (wait func() partition.Code) {
	r, role, code := n.leaderReplica(ctx, id, epoch)
	if code != partition.OK {
		return func() partition.Code { return code }
	}
	leader := &LeaderLog{replica: r, epoch: role.Epoch}
	view, leads := leader.leadershipView()
	if leads && len(view.State.Replicas) == 1 {
		return func() partition.Code { return partition.OK }
	}
	polls := n.newPollSet(id)
	successors := view.Successors()
	polls.poll(successors)
	if slices.ContainsFunc(successors, n.isFenced) {
		polls.poll(view.Voters)
	}
	return func() partition.Code { return leader.awaitConfirmation(ctx, polls) }
}

func (l *LeaderLog) awaitConfirmation(ctx context.Context, polls *pollSet) partition.Code {
	node := polls.node
	deadline := time.Now().Add(node.callTimeout())
	retry := time.NewTicker(pollRetryDelay)
	defer retry.Stop()
	for reactedToFailure := false; ; {
		_, metadataChanged := node.Changed()
		reports, hasFailed := polls.results()
		view, leads := l.leadershipView()
		switch {
		case !leads || view.IsDeposed(reports):
			return partition.NotLeader
		case view.IsConfirmed(reports):
			return partition.OK
		case ctx.Err() != nil || node.ctx.Err() != nil || time.Now().After(deadline):
			return partition.NotAvailable
		case hasFailed && !reactedToFailure:
			reactedToFailure = true
			polls.poll(view.Voters)
		}
		select {
		case <-polls.arrived:
		case <-metadataChanged:
		case <-retry.C:
			polls.poll(slices.Concat(view.Successors(), view.Voters))
		case <-ctx.Done():
		}
	}
}

// leadershipView reports false if the broker's own metadata has ended the leader's epoch.
func (l *LeaderLog) leadershipView() (view leadership.View, leads bool) {
	node := l.replica.env.sharedNodeState
	status := node.quorum.Status() // first, so that the table includes status.Applied
	view = leadership.View{Voters: voterIDs(status), Applied: status.Applied, Commit: status.Commit}
	view.TableOffset, _ = node.Changed()
	state, exists := node.State(l.replica.ID)
	view.State = state
	view.ProposedISR = l.replica.proposedPartitionEpoch.Load() > int64(state.PartitionEpoch)
	return view, exists && state.Leader == node.self && state.Epoch == l.epoch
}

func (p *metadataCache) isFenced(id partition.BrokerID) bool {
	b, registered := p.Broker(id)
	return !registered || b.Fenced
}

// confirmTerm begins to confirm that no other controller has replaced this one (L4). The returned function
// reports the result, or false if its context ends first.
func (c *sharedNodeState) confirmTerm() (wait func(context.Context) bool) {
	status := c.quorum.Status()
	voters := voterIDs(status)
	polls := c.newPollSet(partition.ID{})
	polls.poll(voters)
	return func(ctx context.Context) bool {
		for {
			reports, _ := polls.results()
			if status.Leading && leadership.IsTermConfirmed(status.Term, voters, reports) {
				return true
			}
			current, quorumChanged := c.quorum.Watch()
			if !current.Leading || current.Term != status.Term {
				return false
			}
			select {
			case <-polls.arrived:
			case <-quorumChanged:
			case <-time.After(pollRetryDelay):
				polls.poll(voters)
			case <-ctx.Done():
				return false
			}
		}
	}
}

func voterIDs(status quorum.Status) []partition.BrokerID {
	ids := make([]partition.BrokerID, len(status.Voters))
	for i, voter := range status.Voters {
		ids[i] = voter.ID
	}
	return ids
}
