package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/member"
	"github.com/samsalog/samsa/replica/node"
)

// registerOrHeartbeat registers the broker or, if it is registered, sends a heartbeat.
func (p *brokerProcess) registerOrHeartbeat() {
	p.heartbeatGeneration++
	if p.membership.Epoch() == 0 {
		p.registerBroker()
		return
	}
	p.sendHeartbeat()
}

// scheduleRegisterOrHeartbeat calls registerOrHeartbeat after a delay, unless something else has
// called it in the meantime.
func (p *brokerProcess) scheduleRegisterOrHeartbeat(after time.Duration) {
	seq := p.heartbeatGeneration
	p.w.schedule(after, p.broker, needsRunningProcess, "member", func() {
		if seq == p.heartbeatGeneration {
			p.registerOrHeartbeat()
		}
	})
}

// callController sends one request to the current controller, which may be this process. It returns
// nil if no controller is known, in which case done receives errConnRefused.
func (p *brokerProcess) callController(label string, timeout time.Duration, serve func(q *brokerProcess, respond func(any)), done func(any, error)) *rpcCall {
	st := p.quorumEngine.Status()
	to := st.Leader
	if to == partition.NoBroker {
		p.w.schedule(0, p.broker, needsRunningProcess, label, func() { done(nil, errConnRefused) })
		return nil
	}
	controller := destination{id: to, addr: st.LeaderAddr}
	if to == p.id {
		controller.addr = p.broker.addr
	}
	return p.w.sendRequestTo(p.broker, controller, label, needsRunningProcess, timeout, serve, func(v any, err error) {
		if err == errConnRefused && to != p.id {
			p.w.schedule(0, p.broker, needsResponsiveDisk, "gone", func() { p.runQuorumEngine(func() { p.quorumEngine.Gone(to) }) })
		}
		done(v, err)
	})
}

// sendToController sends a request to the controller's state machine; see [control.IncomingRequest].
func (p *brokerProcess) sendToController(label string, timeout time.Duration, req any, done func(any, error)) *rpcCall {
	return p.callController(label, timeout, func(q *brokerProcess, respond func(any)) { q.serveControllerRequest(req, respond) }, done)
}

func (p *brokerProcess) registerBroker() {
	req := control.RegisterRequest{Broker: p.self(), PrevEpoch: p.dir.CleanEpoch(), Suspect: p.dir.Suspects(), Release: upgrade.Release}
	sentAt := p.w.now
	p.registerOrHeartbeatCall = p.sendToController("register", requestTimeout, req, func(v any, err error) {
		resp, ok := v.(control.RegisterResponse)
		if resp.Code == partition.StaleBroker {
			p.w.schedule(0, p.broker, needsResponsiveDisk, "stale", p.handleStaleRegistration)
		}
		if err != nil || !ok || resp.Code != partition.OK {
			p.scheduleRegisterOrHeartbeat(member.Pause)
			return
		}
		p.leaseExpiry = sentAt + sessionTimeout
		p.w.schedule(0, p.broker, needsResponsiveDisk, "registered", func() { p.onRegistered(resp.Epoch) })
	})
}

func (p *brokerProcess) onRegistered(epoch partition.BrokerEpoch) {
	if err := p.dir.Reported(); err != nil {
		if log.Transient(err) && !p.isSimulatedCrash(err) {
			p.scheduleRegisterOrHeartbeat(member.Pause)
		} else {
			p.Offline(err)
		}
		return
	}
	p.membership.Register(epoch)
	p.w.trace("registered", p.id, int64(epoch), int64(len(p.dir.Suspects())))
	p.w.faults.fireTrigger(triggerRegister, p.id, partition.NoBroker)
	p.reconcileAllReplicas()
	p.awaitMetadata(requestTimeout, func(last bool) bool {
		if p.metadata.Offset() < log.Offset(epoch) && !last {
			return false
		}
		p.scheduleRegisterOrHeartbeat(0)
		return true
	})
}

