package node

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/member"
)

// runMembership keeps the broker registered, and known to be alive.
func (m *membership) runMembership() {
	for m.ctx.Err() == nil {
		_, elected := m.quorum.Watch()
		var again bool
		var err error
		if m.Epoch() == 0 {
			again, err = m.register()
		} else {
			again, err = m.heartbeat()
		}
		if err != nil && m.ctx.Err() == nil {
			m.logger.Debug("controller not reached", "broker", m.self, "error", err)
		}
		if again {
			continue
		}
		pause := time.NewTimer(member.Pause)
		select {
		case <-elected:
		case <-pause.C:
		case <-m.ctx.Done():
		}
		pause.Stop()
	}
	if m.diskFailed.Load() {
		m.takeLeave()
	}
}

// takeLeave asks the controller to fence this broker, whose disk has failed. Others then
// lead at once. If the request is lost, the controller learns of the failure from the
// broken link, or from the end of the session.
func (m *membership) takeLeave() {
	if m.Epoch() == 0 || len(m.Brokers()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.ctx), m.cfg.CallTimeout)
	defer cancel()
	m.quorum.StepAside(ctx) // a stopped controller proposes nothing
	controller := partition.NoBroker
	if m.until(ctx, func() bool {
		controller = m.quorum.Status().Leader
		return controller != partition.NoBroker && controller != m.self
	}) != nil {
		return
	}
	applied, _ := m.Changed()
	m.mu.RLock()
	req := m.life.Leave(applied)
	m.mu.RUnlock()
	if _, err := m.askController(ctx, message(KindHeartbeat, &req)); err != nil {
		m.logger.Info("controller not told of the failure", "broker", m.self, "controller", controller, "error", err)
	}
}

// register reports whether the next step may follow at once.
func (m *membership) register() (bool, error) {
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.CallTimeout)
	defer cancel()
	req := control.RegisterRequest{
		Broker: partition.Broker{
			ID: m.self, Addr: m.cfg.Addr, Rack: m.cfg.Rack, Directory: m.dir.ID(), Incarnation: m.cfg.Incarnation,
			VoterOnly: m.cfg.VoterOnly,
		},
		PrevEpoch: m.dir.CleanEpoch(), Suspect: m.dir.Suspects(),
	}
	sent := time.Now()
	got, err := m.askController(ctx, message(KindRegister, &req))
	if err != nil {
		return false, err
	}
	resp, err := control.DecodeRegisterResponse(got.Head)
	if err != nil {
		return false, err
	}
	if resp.Code != partition.OK {
		m.registrationRefused(resp.Code)
		return false, fmt.Errorf("register: %w", resp.Code)
	}
	if err := m.dir.Reported(); err != nil {
		if log.Transient(err) {
			m.roles.refused(err)
		} else {
			m.failStorage(err)
		}
		return false, err
	}
	m.mu.Lock()
	m.life.Register(resp.Epoch)
	m.mu.Unlock()
	m.epoch.Store(int64(resp.Epoch))
	m.renew(sent) // the heartbeat that lets it lead is answered late: all is well, and it is parked
	m.logger.Info("broker registered", "broker", m.self, "epoch", resp.Epoch, "suspect", len(m.dir.Suspects()))
	m.roles.touch()
	return true, m.until(ctx, func() bool {
		applied, _ := m.Changed()
		return applied >= log.Offset(resp.Epoch)
	})
}

// registrationRefused logs that another live broker has this one's ID, or stops a broker whose
// directory is old.
func (m *membership) registrationRefused(code partition.Code) {
	if code == partition.StaleBroker {
		m.staleRegistration()
		return
	}
	m.mu.Lock()
	news := m.life.Refused(time.Now(), code, m.cfg.SessionTimeout)
	m.mu.Unlock()
	if news {
		other, _ := m.Broker(m.self)
		m.logger.Warn("registration refused; another live broker has this ID", "broker", m.self, "address", other.Addr)
	}
}

// Duplicate says, for people, which live broker has this one's ID. It returns "" if the controller
// knows none.
func (m *membership) Duplicate() string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !m.life.Duplicate() {
		return ""
	}
	other, _ := m.table.Broker(m.self)
	return fmt.Sprintf("another live broker has ID %d, at %q; give each broker an ID of its own", m.self, other.Addr)
}

