package quorum

import (
	"github.com/samsalog/samsa/partition"
	"go.etcd.io/raft/v3"
)

// Gone reports that a broker's process has exited; see [Quorum.Gone]. The followers of a dead
// leader campaign one after another, in ID order, because simultaneous candidates would split the
// vote.
func (e *Engine) Gone(id partition.BrokerID) {
	if e.err == nil && e.observer != nil && e.isNonMember() {
		if e.status.Leader == id {
			e.status.Leader, e.status.LeaderAddr = partition.NoBroker, ""
		}
		if e.observer.currentFetchSource().ID == id {
			e.tryNextFetchSource()
		}
	}
	if !e.raftRunning() || e.status.Role != Follower || e.status.Leader != id {
		return
	}
	// Forgetting the leader lets this voter grant votes before the election timeout has passed.
	if !e.callRaft(func(n *raft.RawNode) { e.recordFatalError(n.ForgetLeader()) }) {
		return
	}
	wait := campaignDelayPercentOfTick * e.cfg.Tick / 100 // give the other voters time to notice too
	for _, v := range e.status.Voters {
		if v.ID < e.cfg.Self && v.ID != id {
			wait += campaignStaggerPercentOfTick * e.cfg.Tick / 100
		}
	}
	e.campaignScheduled = true
	e.host.Wake(wait)
}

// A follower of a dead leader waits campaignDelayPercentOfTick before it campaigns, plus
// campaignStaggerPercentOfTick for each other voter that campaigns before it. Both are percentages
// of a tick.
const (
	campaignDelayPercentOfTick   = 5
	campaignStaggerPercentOfTick = 50
)

// runScheduledCampaign starts the campaign that Gone scheduled, unless a leader has been elected in
// the meantime.
func (e *Engine) runScheduledCampaign() {
	scheduled := e.campaignScheduled
	e.campaignScheduled = false
	if scheduled && e.raftRunning() && e.status.Role == Follower && e.status.Leader == partition.NoBroker {
		e.campaign()
	}
}

func (e *Engine) campaign() {
	e.callRaft(func(n *raft.RawNode) { e.recordFatalError(n.Campaign()) })
}
