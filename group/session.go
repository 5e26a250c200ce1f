package group

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

// A SessionConfig describes a member and its subscription.
type SessionConfig struct {
	Group  string
	Member string // member ID; random, and never reused by another session
	Topics []string

	// Session is the session timeout: the coordinator fences a member that sends no heartbeat for
	// this long.
	//
	// Zero means the coordinator's default.
	Session time.Duration

	// Rebalance is the rebalance timeout: the time that a revocation may take.
	//
	// Zero means the coordinator's default. With [ResumeSession], -1 ms keeps the current value.
	Rebalance time.Duration

	Assignor string // empty means the coordinator's default
	Instance string // static instance ID, if any
	Rack     string
	Client   string
	Home     Home       // broker process in which the member's client is embedded
	Seen     log.Offset // latest metadata offset that the client knows

	// Retention is how long the group's commits are kept after it becomes empty.
	//
	// Zero keeps them as long as their topics exist.
	Retention time.Duration
}

const (
	minRetryBackoff = 20 * time.Millisecond // doubles with each consecutive failure
	maxRetryBackoff = time.Second
	defaultInterval = 3 * time.Second // a Session uses this until the coordinator sends its interval
	defaultSession  = 30 * time.Second
)

// A Session is the member's side of the group protocol. It decides which heartbeats to send and
// when, and tracks which partitions the member holds and until when. Like a [Coordinator], it is a
// state machine without I/O, and is not safe for concurrent use.
//
// A member may deliver records from its partitions only while its lease is valid. The lease starts
// when the member sent the latest request that succeeded. The coordinator's timeout starts when
// that request arrived, so the coordinator cannot reassign a partition before the lease expires,
// however long messages are delayed.
type Session struct {
	cfg SessionConfig

	epoch    MemberEpoch // Join while not a member
	version  Version     // version of the latest applied assignment
	assigned []partition.ID
	owned    []partition.ID // partitions being delivered; a subset of assigned
	revoking []partition.ID // partitions no longer delivered, but not yet released

	leaseEnd       time.Time // delivery must stop at this time
	revokeDeadline time.Time // all partitions are lost at this time; zero if no revocation is pending

	pace     pace.Pace // adapts the timeout for responses that wait for the coordinator's disk
	sequence int64     // sequence number of the latest request
	sentAt   time.Time // when the latest request was sent
	inFlight bool      // the latest request has no response yet
	sendAt   time.Time // when the next request is due, unless one is in flight
	failures int       // consecutive failed requests

	topicsChanged bool // the coordinator has not confirmed the new subscription yet

	interval       time.Duration // as reported by the coordinator, like sessionTimeout
	sessionTimeout time.Duration

	quitAt time.Time // when the member began to leave, or zero
	ended  bool
}

// NewSession returns the session of a member that has not joined yet. The first Tick sends the join
// request.
func NewSession(c SessionConfig) *Session {
	c.Topics = slices.Clone(c.Topics)
	return &Session{cfg: c, interval: defaultInterval, pace: pace.New(pace.OneBatch, defaultInterval)}
}

// ResumeSession returns a session for an existing member whose heartbeats another process has sent
// so far. The argument m is the coordinator's description of the member. The new session's sequence
// numbers start above those of the other process, so the coordinator ignores that process from then
// on. They start at the current time, so that a third process can take over in the same way.
//
// The member loses its partitions unless the coordinator confirms it within the session timeout.
func ResumeSession(now time.Time, c SessionConfig, m MemberInfo) *Session {
	s := NewSession(c)
	s.epoch, s.sequence = m.Epoch, now.UnixMilli()
	s.owned = union(sorted(m.Assigned), sorted(m.Revoking))
	s.assigned = s.owned
	s.leaseEnd = now.Add(cmp.Or(c.Session, defaultSession))
	return s
}

// Epoch returns the epoch for this member's commits. It is Join while the session is not a group
// member.
func (s *Session) Epoch() MemberEpoch { return s.epoch }

// Lease returns when the lease expires. No record may be delivered from then on unless the lease is
// extended.
func (s *Session) Lease() time.Time { return s.leaseEnd }

// Holds reports whether a record of the partition may be delivered at now. Call it for every
// delivery, because the process may have been suspended since the last Tick.
func (s *Session) Holds(now time.Time, id partition.ID) bool {
	return s.leaseValid(now) && contains(s.owned, id)
}

