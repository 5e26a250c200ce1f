package replicatest

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A simReplica is a process's local replica of one partition, the simulator's counterpart of
// node.Replica.
type simReplica struct {
	local.Replica
	p     *brokerProcess
	model *replicaModel

	fetcher        *fetcher
	fetchHandle    *replica.ScheduledReplica[*simReplica]
	followingSince time.Duration

	term *coordinatorTerm // nil unless the replica leads the offsets topic in a run with transactions

	catchUpTarget catchUpTarget

	trimInProgress bool
	resetting      bool // a reset of the log is in progress

	highWatermarkEpoch       log.Epoch                                  // leader epoch in which the high watermark was learned, or NoEpoch
	maxHighWatermarkAsLeader log.Offset                                 // largest high watermark seen while leading the current epoch
	latestFetchByFollower    map[partition.BrokerID]replica.FetchNumber // latest fetch from each follower while leading the current epoch
	peers                    []replica.Peer                             // peers in the latest assignment passed to the role
	invariantCheckPending    bool                                       // queued for a check by the checker
}

func newSimReplica(p *brokerProcess, f datadir.Found) *simReplica {
	c := &simReplica{p: p, model: p.broker.replicaModels[f.ID], highWatermarkEpoch: log.NoEpoch}
	c.Init(local.Config{Self: p.id, Lag: maxReplicaLag, Unfetched: maxReplicaLag / 3, Dir: p.dir, Eager: p.broker.isMemoryOnly()}, replicaCallbacks{c}, f)
	return c
}

func (c *simReplica) now() time.Time { return c.p.w.clock() }

// stepStateMachine passes one input to the state machine of the current role, applies its output,
// and completes the requests that have become ready.
func (c *simReplica) stepStateMachine(in replica.Input) {
	if !c.p.dead && !c.Unusable.Load() {
		c.p.w.checker.markReplicaChanged(c)
		c.trackHighWatermarkEpoch(in, c.Step(c.now(), in))
	}
	c.completeRequests()
}

// trackHighWatermarkEpoch records the leader epoch in which the replica learned its high watermark.
// A follower learns it only from a successful, non-diverging fetch response. A high watermark that
// was merely lowered by a truncation still dates from the earlier epoch.
func (c *simReplica) trackHighWatermarkEpoch(in replica.Input, out replica.Output) {
	a, answered := in.(replica.Answered)
	if out.Moved && (c.Leader != nil || answered && a.Answer.Code == partition.OK && !a.Answer.Diverging) {
		c.highWatermarkEpoch = c.State.Epoch
	}
}

// completeRequests completes the produce and fetch requests that are ready. It must be called after
// every operation on the replica.
func (c *simReplica) completeRequests() {
	if c.p.dead {
		return
	}
	c.AnswerProducers()
	c.WakeDelayedFetches()
	if c.p.w.transactions != nil {
		c.updateCoordinatorTerm()
	}
}
