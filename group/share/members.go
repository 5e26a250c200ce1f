package share

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A Member is the stored state of a group's member. Each member is assigned all partitions of its topics, so no
// record waits for a slow or dead member, and nothing is rebalanced.
type Member struct {
	Epoch              int32 // the group's epoch at the member's latest change
	Client, Host, Rack string
	Topics             []string // sorted
	Assignment         []Topic  // those of Topics that exist
}

// AssignorName stands in the place of the assignor in the description of a share group.
const AssignorName = "share group"

// A Topic stands for all of its partitions.
type Topic struct {
	ID         partition.UUID
	Partitions int32
}

type member struct {
	Member
	deadline time.Time
}

// weight includes the lists of partitions in the group's description.
func (m *Member) weight() int64 {
	const entryBytes = 48
	bytes := len(m.Client) + len(m.Host) + len(m.Rack)
	for _, name := range m.Topics {
		bytes += entryBytes + len(name)
	}
	for _, t := range m.Assignment {
		bytes += entryBytes * int(t.Partitions)
	}
	return 1 + limits.Members.Weight(bytes)
}

func (m *Member) isAssigned(id partition.ID) bool {
	return slices.ContainsFunc(m.Assignment, func(t Topic) bool { return t.ID == id.Topic })
}

// HasMembers reports whether the group has members. g may be nil.
func (g *Group) HasMembers() bool { return g != nil && len(g.members) > 0 }

// Members yields the members in the order of their IDs.
func (g *Group) Members() iter.Seq2[string, Member] {
	return func(yield func(string, Member) bool) {
		for _, id := range slices.Sorted(maps.Keys(g.members)) {
			if !yield(id, g.members[id].Member) {
				return
			}
		}
	}
}

// LoadMember applies a stored member, or removes it if m is nil.
func (g *Group) LoadMember(id string, m *Member) {
	if old := g.members[id]; old != nil {
		g.memberWeight -= old.weight()
		delete(g.members, id)
	}
	if m != nil {
		g.members[id] = &member{Member: *m}
		g.memberWeight += m.weight()
	}
}

// Start gives the loaded members a full session timeout.
func (g *Group) Start(now time.Time) {
	for _, m := range g.members {
		g.extendSession(now, m)
	}
}

func (g *Group) extendSession(now time.Time, m *member) {
	m.deadline = now.Add(g.config.SessionTimeout)
	g.wake = times.Earlier(g.wake, m.deadline)
}

// Heartbeat lets a member join, stay or leave. lookup returns a topic that can be read.
func (g *Group) Heartbeat(now time.Time, r *Request, lookup func(name string) (Topic, bool)) Response {
	old, epoch := g.members[r.MemberID], r.Member.Epoch
	switch {
	case r.MemberID == "" || epoch < Leave || epoch == Join && len(r.Member.Topics) == 0:
		return Response{Code: partition.Malformed, Reason: "a heartbeat needs a member ID, an epoch of at least -1, and topics in order to join"}
	case !g.Exists() && (epoch != Join || g.host.NameTaken()):
		return g.notFound()
	case old == nil && epoch != Join:
		return Response{Code: partition.UnknownMember}
	case epoch == Leave: // its last acknowledgements may still be in flight, so it keeps its leases
		g.removeMember(r.MemberID)
		return Response{Epoch: Leave}
	case old != nil && epoch > old.Epoch:
		return Response{Code: partition.FencedMember}
	}
	if code := g.updateMember(old, r, lookup); code != partition.OK {
		return Response{Code: code}
	}
	m := g.members[r.MemberID]
	g.extendSession(now, m)
	resp := Response{Epoch: m.Epoch, Settings: g.header.Settings}
	if epoch != m.Epoch || r.Member.Topics != nil {
		resp.Assignment = append([]Topic{}, m.Assignment...)
	}
	return resp
}

// updateMember stores a member that is new, or whose subscription or topics have changed.
func (g *Group) updateMember(old *member, r *Request, lookup func(string) (Topic, bool)) partition.Code {
	var previous Member
	var previousWeight int64
	if old != nil {
		previous, previousWeight = old.Member, old.weight()
	}
	m := Member{Client: r.Member.Client, Host: r.Member.Host, Rack: cmp.Or(r.Member.Rack, previous.Rack), Topics: previous.Topics}
	if r.Member.Topics != nil {
		m.Topics = slices.Compact(slices.Sorted(slices.Values(r.Member.Topics)))
	}
	for _, name := range m.Topics {
		if t, ok := lookup(name); ok {
			m.Assignment = append(m.Assignment, t)
		}
	}
	sameSubscription := slices.Equal(m.Topics, previous.Topics)
	if sameSubscription && m.Rack == previous.Rack && slices.Equal(m.Assignment, previous.Assignment) {
		return partition.OK
	}
	if code := g.host.Reserve(limits.Members, m.weight()-previousWeight); code != partition.OK {
		if sameSubscription {
			return partition.OK // the member keeps its partitions, and a later heartbeat tries again
		}
		return code
	}
	if old == nil {
		g.host.Begin(r.Seen)
	}
	g.advanceEpoch()
	m.Epoch = g.header.Epoch
	g.LoadMember(r.MemberID, &m)
	g.host.WriteMember(r.MemberID, &m)
	return partition.OK
}

func (g *Group) removeMember(id string) {
	g.LoadMember(id, nil)
	g.host.WriteMember(id, nil)
	g.advanceEpoch()
}

// Evict removes a member and releases its records. It reports whether there was such a member.
func (g *Group) Evict(id string) bool {
	if g.members[id] == nil {
		return false
	}
	g.removeMember(id)
	g.releaseIf(func(l *lease) bool { return l.Member == id })
	return true
}

// LeaseHolders returns the sorted IDs of the members that have a lease. They are at work, although the group commits
// nothing until a lease ends.
func (g *Group) LeaseHolders() []string {
	holders := make(map[string]bool)
	for _, p := range g.partitions {
		for _, r := range p.records {
			if r.lease != nil {
				holders[r.lease.Member] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(holders))
}

func (g *Group) isAssigned(id partition.ID) bool {
	for _, m := range g.members {
		if m.isAssigned(id) {
			return true
		}
	}
	return false
}
