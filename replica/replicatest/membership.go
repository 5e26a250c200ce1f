package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/member"
	"github.com/samsalog/samsa/replica/node"
)

// member keeps the broker registered, and known to be alive.
func (p *process) member() {
	p.turn++
	if p.life.Epoch() == 0 {
		p.register()
		return
	}
	p.heartbeat()
}

// again is member after a pause, unless something else has called it meanwhile.
func (p *process) again(after time.Duration) {
	turn := p.turn
	p.w.at(after, p.b, awake, "member", func() {
		if turn == p.turn {
			p.member()
		}
	})
}

// askController sends one request to the controller, which may be this very process.
func (p *process) askController(what string, limit time.Duration, serve func(q *process, answer func(any)), done func(any, error)) *call {
	to := p.engine.Status().Leader
	if to == partition.NoBroker {
		p.w.at(0, p.b, awake, what, func() { done(nil, errRefused) })
		return nil
	}
	return p.w.call(p.b, to, what, awake, limit, serve, func(v any, err error) {
		if err == errRefused && to != p.id {
			p.w.at(0, p.b, disk, "gone", func() { p.drive(func() { p.engine.Gone(to) }) })
		}
		done(v, err)
	})
}

// request sends the controller a request; see [control.Asked].
func (p *process) request(what string, limit time.Duration, req any, done func(any, error)) *call {
	return p.askController(what, limit, func(q *process, answer func(any)) { q.ask(req, answer) }, done)
}

func (p *process) register() {
	req := control.RegisterRequest{
		Broker: partition.Broker{
			ID: p.id, Addr: addr(p.id), Directory: p.dir.ID(), Incarnation: p.incarnation,
		},
		PrevEpoch: p.dir.CleanEpoch(), Suspect: p.dir.Suspects(),
	}
	p.beat = p.request("register", callTime, req, func(v any, err error) {
		resp, ok := v.(control.RegisterResponse)
		if resp.Code == partition.StaleBroker {
			p.w.at(0, p.b, disk, "stale", p.staleRegistration)
		}
		if err != nil || !ok || resp.Code != partition.OK {
			p.again(member.Pause)
			return
		}
		p.w.at(0, p.b, disk, "registered", func() { p.registered(resp.Epoch) })
	})
}

func (p *process) registered(epoch partition.BrokerEpoch) {
	if err := p.dir.Reported(); err != nil {
		if log.Transient(err) && !p.down(err) {
			p.again(member.Pause)
		} else {
			p.Offline(err)
		}
		return
	}
	p.life.Register(epoch)
	p.w.note("registered", p.id, int64(epoch), int64(len(p.dir.Suspects())))
	p.w.faults.happens(registered, p.id, partition.NoBroker)
	p.touch()
	p.await(callTime, func(last bool) bool {
		if p.table.Offset() < log.Offset(epoch) && !last {
			return false
		}
		p.again(0)
		return true
	})
}

func (p *process) heartbeat() {
	req := p.life.Heartbeat(p.table.Offset())
	p.beat = p.askController("heartbeat", heartbeatPace+callTime, func(q *process, answer func(any)) {
		q.ask(req, func(v any) {
			if resp, ok := v.(control.HeartbeatResponse); ok && resp.Code == partition.OK && !resp.Fenced {
				q.keep(p.id, func() { answer(v) })
				return
			}
			answer(v)
		})
	}, func(v any, err error) {
		resp, ok := v.(control.HeartbeatResponse)
		if err != nil || !ok {
			p.again(member.Pause)
			return
		}
		switch p.life.Answered(resp) {
		case member.Superseded:
			p.superseded()
		case member.Later:
			p.again(member.Pause)
		case member.OnMetadataChange:
			applied, turn := p.table.Offset(), p.turn
			p.await(member.Pause, func(last bool) bool {
				news := last || p.table.Offset() > applied
				if news && turn == p.turn {
					p.again(0)
				}
				return news
			})
		case member.AtOnce:
			p.again(0)
		}
	})
}

// superseded ends a process that is told that another has taken its id. The reason may be a
// late registration of the disk that was there before this one. It cannot be told from a newer
// one, even if a late registration of this disk came after it. Late registrations of this disk
// alone are never the reason (I11), unless the disk is an old copy.
func (p *process) superseded() {
	if at := p.w.watch.disks[p.id]; at.directory == p.dir.ID() && at.epoch <= p.life.Epoch() && p.w.rollback.broker != p.b {
		p.w.fail("I11", "broker %d lives as incarnation %d, and is told that another has taken its id", p.id, p.life.Epoch())
	}
	p.Offline(node.ErrSuperseded)
}

// A held request goes on when the controller is another, or when its time is over.
type held struct{ goOn func() }

// keep holds a broker's heartbeat for its interval. If the next one does not follow at once, it probes
// the broker.
func (p *process) keep(from partition.BrokerID, answer func()) {
	h := &held{answer}
	p.kept = append(p.kept, h)
	p.w.at(heartbeatPace, p.b, awake, "keep", func() {
		if i := slices.Index(p.kept, h); i >= 0 {
			p.kept = slices.Delete(p.kept, i, i+1)
			h.goOn()
			seen := p.control.Heard(from)
			p.w.at(callTime, p.b, awake, "expect", func() {
				if p.control.Heard(from).Equal(seen) {
					p.probe(from)
				}
			})
		}
	})
}

// noteFull notes that there was no room for a record, or for a new copy.
func (p *process) noteFull() {
	if p.life.MarkFull(p.w.clock()) {
		p.hurry()
	}
}

// hurry has the next heartbeat sent at once, for there is news that it tells.
func (p *process) hurry() {
	if p.life.Epoch() == 0 {
		return
	}
	if p.beat != nil {
		p.beat.drop()
	}
	p.again(0)
}

// handOver has others lead in this broker's place, and stops it when it is fenced, or when
// the time is over.
func (p *process) handOver(limit time.Duration) {
	if p.life.Epoch() == 0 || member.Alone(p.table, p.id) {
		p.stop()
		return
	}
	p.life.Stop()
	p.hurry()
	p.stopped = func() {
		if member.CanShutDown(p.table, p.id) {
			p.stop()
		}
	}
	p.w.at(limit, p.b, disk, "stop", p.stop)
}