// Held returns the partitions that the member holds, including those that it is revoking.
func (s *Session) Held() []partition.ID { return union(s.owned, s.revoking) }

// Step processes one input and returns the resulting actions.
func (s *Session) Step(now time.Time, in SessionInput) SessionOutput {
	var out SessionOutput
	if s.ended {
		return out
	}
	if s.epoch > Join && !s.leaseValid(now) {
		s.loseAll(now, &out)
	}
	urgent := false // send a heartbeat immediately
	switch in := in.(type) {
	case Tick:
	case Answered:
		if in.Sequence == s.sequence && s.inFlight {
			s.handleResponse(now, in.Response, &out)
		}
	case Unanswered:
		if in.Sequence == s.sequence && s.inFlight {
			s.scheduleRetry(now)
		}
	case Revoked:
		urgent = s.handleRevoked(in.Partitions, &out)
	case Subscribe:
		s.cfg.Topics, s.topicsChanged = in.Topics, true
		urgent = s.quitAt.IsZero()
	case Quit:
		urgent = s.handleQuit(now)
	default:
		panic(fmt.Sprintf("group: session input of unknown type %T", in))
	}
	s.maybeSend(now, urgent, &out)
	out.Wake = s.nextWake()
	return out
}

// leaseValid reports whether the member is in the group and has missed neither its lease nor its
// revocation deadline.
func (s *Session) leaseValid(now time.Time) bool {
	return !s.ended && s.epoch > Join && beforeOnBothClocks(now, s.leaseEnd) && (s.revokeDeadline.IsZero() || beforeOnBothClocks(now, s.revokeDeadline))
}

// loseAll reports all held partitions as lost and schedules a rejoin.
func (s *Session) loseAll(now time.Time, out *SessionOutput) {
	out.Lost = s.Held()
	s.epoch, s.version = Join, 0
	s.assigned, s.owned, s.revoking = nil, nil, nil
	s.revokeDeadline = time.Time{}
	s.inFlight, s.sendAt = false, now
}

func (s *Session) handleResponse(now time.Time, r HeartbeatResponse, out *SessionOutput) {
	switch r.Code {
	case partition.OK:
		s.handleSuccess(now, r, out)
	case partition.UnknownMember, partition.FencedMember:
		if s.endIfLeaving(out) {
			return
		}
		s.loseAll(now, out)
	case partition.Malformed, partition.Unsupported, partition.Denied, partition.InvalidTopic, partition.FencedInstance:
		if s.endIfLeaving(out) {
			return
		}
		if r.Code == partition.Unsupported && s.cfg.Instance != "" {
			s.cfg.Instance = "" // the coordinator runs an earlier release without static membership
			s.scheduleRetry(now)
			return
		}
		s.loseAll(now, out)
		out.Fatal, s.ended = r.Code, true
	default:
		s.scheduleRetry(now)
	}
}

// endIfLeaving ends the session if the member was leaving anyway, and reports whether it did.
func (s *Session) endIfLeaving(out *SessionOutput) bool {
	if s.quitAt.IsZero() {
		return false
	}
	out.Left, s.ended = true, true
	return true
}

func (s *Session) handleSuccess(now time.Time, r HeartbeatResponse, out *SessionOutput) {
	if s.endIfLeaving(out) {
		return
	}
	s.interval = time.Duration(r.IntervalMs) * time.Millisecond
	s.sessionTimeout = time.Duration(r.SessionMs) * time.Millisecond
	lease := s.sentAt.Add(s.sessionTimeout)
	if !beforeOnBothClocks(now, lease) || s.epoch == Join && r.Assignment == nil {
		s.scheduleRetry(now) // the lease would already have expired, or a join got no assignment
		return
	}
	s.leaseEnd, s.inFlight, s.failures, s.topicsChanged = lease, false, 0, false
	switch newAssignment := r.Assignment != nil && r.Assignment.Version != s.version; {
	case r.RebalanceMs <= 0:
		s.revokeDeadline = time.Time{}
	case newAssignment || s.revokeDeadline.IsZero():
		// The coordinator's deadline counts from its response, so this one expires first.
		s.revokeDeadline = s.sentAt.Add(time.Duration(r.RebalanceMs) * time.Millisecond)
	}
	if r.Assignment == nil {
		// Wait before the next request, so that early empty responses cannot cause a busy loop.
		s.sendAt = s.sentAt.Add(s.interval / 2)
		return
	}
	s.pace.Arrived(pace.OneBatch, now.Sub(s.sentAt))
	s.epoch, s.sendAt = r.Epoch, now
	s.applyAssignment(*r.Assignment, out)
}

