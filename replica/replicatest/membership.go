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

// membershipStep registers the broker or, if it is registered, sends a heartbeat.
func (p *process) membershipStep() {
	p.membershipSeq++
	if p.member.Epoch() == 0 {
		p.register()
		return
	}
	p.heartbeat()
}

// scheduleMembershipStep schedules membershipStep after a delay. It is skipped if another step runs
// first.
func (p *process) scheduleMembershipStep(after time.Duration) {
	seq := p.membershipSeq
	p.w.schedule(after, p.b, needsProcess, "member", func() {
		if seq == p.membershipSeq {
			p.membershipStep()
		}
	})
}

// callController sends one request to the current controller, which may be this process. It returns
// nil if no controller is known, in which case done receives errConnRefused.
func (p *process) callController(label string, timeout time.Duration, serve func(q *process, respond func(any)), done func(any, error)) *call {
	to := p.engine.Status().Leader
	if to == partition.NoBroker {
		p.w.schedule(0, p.b, needsProcess, label, func() { done(nil, errConnRefused) })
		return nil
	}
	return p.w.call(p.b, to, label, needsProcess, timeout, serve, func(v any, err error) {
		if err == errConnRefused && to != p.id {
			p.w.schedule(0, p.b, needsDisk, "gone", func() { p.driveQuorum(func() { p.engine.Gone(to) }) })
		}
		done(v, err)
	})
}

// sendToController sends a request to the controller's state machine; see [control.IncomingRequest].
func (p *process) sendToController(label string, timeout time.Duration, req any, done func(any, error)) *call {
	return p.callController(label, timeout, func(q *process, respond func(any)) { q.serveControllerRequest(req, respond) }, done)
}

func (p *process) register() {
	req := control.RegisterRequest{
		Broker: partition.Broker{
			ID: p.id, Addr: addr(p.id), Directory: p.dir.ID(), Incarnation: p.incarnationID,
		},
		PrevEpoch: p.dir.CleanEpoch(), Suspect: p.dir.Suspects(),
	}
	p.membershipCall = p.sendToController("register", requestTimeout, req, func(v any, err error) {
		resp, ok := v.(control.RegisterResponse)
		if resp.Code == partition.StaleBroker {
			p.w.schedule(0, p.b, needsDisk, "stale", p.handleStaleRegistration)
		}
		if err != nil || !ok || resp.Code != partition.OK {
			p.scheduleMembershipStep(member.Pause)
			return
		}
		p.w.schedule(0, p.b, needsDisk, "registered", func() { p.onRegistered(resp.Epoch) })
	})
}

func (p *process) onRegistered(epoch partition.BrokerEpoch) {
	if err := p.dir.Reported(); err != nil {
		if log.Transient(err) && !p.isCrash(err) {
			p.scheduleMembershipStep(member.Pause)
		} else {
			p.Offline(err)
		}
		return
	}
	p.member.Register(epoch)
	p.w.trace("registered", p.id, int64(epoch), int64(len(p.dir.Suspects())))
	p.w.faults.fireTrigger(triggerRegister, p.id, partition.NoBroker)
	p.reconcileAll()
	p.awaitMetadata(requestTimeout, func(last bool) bool {
		if p.table.Offset() < log.Offset(epoch) && !last {
			return false
		}
		p.scheduleMembershipStep(0)
		return true
	})
}

func (p *process) heartbeat() {
	req := p.member.Heartbeat(p.table.Offset())
	p.membershipCall = p.callController("heartbeat", heartbeatInterval+requestTimeout, func(q *process, respond func(any)) {
		q.serveControllerRequest(req, func(v any) {
			if resp, ok := v.(control.HeartbeatResponse); ok && resp.Code == partition.OK && !resp.Fenced {
				q.holdHeartbeat(p.id, func() { respond(v) })
				return
			}
			respond(v)
		})
	}, func(v any, err error) {
		resp, ok := v.(control.HeartbeatResponse)
		if err != nil || !ok {
			p.scheduleMembershipStep(member.Pause)
			return
		}
		switch p.member.Answered(resp) {
		case member.Superseded:
			p.handleSuperseded()
		case member.Later:
			p.scheduleMembershipStep(member.Pause)
		case member.OnMetadataChange:
			applied, seq := p.table.Offset(), p.membershipSeq
			p.awaitMetadata(member.Pause, func(last bool) bool {
				advanced := last || p.table.Offset() > applied
				if advanced && seq == p.membershipSeq {
					p.scheduleMembershipStep(0)
				}
				return advanced
			})
		case member.AtOnce:
			p.scheduleMembershipStep(0)
		}
	})
}

// handleSuperseded takes the process offline after the controller has reported that another process
// holds its broker ID. A legitimate cause is a delayed registration from the broker's previous
// disk, which the controller cannot distinguish from a new one, even if a delayed registration from
// the current disk followed it. Delayed registrations from the current disk alone must never be the
// cause (I11), unless that disk was rolled back.
func (p *process) handleSuperseded() {
	if at := p.w.observer.registrations[p.id]; at.directory == p.dir.ID() && at.epoch <= p.member.Epoch() && p.w.rollback.broker != p.b {
		p.w.fail("I11", "broker %d lives as incarnation %d, and is told that another has taken its id", p.id, p.member.Epoch())
	}
	p.Offline(node.ErrSuperseded)
}

// A heldRequest is a request that the controller's process has put on hold. It resumes when the
// quorum's leadership changes or, for a heartbeat, when the heartbeat interval has passed.
type heldRequest struct{ resume func() }

// holdHeartbeat delays the response to a heartbeat for one heartbeat interval. If the broker's next
// heartbeat does not follow promptly, it probes the broker.
func (p *process) holdHeartbeat(from partition.BrokerID, respond func()) {
	h := &heldRequest{respond}
	p.heldRequests = append(p.heldRequests, h)
	p.w.schedule(heartbeatInterval, p.b, needsProcess, "keep", func() {
		if i := slices.Index(p.heldRequests, h); i >= 0 {
			p.heldRequests = slices.Delete(p.heldRequests, i, i+1)
			h.resume()
			seen := p.controller.LastHeartbeat(from)
			p.w.schedule(requestTimeout, p.b, needsProcess, "expect", func() {
				if p.controller.LastHeartbeat(from).Equal(seen) {
					p.probe(from)
				}
			})
		}
	})
}

// markDiskFull records that the disk had no space for a record or a new replica.
func (p *process) markDiskFull() {
	if p.member.MarkFull(p.w.clock()) {
		p.heartbeatNow()
	}
}

// heartbeatNow cancels the heartbeat in flight and sends a new one immediately, so that the
// controller learns of a state change without delay.
func (p *process) heartbeatNow() {
	if p.member.Epoch() == 0 {
		return
	}
	if p.membershipCall != nil {
		p.membershipCall.cancel()
	}
	p.scheduleMembershipStep(0)
}

// controlledShutdown asks the controller to move leadership away from this broker. The process
// stops when the controller has done so, or when the timeout expires.
func (p *process) controlledShutdown(timeout time.Duration) {
	if p.member.Epoch() == 0 || member.Alone(p.table, p.id) {
		p.stop()
		return
	}
	p.member.Stop()
	p.heartbeatNow()
	p.stopIfReady = func() {
		if member.CanShutDown(p.table, p.id) {
			p.stop()
		}
	}
	p.w.schedule(timeout, p.b, needsDisk, "stop", p.stop)
}
