package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/roles"
)

// syncControllerTerm starts or ends the controller's term to match the quorum's leadership, and
// releases all held requests.
func (p *process) syncControllerTerm() {
	st := p.engine.Status()
	p.applyControllerOutput(p.controller.ResignIfDeposed(p.w.clock(), st.Leading, st.Term))
	if st.Leading && !p.controller.Leading() {
		p.w.trace("controller", p.id, int64(st.Term), 0)
		p.stepController(control.Lead{Self: p.id, Term: st.Term})
		p.scheduleControllerTicks(st.Term)
	}
	p.quorum.term = st.Term
	held := p.heldRequests
	p.heldRequests = nil
	for _, h := range held {
		h.resume()
	}
}

// scheduleControllerTicks ticks the controller periodically until its term ends.
func (p *process) scheduleControllerTicks(term log.Epoch) {
	p.w.schedule(sessionTimeout/12, p.b, needsProcess, "control", func() {
		if p.controller.Leading() && p.controller.Term() == term {
			p.stepController(control.Tick{})
			p.scheduleControllerTicks(term)
		}
	})
}

// stepController passes an input to the controller and applies its output.
func (p *process) stepController(in control.Input) {
	p.applyControllerOutput(p.controller.Step(p.w.clock(), in))
}

// serveControllerRequest passes a request to this process's controller, which responds through
// reply.
func (p *process) serveControllerRequest(request any, reply func(any)) {
	if !p.controller.Leading() && p.engine.Status().Leader == p.id {
		// This process has won the quorum election, but its controller has not started yet.
		p.heldRequests = append(p.heldRequests, &heldRequest{func() { p.serveControllerRequest(request, reply) }})
		return
	}
	answered := false
	p.stepController(control.IncomingRequest{Request: request, Answer: func(v any) {
		if answered {
			p.w.fail("I34", "the controller of broker %d answers a request twice", p.id)
		}
		answered = true
		reply(v)
	}})
}

func (p *process) applyControllerOutput(o control.Output) {
	if !p.dead {
		o.Execute(p)
	}
}

// Report implements [control.Host].
func (p *process) Report(e control.Event) {
	p.w.trace("event", e.Broker, int64(e.Kind), int64(e.Epoch))
	if e.Kind == control.ReplicaIncomplete {
		p.w.observer.checkReportedIncomplete(e.Broker, e.Partition)
	}
}

// Probe implements [control.Host].
func (p *process) Probe(b partition.Broker) { p.probe(b.ID) }

// probe pings a broker and notifies the controller if the connection is refused. A timeout is
// ignored, because the session timeout covers unresponsive brokers.
func (p *process) probe(id partition.BrokerID) {
	b, ok := p.table.Broker(id)
	if !ok {
		return
	}
	p.w.call(p.b, id, "ping", needsProcess, requestTimeout, func(_ *process, respond func(any)) { respond(true) }, func(_ any, err error) {
		if errors.Is(err, errConnRefused) {
			p.stepController(control.LinkBroken{Broker: b.ID, Epoch: b.Epoch})
		}
	})
}

// AskLogEnds implements [control.Host].
func (p *process) AskLogEnds(req control.LogEndsRequest) {
	p.w.call(p.b, req.Broker, "log ends", needsProcess, requestTimeout, func(q *process, respond func(any)) {
		respond(req.Answer(q.id, q.member.Epoch(), q.logEnd))
	}, func(v any, _ error) {
		if resp, ok := v.(control.LogEndsResponse); ok && resp.Broker == req.Broker {
			p.stepController(control.LogEnds{LogEndsResponse: resp})
		}
	})
}

// logEnd returns the log end that this broker reports to the controller for an election.
func (p *process) logEnd(id partition.ID) (control.LogEnd, bool) {
	t, _ := p.table.TopicByID(id.Topic)
	return roles.LogEnd(p.dir, p.Copy(id), id, t.Config.Durability)
}

// proposeISR sends a leader's ISR change to the controller and passes the result to the replica.
func (p *process) proposeISR(c *simReplica, alter replica.AlterISR) {
	alter.ISR = slices.Clone(alter.ISR)
	for _, m := range alter.ISR {
		if !slices.Contains(c.State.ISR, m.ID) {
			p.w.faults.fireTrigger(triggerISRJoin, m.ID, p.id)
		}
	}
	sent := p.w.now
	p.callController("alter", 2*requestTimeout, func(q *process, respond func(any)) {
		if q.w.now-sent >= maxReplicaLag {
			return // package replica requires that a proposal arrives within the lag limit or never
		}
		q.serveControllerRequest(alter, respond)
	}, func(v any, err error) {
		p.w.schedule(0, p.b, needsDisk, "altered", func() {
			resp, ok := v.(replica.AlterISRAnswer)
			c.step(alter.Input(resp, err == nil && ok))
		})
	})
}

// periodicTasks runs the timer-driven work of the process and its replicas, and reschedules itself.
func (p *process) periodicTasks() {
	for _, c := range p.replicas {
		if c.Leader != nil && c.Leader.NeedsTick() {
			c.step(replica.Tick{})
		}
		c.FlushDirty()
		if p.dead {
			return
		}
	}
	if err := p.dir.SaveWatermarks(); err != nil && (!log.Transient(err) || p.isCrash(err)) {
		p.Offline(err)
		return
	}
	now := p.w.clock()
	if p.member.CooledDown(now) && p.space.Ample() && p.member.ClearFull(now) {
		p.heartbeatNow()
	}
	for _, id := range p.member.TakeDiscardRetries() {
		p.reconcileReplica(id)
	}
	p.expireSessions()
	if p.dirty.Resume() {
		p.scheduleRoleUpdate()
	}
	p.w.schedule(maxReplicaLag/2, p.b, needsDisk, "clock", p.periodicTasks)
}

// cleanupInterval is the time between two runs of retention and compaction.
const cleanupInterval = 400 * time.Millisecond

// runCleanup compacts the replicas of compacted topics, applies retention on the leaders of the
// others, and reschedules itself.
func (p *process) runCleanup() {
	for _, c := range p.replicas {
		c.TrackArrivals(c.now().Add(p.b.clockSkew))
		topic, ok := p.table.TopicByID(c.ID.Topic)
		switch {
		case !ok || c.Lost.Load():
		case topic.Config.Compact:
			c.compact()
		case c.Role().Leads:
			c.Retain(c.now().Add(p.b.clockSkew), topic.Config)
		}
		if p.dead {
			return
		}
	}
	p.w.schedule(cleanupInterval, p.b, needsDisk, "clean", p.runCleanup)
}
