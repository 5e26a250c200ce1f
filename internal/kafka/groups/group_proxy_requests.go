package kafka

import (
	"context"
	"time"

	"github.com/samsalog/samsa/offsets"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ledBy reports whether a client wants one of the clients to assign. The coordinator cannot, if it understands neither what
// the members say nor any assignor in the client's list.
func ledBy(r *kmsg.JoinGroupRequest) bool {
	if r.ProtocolType != consumers {
		return true
	}
	for _, p := range r.Protocols {
		if known(p.Name) {
			return false
		}
	}
	return true
}

// joinLed makes a client a member of a led group. It waits until all members have joined.
func (c *conn) joinLed(ctx context.Context, r *kmsg.JoinGroupRequest, a *kmsg.JoinGroupResponse) kmsg.Response {
	s, code := c.l.steward(r.Group, r.ProtocolType)
	if code != 0 {
		a.ErrorCode = code
		return a
	}
	m := &ledMember{
		id: r.MemberID, client: c.client, host: c.peer.Remote, session: time.Duration(r.SessionTimeoutMillis) * time.Millisecond,
		rebalance: time.Duration(max(r.RebalanceTimeoutMillis, r.SessionTimeoutMillis)) * time.Millisecond, says: r.Protocols,
	}
	if r.InstanceID != nil {
		m.instance = *r.InstanceID
	}
	var answer <-chan ledAnswer
	a.ErrorCode = s.do(func(now time.Time, g *led) int16 {
		wait, known := gather, m.id == "" || g.member(m.id) != nil || s.pending[m.id]
		switch holder := g.holder(m.instance); {
		case m.id != "" && holder != nil && holder.id != m.id:
			return fencedInstance
		case !known && c.l.foreign(m.id): // the group has moved
			wait = gatherAgain
		case !known:
			return unknownMember
		case m.id == "":
			if m.id = c.l.newID(); r.Version >= 4 && m.instance == "" && len(s.pending) < maxPending { // otherwise a client that gives up leaves a member behind
				s.pending[m.id] = true
				return memberIDRequired
			}
		}
		delete(s.pending, m.id)
		answer = g.join(now, r.ProtocolType, m, wait)
		return 0
	})
	a.MemberID = m.id
	if a.ErrorCode != 0 {
		return a
	}
	got := c.awaitLed(ctx, answer)
	if a.ErrorCode = got.code; got.code == 0 {
		a.Generation, a.Protocol, a.ProtocolType, a.LeaderID, a.Members = got.generation, &got.protocol, &r.ProtocolType, got.leader, got.members
	}
	return a
}

// syncLed hands out what the leader has assigned.
func (c *conn) syncLed(ctx context.Context, s *steward, r *kmsg.SyncGroupRequest, a *kmsg.SyncGroupResponse) kmsg.Response {
	var answer <-chan ledAnswer
	a.ErrorCode = s.do(func(now time.Time, g *led) int16 {
		code := g.check(r.MemberID, textOf(r.InstanceID), r.Generation)
		if code == 0 {
			answer = g.sync(now, r.MemberID, r.GroupAssignment)
		}
		return code
	})
	if a.ErrorCode == 0 {
		got := c.awaitLed(ctx, answer)
		s.commits.Lock() // the member asks for offsets next: let commits of the last generation end
		a.ErrorCode, a.MemberAssignment = got.code, got.share
		s.commits.Unlock()
	}
	return a
}

// beatLed tells a member of a led group whether it should join again.
func (s *steward) beatLed(r *kmsg.HeartbeatRequest) int16 {
	return s.do(func(now time.Time, g *led) int16 {
		code := g.check(r.MemberID, textOf(r.InstanceID), r.Generation)
		if code == 0 {
			g.member(r.MemberID).heard = now
			if g.state == ledJoining {
				code = rebalanceInProgress
			}
		}
		return code
	})
}

// leaveLed takes a member out of a led group. With the last one, the steward leaves too.
func (s *steward) leaveLed(id string, instance *string) int16 {
	last := false
	code := s.do(func(now time.Time, g *led) int16 {
		if holder := g.holder(textOf(instance)); id == "" && holder != nil {
			id = holder.id
		}
		if g.member(id) == nil {
			return unknownMember
		}
		g.leave(now, id)
		last = len(g.members) == 0
		return 0
	})
	if last {
		s.end(notCoordinator)
		s.own.quit(farewell)
	}
	return code
}

// commitLed checks a commit of a member, and calls commit as the steward.
func (s *steward) commitLed(ctx context.Context, r *kmsg.OffsetCommitRequest, ps []offsets.PartitionCommit, commit func() int16) int16 {
	s.commits.RLock()
	defer s.commits.RUnlock()
	code := s.do(func(now time.Time, g *led) int16 {
		code := g.check(r.MemberID, textOf(r.InstanceID), r.Generation)
		if code == 0 {
			g.member(r.MemberID).heard = now
			if g.state == ledSyncing { // what the member had may be another's by now
				code = rebalanceInProgress
			}
		}
		return code
	})
	if code == 0 {
		code = s.cover(ctx, ps)
	}
	if code == 0 {
		code = commit()
	}
	return code
}

func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
