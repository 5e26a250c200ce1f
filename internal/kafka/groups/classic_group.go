package kafka

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// In most groups the coordinator assigns the partitions, see classic.go. In a led group one of the clients does, the leader:
// in Kafka Connect and Kafka Streams, and if a client has only an assignor of its own. The members join, the leader gets what
// all of them have said, and its answer says what each of them shall do. The listener understands none of that.
//
// A led decides, and [steward] carries it out.

// A ledState is how far a led group is.
type ledState int

const (
	ledEmpty   ledState = iota // it has no members
	ledJoining                 // each member has to join again
	ledSyncing                 // the leader assigns
	ledStable                  // each member has its assignment
)

// ledStates has Kafka's name for each state.
var ledStates = map[ledState]string{ledEmpty: "Empty", ledJoining: "PreparingRebalance", ledSyncing: "CompletingRebalance", ledStable: "Stable"}

const (
	// gather is how long a new group waits for more members, before a leader assigns for the first time.
	gather = 500 * time.Millisecond
	// gatherAgain is the same for a group whose members come from another listener. Each member notices that with its next heartbeat.
	gatherAgain = 3 * time.Second
	// maxSaid bounds what the members of a group have said, in bytes.
	maxSaid = 32 << 20
)

// A led is a group in which a client assigns. The zero value has no members.
type led struct {
	state      ledState
	kind       string // of protocol, such as "connect"
	generation int32
	protocol   string // what the members agree on
	leader     string
	members    []*ledMember // in the order in which they came
	from, by   time.Time    // while joining: a leader assigns not before from, and does not wait for members after by
}

// A ledMember is a client in a led group.
type ledMember struct {
	id, instance, client, host string
	session, rebalance         time.Duration
	says                       []kmsg.JoinGroupRequestProtocol // for each protocol that it knows
	heard                      time.Time
	share                      []byte         // its assignment
	joins                      chan ledAnswer // nil: the client waits for no answer to JoinGroup
	syncs                      chan ledAnswer // the same for SyncGroup
}

// A ledAnswer is an answer to JoinGroup or SyncGroup.
type ledAnswer struct {
	code       int16
	generation int32
	protocol   string
	leader     string
	members    []kmsg.JoinGroupResponseMember // only for the leader
	share      []byte
}

func answerTo(c *chan ledAnswer, a ledAnswer) {
	if *c != nil {
		*c <- a
		*c = nil
	}
}

func (g *led) member(id string) *ledMember {
	if i := slices.IndexFunc(g.members, func(m *ledMember) bool { return m.id == id }); i >= 0 {
		return g.members[i]
	}
	return nil
}

func (g *led) holder(instance string) *ledMember {
	i := slices.IndexFunc(g.members, func(m *ledMember) bool { return instance != "" && m.instance == instance })
	if i < 0 {
		return nil
	}
	return g.members[i]
}

