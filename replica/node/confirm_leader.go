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

// pollRetryDelay is how long a confirmation waits for its first polls before it polls all successors and voters, and
// the pause between two polls of one broker.
const pollRetryDelay = 20 * time.Millisecond

// A pollSet collects the reports for one confirmation. It is safe for concurrent use.
type pollSet struct {
	node    *sharedNodeState
	id      partition.ID  // zero for the controller's term
	arrived chan struct{} // signaled after each result

	// Only the confirmation's own goroutine uses these two fields.
	first      []partition.BrokerID // the brokers whose reports are expected to suffice
	hasWidened bool

	mu       sync.Mutex // guards the fields below
	pending  []partition.BrokerID
	received pollResults
}

// pollResults holds the outcomes of the polls that have ended.
type pollResults struct {
	reports   []leadership.Report
	hasFailed bool // a poll has failed
}

func (r pollResults) include(id partition.BrokerID) bool {
	return slices.ContainsFunc(r.reports, func(report leadership.Report) bool { return report.From == id })
}

func (r pollResults) includeAll(brokers []partition.BrokerID) bool {
	return !slices.ContainsFunc(brokers, func(id partition.BrokerID) bool { return !r.include(id) })
}

func (c *sharedNodeState) newPollSet(id partition.ID) *pollSet {
	own := leadership.Report{From: c.self, LeaderEpoch: log.NoEpoch, Vote: c.ownVote()}
	return &pollSet{node: c, id: id, arrived: make(chan struct{}, 1), received: pollResults{reports: []leadership.Report{own}}}
}

// begin polls the first brokers. Unless there are none, it also polls the candidates whose latency is outdated.
func (p *pollSet) begin(first, candidates []partition.BrokerID) {
	p.first = first
	if len(first) == 0 {
		return
	}
	p.poll(slices.DeleteFunc(slices.Clone(candidates), func(id partition.BrokerID) bool {
		return !slices.Contains(first, id) && !p.node.pollQueues.latencies.isOutdated(id)
	}))
}

// widen polls the other candidates, once, if the first polls have ended or one has failed. The caller has found
// the results insufficient.
func (p *pollSet) widen(results pollResults, candidates []partition.BrokerID) {
	if p.hasWidened || !results.hasFailed && !results.includeAll(p.first) {
		return
	}
	p.hasWidened = true
	p.poll(slices.DeleteFunc(slices.Clone(candidates), results.include))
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
		p.received.reports = append(p.received.reports, result.report)
	} else {
		p.received.hasFailed = true
	}
	p.mu.Unlock()
	chans.Notify(p.arrived)
}

func (p *pollSet) results() pollResults {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.received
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
	polls.begin(view.FirstPolls(n.expectedPollLatency), view.Candidates())
	return func() partition.Code { return leader.awaitConfirmation(ctx, polls) }
}

func (l *LeaderLog) awaitConfirmation(ctx context.Context, polls *pollSet) partition.Code {
	node := polls.node
	deadline := time.Now().Add(node.callTimeout())
	retry := time.NewTicker(pollRetryDelay)
	defer retry.Stop()
	for {
		_, metadataChanged := node.Changed()
		results := polls.results()
		view, leads := l.leadershipView()
		switch {
		case !leads || view.IsDeposed(results.reports):
			return partition.NotLeader
		case view.IsConfirmed(results.reports):
			return partition.OK
		case ctx.Err() != nil || node.ctx.Err() != nil || time.Now().After(deadline):
			return partition.NotAvailable
		}
		polls.widen(results, view.Candidates())
		select {
		case <-polls.arrived:
		case <-metadataChanged:
		case <-retry.C:
			polls.poll(view.Candidates())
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

func (c *sharedNodeState) expectedPollLatency(id partition.BrokerID) time.Duration {
	if b, registered := c.Broker(id); !registered || b.Fenced {
		return unreachableLatency
	}
	return c.pollQueues.latencies.expected(id)
}

// confirmTerm begins to confirm that no other controller has replaced this one (L4). The returned function
// reports the result, or false if its context ends first.
func (c *sharedNodeState) confirmTerm() (wait func(context.Context) bool) {
	status := c.quorum.Status()
	voters := voterIDs(status)
	polls := c.newPollSet(partition.ID{})
	polls.begin(leadership.NearestVoters(c.self, voters, c.expectedPollLatency), voters)
	return func(ctx context.Context) bool {
		for {
			results := polls.results()
			if status.Leading && leadership.IsTermConfirmed(status.Term, voters, results.reports) {
				return true
			}
			current, quorumChanged := c.quorum.Watch()
			if !current.Leading || current.Term != status.Term {
				return false
			}
			polls.widen(results, voters)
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
