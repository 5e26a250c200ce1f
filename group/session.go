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

// A SessionConfig describes a member and what it wants.
type SessionConfig struct {
	Group  string
	Member string // unique for ever: a new random one for each session
	Topics []string

	// Session is after how long a silence the coordinator takes the member for dead.
	//
	// Zero means the coordinator's default.
	Session time.Duration

	// Rebalance is how long a revocation may take.
	//
	// Zero means the coordinator's default. -1 ms means as before, for [ResumeSession].
	Rebalance time.Duration

	Assignor string // empty: the coordinator's default
	Instance string // static membership; empty: none
	Rack     string
	Client   string
	Home     Home       // where the member's client lives
	Seen     log.Offset // the newest metadata that the client has now

	// Retention is how long the group's commits are kept once it has no members.
	//
	// Zero means for as long as their topics exist.
	Retention time.Duration
}

const (
	firstRetry      = 20 * time.Millisecond // doubled at each failure in a row
	lastRetry       = time.Second
	defaultInterval = 3 * time.Second // until the coordinator says its own
	defaultSession  = 30 * time.Second
)

// A Session is the member's half of the group protocol: what to send to the
// coordinator and when, which partitions the member holds, and until when. It is a
// machine like the [Coordinator], and not safe for concurrent use.
//
// A member may deliver records of what it holds only while its lease lasts, which
// is counted from the sending of the newest request that was answered. The
// coordinator counts from its receipt, so it cannot give a partition away before
// the lease is over, however late anything arrives.
type Session struct {
	cfg SessionConfig

	epoch    MemberEpoch // Join: no member yet, or no more
	version  Version     // newest assignment taken
	assigned []partition.ID
	owned    []partition.ID // delivered; all of it is in assigned
	revoking []partition.ID // no more delivered, not yet given up

	lease    time.Time // no delivery from here on
	revokeBy time.Time // everything is lost from here on; zero: the coordinator waits for no revocation

	pace     pace.Pace // of answers that wait for the coordinator's disk
	sequence int64     // of the newest request
	sentAt   time.Time // when it was sent
	out      bool      // it has not been answered
	sendAt   time.Time // when the next one is due, unless out
	failures int       // in a row

	subscribed bool // to other topics, and the coordinator has not confirmed it

	interval time.Duration // as the coordinator has it, as is session
	session  time.Duration

	quitAt time.Time // zero: not leaving
	over   bool
}

// NewSession returns the session of a member that is yet to join: the first Tick
// makes it send.
func NewSession(c SessionConfig) *Session {
	c.Topics = slices.Clone(c.Topics)
	return &Session{cfg: c, interval: defaultInterval, pace: pace.New(pace.OneBatch, defaultInterval)}
}

// ResumeSession returns the session of a member that exists. Another process has spoken for the member until now, and m is
// what the coordinator says of it. The coordinator ignores requests of that process from now on, because sequences begin
// above its own. They begin with the time, so that a third process can go on too.
//
// If the coordinator does not confirm the member within the session, the member loses its partitions.
func ResumeSession(now time.Time, c SessionConfig, m MemberInfo) *Session {
	s := NewSession(c)
	s.epoch, s.sequence = m.Epoch, now.UnixMilli()
	s.owned = union(sorted(m.Assigned), sorted(m.Revoking))
	s.assigned = s.owned
	s.lease = now.Add(cmp.Or(c.Session, defaultSession))
	return s
}

// Epoch is the epoch that commits of this member carry. Join: it is no member now.
func (s *Session) Epoch() MemberEpoch { return s.epoch }

// Lease is the moment from which nothing may be delivered unless it moves on.
func (s *Session) Lease() time.Time { return s.lease }

// Holds reports whether a record of the partition may be delivered now. It is to be
// asked at each delivery: the process may have been suspended since the last Tick.
func (s *Session) Holds(now time.Time, id partition.ID) bool {
	return s.alive(now) && contains(s.owned, id)
}