// said returns how many bytes the members have said.
func said(members ...*ledMember) int {
	n := 0
	for _, m := range members {
		for _, p := range m.says {
			n += len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

// fits returns Kafka's number of the error if a client cannot be in the group, because it knows no protocol that all others
// know, or because there is too much to say.
func (g *led) fits(kind string, q *ledMember) int16 {
	others := slices.DeleteFunc(slices.Clone(g.members), func(m *ledMember) bool { return m.id == q.id })
	switch {
	case len(others) > 0 && (kind != g.kind || len(common(append(others, q))) == 0):
		return inconsistentProtocol
	case said(others...)+said(q) > maxSaid:
		return groupTooLarge
	}
	return 0
}

// common returns the protocols that all members know, in the order of the first member.
func common(members []*ledMember) []string {
	var names []string
	for _, p := range members[0].says {
		if !slices.ContainsFunc(members, func(m *ledMember) bool { return !m.knows(p.Name) }) {
			names = append(names, p.Name)
		}
	}
	return names
}

func (m *ledMember) knows(protocol string) bool {
	return slices.ContainsFunc(m.says, func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == protocol })
}

// metadata returns what a member says for a protocol that it knows.
func (m *ledMember) metadata(protocol string) []byte {
	return m.says[slices.IndexFunc(m.says, func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == protocol })].Metadata
}

// join notes that a client joins, or joins again. The answer comes when all members have joined.
func (g *led) join(now time.Time, kind string, q *ledMember, wait time.Duration) <-chan ledAnswer {
	answer := make(chan ledAnswer, 1)
	if code := g.fits(kind, q); code != 0 {
		answer <- ledAnswer{code: code}
		return answer
	}
	m, news := g.member(q.id), true
	if old := g.holder(q.instance); m == nil && old != nil { // the client has restarted, and keeps its place
		news = g.state != ledStable || !sameWords(old, q)
		answerTo(&old.joins, ledAnswer{code: fencedInstance})
		answerTo(&old.syncs, ledAnswer{code: fencedInstance})
		if !news {
			answer <- ledAnswer{generation: g.generation, protocol: g.protocol, leader: g.leader} // not to assign: it has its share
		}
		if g.leader == old.id {
			g.leader = q.id
		}
		m, old.id = old, q.id
	} else if m != nil {
		news = g.state == ledJoining || g.leader == m.id && g.state == ledStable || !sameWords(m, q)
		if !news { // it has not got the answer
			answer <- g.answer(m)
		}
	}
	if m == nil {
		m = &ledMember{id: q.id, instance: q.instance}
		g.members = append(g.members, m)
	}
	m.client, m.host, m.session, m.rebalance, m.says, m.heard = q.client, q.host, q.session, q.rebalance, q.says, now
	if news {
		g.kind = kind
		answerTo(&m.joins, ledAnswer{code: unknownMember})
		m.joins = answer
		g.again(now, wait)
	}
	return answer
}

func sameWords(a, b *ledMember) bool {
	return slices.EqualFunc(a.says, b.says, func(x, y kmsg.JoinGroupRequestProtocol) bool {
		return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
	})
}

// again asks all members to join again. A group without a generation waits a while for members.
func (g *led) again(now time.Time, wait time.Duration) {
	if g.state != ledJoining {
		for _, m := range g.members {
			answerTo(&m.syncs, ledAnswer{code: rebalanceInProgress})
		}
		if g.from = now; g.state == ledEmpty {
			g.from = now.Add(wait)
		}
		g.state, g.by = ledJoining, now
	}
	for _, m := range g.members {
		if by := g.from.Add(m.rebalance); by.After(g.by) {
			g.by = by
		}
	}
	g.look(now)
}

// look begins a generation if all members have joined, or have had time to. A static member may be away.
func (g *led) look(now time.Time) {
	away := func(m *ledMember) bool { return m.joins == nil }
	if g.state != ledJoining || now.Before(g.from) || slices.ContainsFunc(g.members, away) && now.Before(g.by) {
		return
	}
	g.members = slices.DeleteFunc(g.members, func(m *ledMember) bool { return away(m) && m.instance == "" })
	here := slices.DeleteFunc(slices.Clone(g.members), away)
	if len(here) == 0 {
		if g.by = now.Add(gatherAgain); len(g.members) == 0 {
			g.state = ledEmpty
		}
		return
	}
	if !slices.ContainsFunc(here, func(m *ledMember) bool { return m.id == g.leader }) {
		g.leader = here[0].id
	}
	g.generation++
	g.protocol, g.state = g.vote(), ledSyncing
	for _, m := range g.members {
		m.share = nil
	}
	for _, m := range here {
		m.heard = now
		answerTo(&m.joins, g.answer(m))
	}
}

// vote returns the protocol that most members prefer.
func (g *led) vote() string {
	names, votes := common(g.members), make(map[string]int)
	for _, m := range g.members {
		for _, p := range m.says {
			if slices.Contains(names, p.Name) {
				votes[p.Name]++
				break
			}
		}
	}
	return slices.MaxFunc(names, func(a, b string) int { return votes[a] - votes[b] })
}

// answer tells a member of its generation. The leader also gets what the others say.
func (g *led) answer(m *ledMember) ledAnswer {
	a := ledAnswer{generation: g.generation, protocol: g.protocol, leader: g.leader}
	if m.id != g.leader {
		return a
	}
	for _, other := range g.members {
		x := kmsg.NewJoinGroupResponseMember()
		x.MemberID, x.InstanceID, x.ProtocolMetadata = other.id, unlessEmpty(other.instance), other.metadata(g.protocol)
		a.members = append(a.members, x)
	}
	return a
}

// check returns Kafka's number of the error if a client does not know its place.
func (g *led) check(id, instance string, generation int32) int16 {
	m, holder := g.member(id), g.holder(instance)
	switch {
	case holder != nil && holder.id != id:
		return fencedInstance
	case m == nil:
		return unknownMember
	case generation != g.generation:
		return illegalGeneration
	}
	return 0
}

// sync hands out the leader's assignments, and answers with the member's own.
func (g *led) sync(now time.Time, id string, shares []kmsg.SyncGroupRequestGroupAssignment) <-chan ledAnswer {
	m, answer := g.member(id), make(chan ledAnswer, 1)
	m.heard = now
	switch g.state {
	case ledStable:
		answer <- ledAnswer{share: m.share}
	case ledSyncing:
		answerTo(&m.syncs, ledAnswer{code: unknownMember})
		if m.syncs = answer; id != g.leader {
			break
		}
		for _, s := range shares {
			if to := g.member(s.MemberID); to != nil {
				to.share = bytes.Clone(s.MemberAssignment)
			}
		}
		g.state = ledStable
		for _, m := range g.members {
			if m.syncs != nil {
				m.heard = now
			}
			answerTo(&m.syncs, ledAnswer{share: m.share})
		}
	default:
		answer <- ledAnswer{code: rebalanceInProgress}
	}
	return answer
}

// leave takes a member out.
func (g *led) leave(now time.Time, id string) {
	g.members = slices.DeleteFunc(g.members, func(m *ledMember) bool {
		if m.id == id {
			m.refuse(unknownMember)
		}
		return m.id == id
	})
	if g.again(now, 0); len(g.members) == 0 {
		g.state = ledEmpty
	}
}

// refuse answers a client that waits.
func (m *ledMember) refuse(code int16) {
	answerTo(&m.joins, ledAnswer{code: code})
	answerTo(&m.syncs, ledAnswer{code: code})
}

// tick takes out silent members. It returns when to look again.
func (g *led) tick(now time.Time) time.Time {
	for _, m := range slices.Clone(g.members) {
		if m.joins == nil && m.syncs == nil && !now.Before(m.heard.Add(m.session)) {
			g.leave(now, m.id)
		}
	}
	g.look(now)
	next := now.Add(watchSteward)
	earlier := func(t time.Time) {
		if t.After(now) && t.Before(next) {
			next = t
		}
	}
	if g.state == ledJoining {
		earlier(g.from)
		earlier(g.by)
	}
	for _, m := range g.members {
		earlier(m.heard.Add(m.session))
	}
	return next
}
