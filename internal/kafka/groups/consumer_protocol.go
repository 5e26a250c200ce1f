package kafka

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In Kafka's new group protocol (KIP-848), a member says in heartbeats what it holds, and gets what it may
// hold. That is Samsa's protocol too, so the listener only passes on what both sides say.

const (
	modernSession  = 30 * time.Second       // with a silent client
	modernInterval = time.Second            // between two heartbeats
	modernHurry    = 200 * time.Millisecond // while others wait for this member
)

// A modern is what a client of the new protocol has said, and has been told.
type modern struct {
	names    []string
	pattern  *regexp.Regexp // nil: none
	told     []partition.ID
	has      []partition.ID // what the client has reported, and what it has been told since
	answered bool
	moved    bool // the client comes from another listener, and has not heard from this one what it may hold
}

// refusals has the text for a client that goes on as a member, and must not.
var refusals = map[int16]string{
	fencedInstance: "a later client has the instance id", fencedMember: "the member is not known; join again",
	coordinatorMissing: "the coordinator does not answer yet, or the listener closes",
}

// groupHeartbeat answers a client of the new protocol.
func (c *conn) groupHeartbeat(ctx context.Context, r *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	a := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	fail := func(code int16, text string) kmsg.Response {
		a.ErrorCode, a.ErrorMessage = refuse(code, text)
		return a
	}
	switch {
	case len(r.Group) == 0 || len(r.Group) > group.MaxName:
		return fail(invalidGroupID, "the group has no name, or one that is too long")
	case !c.allowed(samsa.OpJoin, "", r.Group):
		return fail(groupDenied, "")
	case r.MemberEpoch >= 0 && c.l.stewardOf(r.Group) != nil:
		return fail(groupNotFound, "the clients of this group assign partitions by themselves, in the classic protocol")
	case r.MemberEpoch == 0 && r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return fail(invalidRequest, "a member that joins must name its topics")
	case tooLong(r.MemberID, textOf(r.InstanceID)) || tooLong(r.SubscribedTopicNames...):
		return fail(invalidRequest, fmt.Sprintf("the member id, the instance id or a topic name has more than %d bytes", group.MaxName))
	case r.ServerAssignor != nil && len(*r.ServerAssignor) > group.MaxName:
		return fail(unsupportedAssignor, "the name of the assignor is too long")
	}
	if r.MemberID == "" {
		r.MemberID = c.l.newID()
	}
	var pattern *regexp.Regexp
	if r.SubscribedTopicRegex != nil && *r.SubscribedTopicRegex != "" {
		var err error
		if pattern, err = regexp.Compile(patternBegin + *r.SubscribedTopicRegex + patternEnd); err != nil {
			return fail(invalidPattern, err.Error())
		}
	}
	m := c.l.member(r.MemberID, r.Group)
	switch {
	case r.MemberEpoch < 0:
		switch {
		case m == nil:
			c.l.bury(ctx, r.Group, r.MemberID, group.MemberEpoch(max(r.MemberEpoch, int32(group.LeaveForNow))))
		case r.MemberEpoch == int32(group.Leave):
			m.quit(farewell)
		default:
			m.pause(farewell)
		}
		a.MemberID, a.MemberEpoch = &r.MemberID, r.MemberEpoch
		return a
	case r.MemberEpoch == 0:
		if m != nil && !m.fresh() { // the client has lost its partitions
			m.quit(farewell)
			m = nil
		}
		if m == nil {
			c.l.bury(ctx, r.Group, r.MemberID, group.Leave)
			w := c.wishes(r, c.l.matching(r.SubscribedTopicNames, pattern))
			if code := c.l.displace(ctx, w, true); code != 0 {
				return fail(code, fmt.Sprintf("another member has the instance id %q", w.instance))
			}
			var code int16
			if m, code = c.l.newMember(r.MemberID, w); code != 0 {
				return fail(code, "the listener closes")
			}
		}
		if code := m.awaitJoined(ctx); code != 0 {
			m.quit(0)
			if code == unsupportedVersion && r.ServerAssignor != nil {
				return fail(unsupportedAssignor, fmt.Sprintf("the cluster has no assignor %q; use uniform or range", *r.ServerAssignor))
			}
			return fail(code, "the coordinator has not let the member join")
		}
		m.awaitFirst(ctx)
	default:
		var code int16
		if m == nil {
			m, code = c.adopt(ctx, r)
		}
		if code == 0 {
			code = m.awaitJoined(ctx)
		}
		if code != 0 {
			return fail(code, refusals[code])
		}
	}
	c.l.subscribe(m, r, pattern)
	return c.l.inform(m, r, a)
}