// Held returns what the member holds: what it may deliver and what it is giving up.
func (s *Session) Held() []partition.ID { return union(s.owned, s.revoking) }

// Step takes one input and returns what must be done about it.
func (s *Session) Step(now time.Time, in SessionInput) SessionOutput {
	var out SessionOutput
	if s.over {
		return out
	}
	if s.epoch > Join && !s.alive(now) {
		s.lose(now, &out)
	}
	news := false // the coordinator should hear of it at once
	switch in := in.(type) {
	case Tick:
	case Answered:
		if in.Sequence == s.sequence && s.out {
			s.answered(now, in.Response, &out)
		}
	case Unanswered:
		if in.Sequence == s.sequence && s.out {
			s.retry(now)
		}
	case Revoked:
		news = s.revoked(in.Partitions, &out)
	case Subscribe:
		s.cfg.Topics, s.subscribed = in.Topics, true
		news = s.quitAt.IsZero()
	case Quit:
		news = s.quit(now)
	default:
		panic(fmt.Sprintf("group: session input of unknown type %T", in))
	}
	s.send(now, news, &out)
	out.Wake = s.wake()
	return out
}

// alive reports whether the member may hold anything.
func (s *Session) alive(now time.Time) bool {
	return !s.over && s.epoch > Join && before(now, s.lease) && (s.revokeBy.IsZero() || before(now, s.revokeBy))
}

// lose forgets all that is held, and joins again.
func (s *Session) lose(now time.Time, out *SessionOutput) {
	out.Lost = s.Held()
	s.epoch, s.version = Join, 0
	s.assigned, s.owned, s.revoking = nil, nil, nil
	s.revokeBy = time.Time{}
	s.out, s.sendAt = false, now
}

func (s *Session) answered(now time.Time, r HeartbeatResponse, out *SessionOutput) {
	switch r.Code {
	case partition.OK:
		s.accepted(now, r, out)
	case partition.UnknownMember, partition.FencedMember:
		if s.left(out) {
			return
		}
		s.lose(now, out)
	case partition.Malformed, partition.Unsupported, partition.Denied, partition.InvalidTopic, partition.FencedInstance:
		if s.left(out) {
			return
		}
		if r.Code == partition.Unsupported && s.cfg.Instance != "" {
			s.cfg.Instance = "" // an earlier release coordinates the group, and knows no static members
			s.retry(now)
			return
		}
		s.lose(now, out)
		out.Fatal, s.over = r.Code, true
	default:
		s.retry(now)
	}
}

// left ends the session if the member was about to leave anyway.
func (s *Session) left(out *SessionOutput) bool {
	if s.quitAt.IsZero() {
		return false
	}
	out.Left, s.over = true, true
	return true
}

func (s *Session) accepted(now time.Time, r HeartbeatResponse, out *SessionOutput) {
	if s.left(out) {
		return
	}
	s.interval = time.Duration(r.IntervalMs) * time.Millisecond
	s.session = time.Duration(r.SessionMs) * time.Millisecond
	lease := s.sentAt.Add(s.session)
	if !before(now, lease) || s.epoch == Join && r.Assignment == nil {
		s.retry(now) // so late that it proves nothing; or no answer to a join
		return
	}
	s.lease, s.out, s.failures, s.subscribed = lease, false, 0, false
	switch news := r.Assignment != nil && r.Assignment.Version != s.version; {
	case r.RebalanceMs <= 0:
		s.revokeBy = time.Time{}
	case news || s.revokeBy.IsZero():
		// The coordinator's own time runs from its answer, so this one is over first.
		s.revokeBy = s.sentAt.Add(time.Duration(r.RebalanceMs) * time.Millisecond)
	}
	if r.Assignment == nil {
		// An empty answer that comes early must not become a busy loop.
		s.sendAt = s.sentAt.Add(s.interval / 2)
		return
	}
	s.pace.Arrived(pace.OneBatch, now.Sub(s.sentAt))
	s.epoch, s.sendAt = r.Epoch, now
	s.take(*r.Assignment, out)
}