// applyAssignment starts revoking the partitions that a new assignment removes, and takes ownership
// of those that it adds.
func (s *Session) applyAssignment(a Assignment, out *SessionOutput) {
	if a.Version == s.version {
		return
	}
	s.version, s.assigned = a.Version, sorted(a.Partitions)
	out.Revoke = minus(s.owned, s.assigned)
	s.owned = intersect(s.owned, s.assigned)
	s.revoking = union(s.revoking, out.Revoke)
	// A partition that is reassigned while it is being revoked is taken only once the revocation is
	// complete.
	out.Assigned = minus(minus(s.assigned, s.owned), s.revoking)
	s.owned = union(s.owned, out.Assigned)
}

// handleRevoked records that partitions have been released, and reports whether that completed the
// last pending revocation.
func (s *Session) handleRevoked(ids []partition.ID, out *SessionOutput) bool {
	done := intersect(sorted(ids), s.revoking)
	if len(done) == 0 {
		return false // the partitions were lost in the meantime
	}
	s.revoking = minus(s.revoking, done)
	out.Assigned = intersect(done, s.assigned)
	s.owned = union(s.owned, out.Assigned)
	// The revocation deadline stays in force until the coordinator acknowledges the report.
	return len(s.revoking) == 0
}

// handleQuit starts leaving the group, and reports whether the coordinator must be notified.
func (s *Session) handleQuit(now time.Time) bool {
	if !s.quitAt.IsZero() {
		return false
	}
	s.assigned, s.owned, s.revoking = nil, nil, nil
	s.revokeDeadline = time.Time{}
	s.quitAt = now
	return true
}

// scheduleRetry schedules the next request with exponential backoff.
func (s *Session) scheduleRetry(now time.Time) {
	s.inFlight = false
	s.sendAt = now.Add(min(maxRetryBackoff, minRetryBackoff<<min(s.failures, 10)))
	s.failures++
}

// maybeSend sends a heartbeat if one is due or urgent is set. A request that has timed out is
// abandoned, because its response may have been lost.
func (s *Session) maybeSend(now time.Time, urgent bool, out *SessionOutput) {
	if s.ended {
		return
	}
	if !s.quitAt.IsZero() && (s.sequence == 0 || s.sessionTimeout > 0 && now.Sub(s.quitAt) >= s.sessionTimeout) {
		out.Left, s.ended = true, true // the member never joined, or its session has timed out
		return
	}
	due := s.sendAt
	if s.inFlight {
		due = s.sentAt.Add(s.requestTimeout())
	}
	if !urgent && now.Before(due) {
		return
	}
	if s.inFlight && !urgent {
		s.failures++
		s.pace.TimedOut()
		out.Late = s.requestTimeout()
	}
	s.sequence++
	s.sentAt, s.inFlight = now, true
	out.Send = s.buildRequest()
}

// requestTimeout returns how long the member waits for a response. It grows with each timeout,
// because a response with a new assignment waits for the coordinator's disk to sync. It is limited
// by the session timeout, because a later response cannot extend the lease, and one heartbeat per
// session timeout must get through.
func (s *Session) requestTimeout() time.Duration {
	session := cmp.Or(s.sessionTimeout, s.cfg.Session, defaultSession)
	if s.epoch == Join { // the response to a join is never delayed
		return min(s.pace.Limit(), session)
	}
	slack := max(s.interval/2, 10*time.Millisecond)
	if s.pace.Slow() {
		slack = max(slack, min(s.pace.Limit(), session/2))
	}
	return s.interval + slack
}