// matching returns names and those of the topics that match a pattern, if there is one.
func (l *Listener) matching(names []string, pattern *regexp.Regexp) []string {
	all := append([]string{}, names...)
	if pattern == nil {
		return all
	}
	for _, t := range l.router.View.Topics() {
		if name := t.Config.Name; name != control.OffsetsTopic && pattern.MatchString(name) && !slices.Contains(names, name) {
			all = append(all, name)
		}
	}
	if text := pattern.String(); len(text) <= longestKept {
		all = append(all, text)
	}
	return all
}

// subscribe notes what the member wants to read. There may be new topics since its last heartbeat.
func (l *Listener) subscribe(m *member, r *kmsg.ConsumerGroupHeartbeatRequest, pattern *regexp.Regexp) {
	m.mu.Lock()
	if r.SubscribedTopicNames != nil {
		m.modern.names = r.SubscribedTopicNames
	}
	if r.SubscribedTopicRegex != nil {
		m.modern.pattern = pattern
	}
	names := m.modern.names
	pattern = m.modern.pattern
	m.mu.Unlock()
	m.subscribe(l.matching(names, pattern))
}

func (c *conn) wishes(r *kmsg.ConsumerGroupHeartbeatRequest, topics []string) wish {
	w := wish{group: r.Group, client: c.client, host: c.peer.Remote, topics: topics, session: modernSession}
	w.rebalance = time.Duration(max(r.RebalanceTimeoutMillis, 1000)) * time.Millisecond
	if r.InstanceID != nil {
		w.instance = *r.InstanceID
	}
	if r.RackID != nil {
		w.rack = *r.RackID
	}
	if r.ServerAssignor != nil {
		w.assignor = *r.ServerAssignor
	}
	return w
}

// fresh reports whether the client may not have heard yet that it has joined.
func (m *member) fresh() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.modern.answered
}

// inform notes what a member says, and tells it what has changed.
func (l *Listener) inform(m *member, r *kmsg.ConsumerGroupHeartbeatRequest, a *kmsg.ConsumerGroupHeartbeatResponse) kmsg.Response {
	m.mu.Lock()
	if r.Topics != nil {
		m.modern.has = nil
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				m.modern.has = append(m.modern.has, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
			}
		}
	}
	owned := m.modern.has
	m.mu.Unlock()
	m.has(owned) // also without a report: a client reports nothing of a partition that it has never been told of
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lost {
		a.ErrorCode, a.ErrorMessage = refuse(fencedMember, "the member has lost its partitions; join again")
		return a
	}
	a.MemberID, a.MemberEpoch = &m.id, int32(m.session.Epoch())
	a.HeartbeatIntervalMillis = int32(min(modernInterval, m.patience/3) / time.Millisecond)
	if len(m.revoking) > 0 {
		a.HeartbeatIntervalMillis = int32(modernHurry / time.Millisecond)
	}
	changed := len(m.held) != len(m.modern.told) || len(minus(m.held, m.modern.told)) > 0
	if changed || r.Topics != nil && r.SubscribedTopicNames != nil || !m.modern.answered || m.modern.moved { // a client says all after an error
		a.Assignment = new(kmsg.ConsumerGroupHeartbeatResponseAssignment)
		for _, t := range l.named(m.held) {
			x := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
			x.TopicID, x.Partitions = t.id, t.partitions
			a.Assignment.Topics = append(a.Assignment.Topics, x)
		}
	}
	m.modern.told, m.modern.answered, m.modern.moved = slices.Clone(m.held), true, false
	m.modern.has = slices.Concat(m.modern.has, minus(m.held, m.modern.has))
	return a
}