// heartbeat reports whether the next one may follow at once: the controller keeps
// each for the interval, unless there is something to say.
func (m *membership) heartbeat() (bool, error) {
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.HeartbeatInterval+m.cfg.CallTimeout)
	defer cancel()
	m.mu.Lock()
	m.hurry, m.hurried = cancel, false
	req, changed := m.life.Heartbeat(m.table.Offset()), m.changed
	m.mu.Unlock()
	sent := time.Now()
	got, err := m.askController(ctx, message(KindHeartbeat, &req))
	if err != nil {
		return m.wasHurried(), err
	}
	resp, err := control.DecodeHeartbeatResponse(got.Head)
	if err != nil {
		return false, err
	}
	if resp.Code == partition.OK {
		m.renew(sent)
	}
	m.mu.Lock()
	turn := m.life.Answered(resp)
	m.mu.Unlock()
	switch turn {
	case member.Superseded:
		m.Fail(ErrSuperseded)
		return false, ErrSuperseded
	case member.Later:
		return false, resp.Code
	case member.AtNews:
		pause := time.NewTimer(member.Pause)
		defer pause.Stop()
		select {
		case <-changed:
		case <-pause.C:
		case <-ctx.Done():
		}
	case member.AtOnce:
		if resp.Code == partition.UnknownBroker {
			m.epoch.Store(0)
		}
	}
	return true, resp.Code.Err()
}

// hurryUp has the next heartbeat sent at once, for there is news that it tells. The
// lock is held.
func (m *membership) hurryUp() {
	if m.hurry != nil {
		m.hurried = true
		m.hurry()
	}
}

func (m *membership) wasHurried() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hurried && m.ctx.Err() == nil
}

// renew extends the lease by what was sent to the controller at that time, and has been
// answered.
func (m *membership) renew(sent time.Time) {
	until := sent.Add(m.cfg.SessionTimeout)
	m.lease.Store(&until)
}

// InTouch reports whether the controller has heard of this broker within a session. This broker
// counts from the sending of a heartbeat, and the controller from its receipt. So a broker that
// is cut off knows that its partitions may be led elsewhere before another broker takes its
// place. Appends need no such lease, because a leader commits nothing without its ISR. Answers
// from memory need it. InTouch is false while the disk does not answer, because this broker may
// then not learn what others have agreed on.
func (m *membership) InTouch() bool {
	until := m.lease.Load()
	return until != nil && lasts(time.Now(), *until) && !m.stalled.isOn()
}

// lasts reports whether a lease still lasts by both clocks. The monotonic clock may stand still
// while a machine sleeps, and the wall clock may be set back.
func lasts(now, until time.Time) bool {
	return now.Before(until) && now.Round(0).Before(until.Round(0)) // Round(0) drops the monotonic reading
}

// HandOver has other brokers lead in this broker's place. It returns when the controller has
// fenced this broker. Then this broker leads nothing any more, and all running brokers know it.
// The lead of the quorum goes first, so that another controller lets this broker go.
//
// HandOver also returns nil if no broker can take over: every other broker is fenced, or the
// quorum has had no leader for two call timeouts. So the last broker of a cluster does not wait
// in vain.
func (m *membership) HandOver(ctx context.Context) error {
	m.quorum.StepAside(ctx)
	if m.Epoch() == 0 || m.holds(member.Alone) {
		return nil
	}
	m.tell(func() bool { m.life.Stop(); return true })
	var abandoned <-chan time.Time // nil while the quorum has a leader
	for {
		_, changed := m.Changed()
		status, moved := m.quorum.Watch()
		if m.holds(member.MayGo) {
			return nil
		}
		if status.Leader != partition.NoBroker {
			abandoned = nil
		} else if abandoned == nil {
			abandoned = time.After(2 * m.cfg.CallTimeout)
		}
		select {
		case <-changed:
		case <-moved:
		case <-abandoned:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-m.ctx.Done():
			return context.Cause(m.ctx)
		}
	}
}

// holds answers a question about this broker in the newest metadata.
func (m *membership) holds(question func(t *partition.Table, self partition.BrokerID) bool) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return question(m.table, m.self)
}