func (p *brokerProcess) sendHeartbeat() {
	req := p.membership.Heartbeat(p.metadata.Offset())
	req.DeletedThrough = p.dirtyPartitions.DeletedThrough()
	req.WantFence = p.roles.MustStayFenced() && p.broker.addr != duplicateAddr // a duplicate stores no replicas
	p.links.addReport(&req)
	if req.DeletedThrough > 0 && p.broker.addr == duplicateAddr {
		p.w.noteDeletionsConfirmedByDuplicate(p)
	}
	sentAt := p.w.now
	p.registerOrHeartbeatCall = p.callController("heartbeat", heartbeatInterval+requestTimeout, func(q *brokerProcess, respond func(any)) {
		q.serveControllerRequest(req, func(v any) {
			resp, ok := v.(control.HeartbeatResponse)
			if resp.Survey {
				q.stepDownIfCutOff()
			}
			if ok && resp.Code == partition.OK && !resp.Fenced {
				q.delayHeartbeatResponse(p.id, func() { respond(v) })
				return
			}
			respond(v)
		})
	}, func(v any, err error) {
		resp, ok := v.(control.HeartbeatResponse)
		if err != nil || !ok {
			p.scheduleRegisterOrHeartbeat(member.Pause)
			return
		}
		if resp.Code == partition.OK {
			p.links.onHeartbeatAccepted(resp)
		}
		if resp.Code == partition.OK && !p.links.missesMetadata() {
			p.leaseExpiry = sentAt + sessionTimeout
		}
		switch p.membership.Answered(resp) {
		case member.Superseded:
			p.handleBrokerIDTakenOver()
		case member.Later:
			p.scheduleRegisterOrHeartbeat(member.Pause)
		case member.OnMetadataChange:
			applied, seq := p.metadata.Offset(), p.heartbeatGeneration
			p.awaitMetadata(member.Pause, func(last bool) bool {
				advanced := last || p.metadata.Offset() > applied
				if advanced && seq == p.heartbeatGeneration {
					p.scheduleRegisterOrHeartbeat(0)
				}
				return advanced
			})
		case member.AtOnce:
			p.scheduleRegisterOrHeartbeat(0)
		}
	})
}

// handleBrokerIDTakenOver takes the process offline after the controller has reported that another
// process holds its broker ID. A legitimate cause is a delayed registration from the broker's
// previous disk, which the controller cannot distinguish from a new one, even if a delayed
// registration from the current disk followed it. Delayed registrations from the current disk alone
// must never be the cause (I11), unless that disk was rolled back.
func (p *brokerProcess) handleBrokerIDTakenOver() {
	if at := p.w.checker.registrations[p.id]; at.directory == p.dir.ID() && at.epoch <= p.membership.Epoch() && p.w.diskRollback.broker != p.broker {
		p.w.reportViolation("I11", "broker %d lives as incarnation %d, and is told that another has taken its id", p.id, p.membership.Epoch())
	}
	p.Offline(node.ErrSuperseded)
}

// A deferredControllerRequest is a request that the controller's process has put on hold. It
// resumes when the quorum's leadership changes or, for a heartbeat, when the heartbeat interval has
// passed.
type deferredControllerRequest struct{ resume func() }

// delayHeartbeatResponse delays the response to a heartbeat for one heartbeat interval. If the
// broker's next heartbeat does not follow promptly, it pings the broker.
func (p *brokerProcess) delayHeartbeatResponse(from partition.BrokerID, respond func()) {
	h := &deferredControllerRequest{respond}
	p.deferredRequests = append(p.deferredRequests, h)
	p.w.schedule(heartbeatInterval, p.broker, needsRunningProcess, "keep", func() {
		if i := slices.Index(p.deferredRequests, h); i >= 0 {
			p.deferredRequests = slices.Delete(p.deferredRequests, i, i+1)
			h.resume()
			seen := p.controller.LastHeartbeat(from)
			p.w.schedule(requestTimeout, p.broker, needsRunningProcess, "expect", func() {
				if p.controller.LastHeartbeat(from).Equal(seen) {
					p.reportIfUnreachable(from)
				}
			})
		}
	})
}

// markDiskFull records that the disk had no space for a record or a new replica.
func (p *brokerProcess) markDiskFull() {
	if p.membership.MarkDiskFull(p.w.clock()) {
		p.heartbeatNow()
	}
}

// heartbeatNow cancels the heartbeat in flight and sends a new one immediately, so that the
// controller learns of a state change without delay.
func (p *brokerProcess) heartbeatNow() {
	if p.membership.Epoch() == 0 {
		return
	}
	if p.registerOrHeartbeatCall != nil {
		p.registerOrHeartbeatCall.cancel()
	}
	p.scheduleRegisterOrHeartbeat(0)
}

// controlledShutdown asks the controller to move leadership away from this broker. The process
// stops when the controller has done so, or when the timeout expires.
func (p *brokerProcess) controlledShutdown(timeout time.Duration) {
	if p.membership.Epoch() == 0 || member.Alone(p.metadata, p.id) {
		p.stop()
		return
	}
	p.membership.Stop()
	p.heartbeatNow()
	p.stopIfShutdownApproved = func() {
		if member.CanShutDown(p.metadata, p.id) {
			p.stop()
		}
	}
	p.w.schedule(timeout, p.broker, needsResponsiveDisk, "stop", p.stop)
}