// take makes what is held agree with a new assignment, as far as it can at once.
func (s *Session) take(a Assignment, out *SessionOutput) {
	if a.Version == s.version {
		return
	}
	s.version, s.assigned = a.Version, sorted(a.Partitions)
	out.Revoke = minus(s.owned, s.assigned)
	s.owned = common(s.owned, s.assigned)
	s.revoking = union(s.revoking, out.Revoke)
	// What comes back while it is being given up is taken when that has been done.
	out.Assigned = minus(minus(s.assigned, s.owned), s.revoking)
	s.owned = union(s.owned, out.Assigned)
}

// revoked reports whether the last revocation has been done.
func (s *Session) revoked(ids []partition.ID, out *SessionOutput) bool {
	done := common(sorted(ids), s.revoking)
	if len(done) == 0 {
		return false // all of it has been lost meanwhile
	}
	s.revoking = minus(s.revoking, done)
	out.Assigned = common(done, s.assigned)
	s.owned = union(s.owned, out.Assigned)
	// The time for it runs on until the coordinator has heard of it.
	return len(s.revoking) == 0
}

// quit reports whether the coordinator must be told.
func (s *Session) quit(now time.Time) bool {
	if !s.quitAt.IsZero() {
		return false
	}
	s.assigned, s.owned, s.revoking = nil, nil, nil
	s.revokeBy = time.Time{}
	s.quitAt = now
	return true
}

// retry plans the next attempt.
func (s *Session) retry(now time.Time) {
	s.out = false
	s.sendAt = now.Add(min(lastRetry, firstRetry<<min(s.failures, 10)))
	s.failures++
}

// send sends what is due. A request that has not been answered for long is given
// up: its answer may have been lost.
func (s *Session) send(now time.Time, news bool, out *SessionOutput) {
	if s.over {
		return
	}
	if !s.quitAt.IsZero() && (s.sequence == 0 || s.session > 0 && now.Sub(s.quitAt) >= s.session) {
		out.Left, s.over = true, true // never known, or forgotten by now
		return
	}
	due := s.sendAt
	if s.out {
		due = s.sentAt.Add(s.patience())
	}
	if !news && now.Before(due) {
		return
	}
	if s.out && !news {
		s.failures++
		s.pace.TimedOut()
		out.Late = s.patience()
	}
	s.sequence++
	s.sentAt, s.out = now, true
	out.Send = s.request()
}

// patience is how long the member waits for an answer. It grows with each one that is late,
// because an answer with news waits until the coordinator's disk has synced. An answer that
// comes after the session proves nothing, and one heartbeat in each session must arrive.
func (s *Session) patience() time.Duration {
	session := cmp.Or(s.session, s.cfg.Session, defaultSession)
	if s.epoch == Join { // it is never parked
		return min(s.pace.Limit(), session)
	}
	slack := max(s.interval/2, 10*time.Millisecond)
	if s.pace.Slow() {
		slack = max(slack, min(s.pace.Limit(), session/2))
	}
	return s.interval + slack
}

// request builds the newest request: a full one when joining, and when the
// coordinator may have missed something.
func (s *Session) request() *HeartbeatRequest {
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
	if s.epoch == Join || s.failures > 0 || s.subscribed {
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

func (s *Session) wake() time.Time {
	if s.over {
		return time.Time{}
	}
	at := s.sendAt
	if s.out {
		at = s.sentAt.Add(s.patience())
	}
	if s.epoch > Join {
		at = earlier(at, s.lease)
		at = earlier(at, s.revokeBy)
	}
	if !s.quitAt.IsZero() && s.session > 0 {
		at = earlier(at, s.quitAt.Add(s.session))
	}
	return at
}

// earlier returns the first of two moments; zero is none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
