package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/roles"
)

// syncControllerTerm starts or ends the controller's term to match the quorum's leadership, and
// releases all held requests.
func (p *brokerProcess) syncControllerTerm() {
	st := p.quorumEngine.Status()
	p.applyControllerOutput(p.controller.ResignIfDeposed(p.w.clock(), st.Leading, st.Term))
	if st.Leading && !p.controller.Leading() {
		p.w.trace("controller", p.id, int64(st.Term), 0)
		p.stepController(control.Lead{Self: p.id, Term: st.Term})
		p.scheduleControllerTicks(st.Term)
	}
	p.quorum.term = st.Term
	held := p.deferredRequests
	p.deferredRequests = nil
	for _, h := range held {
		h.resume()
	}
}

// scheduleControllerTicks ticks the controller periodically until its term ends.
func (p *brokerProcess) scheduleControllerTicks(term log.Epoch) {
	p.w.schedule(sessionTimeout/12, p.broker, needsRunningProcess, "control", func() {
		if p.controller.Leading() && p.controller.Term() == term {
			p.tickController()
			p.scheduleControllerTicks(term)
		}
	})
}

// tickController ticks the controller even if a broker would not, to check its deadline (I44).
func (p *brokerProcess) tickController() {
	now := p.w.clock()
	deadline := p.controller.NextTick(now)
	out := p.controller.Step(now, control.Tick{})
	early := deadline.IsZero() || now.Before(deadline)
	if early && (len(out.Propose)+len(out.Ask)+len(out.Replies) > 0 || !p.controller.NextTick(now).Equal(deadline)) {
		p.w.reportViolation("I44", "the controller of broker %d acts on a tick before its deadline", p.id)
	}
	p.applyControllerOutput(out)
}

// stepController passes an input to the controller and applies its output.
func (p *brokerProcess) stepController(in control.Input) {
	p.applyControllerOutput(p.controller.Step(p.w.clock(), in))
}

// serveControllerRequest passes a request to this process's controller, which responds through
// reply.
func (p *brokerProcess) serveControllerRequest(request any, reply func(any)) {
	if !p.controller.Leading() && p.quorumEngine.Status().Leader == p.id {
		// This process has won the quorum election, but its controller has not started yet.
		p.deferredRequests = append(p.deferredRequests, &deferredControllerRequest{func() { p.serveControllerRequest(request, reply) }})
		return
	}
	if req, ok := request.(control.HeartbeatRequest); ok && p.addresses.Heartbeat(partition.Member{ID: req.Broker, Epoch: req.Epoch}, p.metadata.Brokers()) {
		req.WantFence = true
		request = req
	}
	answered := false
	p.stepController(control.IncomingRequest{Request: request, Answer: func(v any) {
		if answered {
			p.w.reportViolation("I34", "the controller of broker %d answers a request twice", p.id)
		}
		answered = true
		reply(v)
	}})
}

func (p *brokerProcess) applyControllerOutput(o control.Output) {
	if !p.dead {
		o.Execute(p)
	}
}

// Report implements [control.Host].
func (p *brokerProcess) Report(e control.Event) {
	p.w.trace("event", e.Broker, int64(e.Kind), int64(e.Epoch))
	if e.Kind == control.ReplicaIncomplete {
		p.w.checker.checkIncompleteReplicaReport(e.Broker, e.Partition)
	}
	if e.Kind == control.LeaderCutOff {
		p.w.checker.onLeaderReplaced(p, e.Partition, e.Broker)
	}
}

// Probe implements [control.Host].
func (p *brokerProcess) Probe(b partition.Broker) { p.reportIfUnreachable(b.ID) }

// reportIfUnreachable pings a broker and notifies the controller if the connection is refused. A
// timeout is ignored, because the session timeout covers unresponsive brokers.
func (p *brokerProcess) reportIfUnreachable(id partition.BrokerID) {
	b, ok := p.metadata.Broker(id)
	if !ok {
		return
	}
	p.w.sendRequest(p.broker, id, "ping", needsRunningProcess, requestTimeout, func(_ *brokerProcess, respond func(any)) { respond(true) }, func(_ any, err error) {
		if errors.Is(err, errConnRefused) {
			p.stepController(control.LinkBroken{Broker: b.ID, Epoch: b.Epoch})
		}
	})
}