// buildRequest builds the next heartbeat. It includes the subscription and settings when the member
// joins, and whenever the coordinator may have missed them.
func (s *Session) buildRequest() *HeartbeatRequest {
	r := &HeartbeatRequest{
		Group: s.cfg.Group, Member: s.cfg.Member, Sequence: s.sequence,
		Epoch: s.epoch, Version: s.version, SessionMs: -1, RebalanceMs: -1,
	}
	if !s.quitAt.IsZero() {
		if r.Epoch = Leave; s.cfg.Instance != "" {
			r.Epoch = LeaveForNow
		}
		return r
	}
	r.Owned = s.Held()
	if r.Owned == nil {
		r.Owned = []partition.ID{}
	}
	if s.epoch == Join || s.failures > 0 || s.topicsChanged {
		r.Topics = append([]string{}, s.cfg.Topics...)
		r.SessionMs = int32(s.cfg.Session.Milliseconds())
		r.RebalanceMs = int32(s.cfg.Rebalance.Milliseconds())
		r.Rack, r.Client = s.cfg.Rack, s.cfg.Client
		r.Home, r.Seen, r.RetentionMs = s.cfg.Home, s.cfg.Seen, s.cfg.Retention.Milliseconds()
	}
	if s.epoch == Join {
		r.Instance, r.Assignor = s.cfg.Instance, s.cfg.Assignor
	}
	return r
}

func (s *Session) nextWake() time.Time {
	if s.ended {
		return time.Time{}
	}
	at := s.sendAt
	if s.inFlight {
		at = s.sentAt.Add(s.requestTimeout())
	}
	if s.epoch > Join {
		at = earlier(at, s.leaseEnd)
		at = earlier(at, s.revokeDeadline)
	}
	if !s.quitAt.IsZero() && s.sessionTimeout > 0 {
		at = earlier(at, s.quitAt.Add(s.sessionTimeout))
	}
	return at
}

// earlier returns the earlier of two deadlines, where zero means no deadline.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// A SessionInput is an event for a [Session]. It is one of Tick, Answered, Unanswered, Revoked,
// Subscribe and Quit.
type SessionInput interface{ sessionInput() }

type (
	// Tick makes a Session or a Coordinator check its deadlines. Only the coordinator uses Heard:
	// it has been given every heartbeat that arrived before that time. Later ones may be queued
	// behind a slow disk, which must not make their members time out. A zero Heard means now.
	Tick struct{ Heard time.Time }

	// Answered carries the response to the request with the given Sequence.
	Answered struct {
		Sequence int64
		Response HeartbeatResponse
	}

	// Unanswered reports that the request with the given Sequence failed. The coordinator may or
	// may not have received it.
	Unanswered struct{ Sequence int64 }

	// Revoked reports that a revocation requested by a SessionOutput is complete: no record of the
	// partitions is being processed, and the processed ones have been committed.
	Revoked struct{ Partitions []partition.ID }

	// Subscribe replaces the member's subscription.
	Subscribe struct{ Topics []string }

	// Quit reports that the member has released all its partitions and wants to leave the group.
	Quit struct{}
)

func (Tick) sessionInput()       {}
func (Answered) sessionInput()   {}
func (Unanswered) sessionInput() {}
func (Revoked) sessionInput()    {}
func (Subscribe) sessionInput()  {}
func (Quit) sessionInput()       {}

// A SessionOutput lists the actions that the caller of [Session.Step] must perform, in field order.
// The zero SessionOutput requires no action.
type SessionOutput struct {
	// Lost lists partitions that may already belong to other members. Stop delivering them
	// immediately, and commit nothing for them. A loss always covers all held partitions, including
	// those being revoked.
	Lost []partition.ID

	// Revoke lists partitions to release. Stop delivering them, finish and commit the delivered
	// records, and then report Revoked. If that takes longer than the rebalance timeout, the member
	// loses all its partitions.
	Revoke []partition.ID

	// Assigned lists newly assigned partitions. The group's commits for them are the final commits
	// of their previous owners.
	Assigned []partition.ID

	// Send is a request for the coordinator. There is no need to wait for an earlier request that
	// is still in flight, because its response will be ignored.
	Send *HeartbeatRequest

	// Late is nonzero if the previous request timed out. It is the timeout of the next request.
	Late time.Duration

	// Left means that the member has left the group and the session has ended.
	Left bool

	// Fatal is an error code that retrying cannot fix. If it is set, the session has ended.
	Fatal partition.Code

	// Wake is the latest time for the next Tick, or zero if none is needed.
	Wake time.Time
}

// beforeOnBothClocks reports whether now is before end on both the monotonic clock and the wall
// clock. Leases need both: the monotonic clock may stop while the machine is suspended, and the
// wall clock may be set back.
func beforeOnBothClocks(now, end time.Time) bool {
	return now.Before(end) && now.Round(0).Before(end.Round(0)) // Round(0) drops the monotonic reading
}
