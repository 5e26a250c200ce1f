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

// watchQuorum begins or ends the controller's term as the quorum has it.
func (p *process) watchQuorum() {
	st := p.engine.Status()
	p.carry(p.control.End(p.w.clock(), st.Leading, st.Term))
	if st.Leading && !p.control.Leading() {
		p.w.note("controller", p.id, int64(st.Term), 0)
		p.command(control.Lead{Self: p.id, Term: st.Term})
		p.watchTime(st.Term)
	}
	p.votes.term = st.Term
	kept := p.kept
	p.kept = nil
	for _, h := range kept {
		h.goOn()
	}
}

// watchTime lets the controller look at the time while its term lasts.
func (p *process) watchTime(term log.Epoch) {
	p.w.at(session/12, p.b, awake, "control", func() {
		if p.control.Leading() && p.control.Term() == term {
			p.command(control.Tick{})
			p.watchTime(term)
		}
	})
}

// command hands the controller an input.
func (p *process) command(in control.Input) { p.carry(p.control.Step(p.w.clock(), in)) }

// ask hands the controller a request; its answer goes to reply.
func (p *process) ask(request any, reply func(any)) {
	if !p.control.Leading() && p.engine.Status().Leader == p.id {
		// It has been elected and does not act yet.
		p.kept = append(p.kept, &held{func() { p.ask(request, reply) }})
		return
	}
	answered := false
	p.command(control.Asked{Request: request, Answer: func(v any) {
		if answered {
			p.w.fail("I34", "the controller of broker %d answers a request twice", p.id)
		}
		answered = true
		reply(v)
	}})
}

func (p *process) carry(o control.Output) {
	if !p.dead {
		o.Carry(p)
	}
}

// Report implements [control.Host].
func (p *process) Report(e control.Event) {
	p.w.note("event", e.Broker, int64(e.Kind), int64(e.Epoch))
	if e.Kind == control.ReplicaIncomplete {
		p.w.watch.reportedIncomplete(e.Broker, e.Partition)
	}
}

// Probe implements [control.Host].
func (p *process) Probe(b partition.Broker) { p.probe(b.ID) }

// probe asks whether a broker is still there. Only a refusal counts: the session bounds a silence.
func (p *process) probe(id partition.BrokerID) {
	b, ok := p.table.Broker(id)
	if !ok {
		return
	}
	p.w.call(p.b, id, "ping", awake, callTime, func(_ *process, answer func(any)) { answer(true) }, func(_ any, err error) {
		if errors.Is(err, errRefused) {
			p.command(control.Broken{Broker: b.ID, Epoch: b.Epoch})
		}
	})
}

// AskLogEnds implements [control.Host].
func (p *process) AskLogEnds(req control.LogEndsRequest) {
	p.w.call(p.b, req.Broker, "log ends", awake, callTime, func(q *process, answer func(any)) {
		answer(req.Answer(q.id, q.life.Epoch(), q.logEnd))
	}, func(v any, _ error) {
		if resp, ok := v.(control.LogEndsResponse); ok && resp.Broker == req.Broker {
			p.command(control.LogEnds{LogEndsResponse: resp})
		}
	})
}

// logEnd says how complete this broker's copy of a partition is.
func (p *process) logEnd(id partition.ID) (control.LogEnd, bool) {
	t, _ := p.table.TopicByID(id.Topic)
	return roles.LogEnd(p.dir, p.Copy(id), id, t.Config.Durability)
}

// alter asks the controller for a change of a partition's ISR.
func (p *process) alter(c *copyOf, alter replica.AlterISR) {
	alter.ISR = slices.Clone(alter.ISR)
	for _, m := range alter.ISR {
		if !slices.Contains(c.State.ISR, m.ID) {
			p.w.faults.happens(joining, m.ID, p.id)
		}
	}
	sent := p.w.now
	p.askController("alter", 2*callTime, func(q *process, answer func(any)) {
		if q.w.now-sent >= lag {
			return // what a shell must keep: it reaches the controller within the lag, or never
		}
		q.ask(alter, answer)
	}, func(v any, err error) {
		p.w.at(0, p.b, disk, "altered", func() {
			resp, ok := v.(replica.AlterISRAnswer)
			c.step(alter.Input(resp, err == nil && ok))
		})
	})
}

// clock is the process's one timer for its copies.
func (p *process) clock() {
	for _, c := range p.copies {
		if c.Leader != nil && c.Leader.NeedsTick() {
			c.step(replica.Tick{})
		}
		c.FlushDirty()
		if p.dead {
			return
		}
	}
	if err := p.dir.SaveWatermarks(); err != nil && (!log.Transient(err) || p.down(err)) {
		p.Offline(err)
		return
	}
	now := p.w.clock()
	if p.life.CooledDown(now) && p.space.Ample() && p.life.ClearFull(now) {
		p.hurry()
	}
	for _, id := range p.life.TakeDiscardRetries() {
		p.lookAgain(id)
	}
	p.expireCold()
	if p.agenda.Resume() {
		p.moved()
	}
	p.w.at(lag/2, p.b, disk, "clock", p.clock)
}

// cleanPace is how often retention is looked at.
const cleanPace = 400 * time.Millisecond

func (p *process) clean() {
	for _, c := range p.copies {
		c.TrackArrivals(c.now().Add(p.b.skew))
		topic, ok := p.table.TopicByID(c.ID.Topic)
		switch {
		case !ok || c.Lost.Load():
		case topic.Config.Compact:
			c.compact()
		case c.Role().Leads:
			c.Retain(c.now().Add(p.b.skew), topic.Config)
		}
		if p.dead {
			return
		}
	}
	p.w.at(cleanPace, p.b, disk, "clean", p.clean)
}