// AskLogEnds implements [control.Host].
func (p *brokerProcess) AskLogEnds(req control.LogEndsRequest) {
	p.w.sendRequest(p.broker, req.Broker, "log ends", needsRunningProcess, requestTimeout, func(q *brokerProcess, respond func(any)) {
		respond(req.Answer(q.id, q.membership.Epoch(), q.logEnd))
	}, func(v any, _ error) {
		if resp, ok := v.(control.LogEndsResponse); ok && resp.Broker == req.Broker {
			p.stepController(control.LogEnds{LogEndsResponse: resp})
		}
	})
}

// logEnd returns the log end that this broker reports to the controller for an election.
func (p *brokerProcess) logEnd(id partition.ID) (control.LogEnd, bool) {
	t, _ := p.metadata.TopicByID(id.Topic)
	return roles.LogEnd(p.dir, p.RunningReplica(id), id, t.Config.Durability)
}

// proposeISRChange sends a leader's ISR change to the controller and passes the result to the
// replica.
func (p *brokerProcess) proposeISRChange(c *simReplica, alter replica.AlterISR) {
	alter.ISR = slices.Clone(alter.ISR)
	for _, m := range alter.ISR {
		if !slices.Contains(c.State.ISR, m.ID) {
			p.w.faults.fireTrigger(triggerISRJoin, m.ID, p.id)
		}
	}
	sent := p.w.now
	p.callController("alter", 2*requestTimeout, func(q *brokerProcess, respond func(any)) {
		if q.w.now-sent >= maxReplicaLag {
			return // package replica requires that a proposal arrives within the lag limit or never
		}
		q.serveControllerRequest(alter, respond)
	}, func(v any, err error) {
		p.w.schedule(0, p.broker, needsResponsiveDisk, "altered", func() {
			resp, ok := v.(replica.AlterISRAnswer)
			c.stepStateMachine(alter.Input(resp, err == nil && ok))
		})
	})
}

// runPeriodicTasks runs the timer-driven work of the process and its replicas, and reschedules
// itself.
func (p *brokerProcess) runPeriodicTasks() {
	for _, c := range p.replicas {
		if c.Leader != nil && c.Leader.NeedsTick() {
			c.stepStateMachine(replica.Tick{})
		}
		c.FlushDirty()
		if p.dead {
			return
		}
	}
	if err := p.dir.SaveWatermarks(); err != nil && (!log.Transient(err) || p.isSimulatedCrash(err)) {
		p.Offline(err)
		return
	}
	now := p.w.clock()
	if err := p.maintainJournal(); err != nil && !log.Transient(err) {
		p.Offline(err)
		return
	}
	if err := p.removeQueuedFiles(); err != nil {
		p.Offline(err)
		return
	}
	if p.membership.DiskFullCooldownElapsed(now) && p.diskSpace.Ample() && p.membership.ClearDiskFull(now) {
		p.heartbeatNow()
	}
	for _, id := range p.membership.TakeDiscardRetries() {
		p.reconcileReplica(id)
	}
	p.expireFetchSessions()
	if p.dirtyPartitions.Resume() {
		p.scheduleRoleUpdate()
	}
	p.w.schedule(maxReplicaLag/2, p.broker, needsResponsiveDisk, "clock", p.runPeriodicTasks)
}

// cleanupInterval is the time between two runs of retention and compaction.
const cleanupInterval = 400 * time.Millisecond

// runCleanup compacts the replicas of compacted topics, applies retention on the leaders of the
// others, and reschedules itself.
func (p *brokerProcess) runCleanup() {
	p.syncTimeline()
	for _, c := range p.replicas {
		c.TrackRecordStorageTimes(c.now())
		topic, ok := p.metadata.TopicByID(c.ID.Topic)
		switch {
		case !ok || c.Unusable.Load():
		case topic.Config.Compact:
			c.compact()
		case c.Role().Leads:
			c.Retain(c.now(), topic.Config, local.Bounds{})
		}
		if p.dead {
			return
		}
		if p.w.transactions != nil {
			c.checkForOrphans()
			p.w.checker.checkVisibleRecords(c)
		}
	}
	p.w.schedule(cleanupInterval, p.broker, needsResponsiveDisk, "clean", p.runCleanup)
}
