package group

import "time"

// A member in its coordinator's process needs no periodic heartbeats. Its last one is parked instead:
// it stays pending, and the member has no deadlines. When it is resumed, both sides continue as if it
// had been sent at that moment. See package idle.

type (
	// memberParked follows a Heartbeat for which mayPark is true.
	memberParked struct{ member *member }
	// memberResumed follows each memberParked, after the member's lease has begun to run out.
	memberResumed struct{ member *member }
)

func (memberParked) input()  {}
func (memberResumed) input() {}

// mayPark reports whether the member's delayed heartbeat has the given token, and the coordinator
// needs no further one.
func (c *Coordinator) mayPark(m *member, token uint64) bool {
	for _, missing := range m.instanceIDClaimants {
		if missing > 0 {
			return false
		}
	}
	h := m.delayedHeartbeat
	return h != nil && h.requestToken == token && h.assignmentAcknowledged && !h.wroteMemberRecord &&
		m.revokeDeadline.IsZero() && m.classic == nil && !c.inClassicMode()
}

// resumeMember restarts the deadlines of a parked member.
func (c *Coordinator) resumeMember(m *member) {
	m.parkedHeartbeats--
	m.sessionDeadline = c.now.Add(c.sessionTimeout(m))
	if !m.revokeDeadline.IsZero() {
		m.revokeDeadline = c.newRevokeDeadline(m)
	}
	if h := m.delayedHeartbeat; h != nil {
		h.deadline = c.now.Add(c.heartbeatInterval(m))
	}
}

// Renew reports that the coordinator has accepted the request with the given sequence number, and
// lets its timeouts run from no earlier than at. That extends the lease like a response. Call it before
// [Session.Step] and [Session.Holds] while the request is parked, and afterwards until it is answered.
func (s *Session) Renew(sequence int64, at time.Time) {
	if sequence == s.heartbeatSequence && s.heartbeatInFlight && s.epoch > Join && at.After(s.lastHeartbeatAt) {
		s.lastHeartbeatAt, s.leaseEnd = at, at.Add(s.sessionTimeout)
	}
}
