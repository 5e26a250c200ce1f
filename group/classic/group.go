package classic

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
)

// A Group is the state machine of one classic group. The zero Group is empty. It is not safe for
// concurrent use.
//
// Its durable state is Header and [Group.Members]. The caller must store both before it sends the
// replies of a call, so that [Restore] continues with everything that a client has been told.
type Group struct {
	Header // read-only, except that the caller may set the Generation of an empty group

	members    []*member            // in join order
	foundByID  map[string]*member   // caches the results of memberByID
	pendingIDs map[string]time.Time // the IDs sent with MemberIDRequired, and when they expire

	// phaseDeadline is when the group stops waiting for the members' Join requests or, in later
	// states, for their Sync requests. It is zero if the group is not waiting.
	phaseDeadline time.Time
	initial       initialDelay

	now     time.Time
	replies []Reply
}

// A member is a Member with its in-memory state.
type member struct {
	*Member
	sessionDeadline time.Time
	joinToken       uint64 // the waiting Join request, or 0
	syncToken       uint64 // the waiting Sync request, or 0
	isNew           bool   // the member has not been part of a generation yet
	mustSync        bool   // the member has not sent Sync in this generation
}

// A Reply carries the response to the request with the given token.
type Reply struct {
	Token    uint64
	Response Response
}

// Restore returns a group with the given durable state. All timeouts start anew.
func Restore(now time.Time, h Header, members []*Member) Group {
	g := Group{Header: h, now: now}
	for _, stored := range members {
		m := &member{Member: stored, mustSync: h.State == CompletingRebalance}
		g.members = append(g.members, m)
		g.extendSession(m)
	}
	if h.State == PreparingRebalance || h.State == CompletingRebalance {
		g.phaseDeadline = now.Add(g.rebalanceTimeout())
	}
	return g
}

// Handle processes a request, and returns the replies that are due. The reply to a Join or Sync may
// come from a later call. token must not be 0. For a Commit it only validates the sender.
func (g *Group) Handle(now time.Time, token uint64, r *Request) []Reply {
	g.now, g.replies = now, nil
	switch r.Op {
	case Join:
		g.handleJoin(token, r)
	case Sync:
		g.handleSync(token, r)
	case Heartbeat:
		g.reply(token, Response{Error: g.touch(r, PreparingRebalance)})
	case Commit:
		g.reply(token, Response{Error: g.touch(r, CompletingRebalance)}) // its partitions may have a new owner by now
	case Leave:
		g.reply(token, Response{Left: g.leave(r.Leaving)})
	default:
		g.reply(token, Response{Error: InvalidRequest})
	}
	return g.replies
}

// Tick processes the timeouts that have expired at due, and returns the resulting replies. The
// caller must have handled all requests that arrived before due.
func (g *Group) Tick(now, due time.Time) []Reply {
	g.now, g.replies = now, nil
	for id, deadline := range g.pendingIDs {
		if !due.Before(deadline) {
			delete(g.pendingIDs, id)
		}
	}
	if g.removeMembers(func(m *member) bool { return m.canExpire() && !due.Before(m.sessionDeadline) }) {
		g.rebalance()
	}
	g.completeJoinIfAllJoined()
	if !g.phaseDeadline.IsZero() && !due.Before(g.phaseDeadline) {
		g.endPhase()
	}
	return g.replies
}

// Wake returns the latest time for the next Tick, or zero if none is needed.
func (g *Group) Wake() time.Time {
	at := g.phaseDeadline
	for _, deadline := range g.pendingIDs {
		at = times.Earlier(at, deadline)
	}
	for _, m := range g.members {
		if m.canExpire() {
			at = times.Earlier(at, m.sessionDeadline)
		}
	}
	return at
}

// Members returns the members in join order.
func (g *Group) Members() []*Member {
	all := make([]*Member, len(g.members))
	for i, m := range g.members {
		all[i] = m.Member
	}
	return all
}

// Unused reports whether the group has no members, and expects none to join.
func (g *Group) Unused() bool { return len(g.members) == 0 && len(g.pendingIDs) == 0 }

// Release resets the group, because another protocol takes over its members. It keeps the pending
// IDs, and returns replies that make the waiting members rejoin. The reply to a Join names the
// member, so that the listener can repeat the request.
func (g *Group) Release() []Reply {
	g.replies = nil
	for _, m := range g.members {
		g.complete(m, &m.joinToken, Response{Error: RebalanceInProgress, MemberID: m.ID})
		g.complete(m, &m.syncToken, Response{Error: RebalanceInProgress})
	}
	replies := g.replies
	*g = Group{pendingIDs: g.pendingIDs}
	return replies
}

// Acquire is the inverse of Release. It takes over members that are all in the given generation,
// and starts a rebalance. They must have a protocol in common.
func (g *Group) Acquire(now time.Time, protocolType string, generation int32, members []*Member) {
	pendingIDs := g.pendingIDs
	*g = Restore(now, Header{State: PreparingRebalance, Generation: generation, ProtocolType: protocolType, Leader: members[0].ID}, members)
	g.pendingIDs = pendingIDs
}

// touch validates the sender of a Heartbeat or Commit, and extends its session. In the state
// rebalancing, the result is RebalanceInProgress.
func (g *Group) touch(r *Request, rebalancing State) Error {
	m, err := g.currentMember(r)
	if err != 0 {
		return err
	}
	g.extendSession(m)
	if g.State == rebalancing {
		return RebalanceInProgress
	}
	return 0
}

// leave removes members, and returns an error code for each. An admin client may name a static
// member by its instance ID alone.
func (g *Group) leave(leaving []Identity) []Error {
	errs, removed := make([]Error, len(leaving)), false
	for i, id := range leaving {
		if g.TakePendingID(id.ID) {
			removed = true
			continue
		}
		if holder := g.staticMember(id.Instance); id.ID == "" && holder != nil {
			id.ID = holder.ID
		}
		var m *member
		if m, errs[i] = g.knownMember(id); m != nil {
			removed = g.removeMembers(func(other *member) bool { return other == m })
		}
	}
	if removed && g.State != Empty {
		g.rebalance()
	}
	return errs
}

// currentMember returns the sender of a request if it is a member of the current generation.
func (g *Group) currentMember(r *Request) (*member, Error) {
	m, err := g.knownMember(r.Member.Identity)
	if err == 0 && r.Generation != g.Generation {
		return nil, IllegalGeneration
	}
	return m, err
}

// knownMember returns the member with an identity, or an error code.
func (g *Group) knownMember(id Identity) (*member, Error) {
	m := g.memberByID(id.ID)
	if m != nil && (id.Instance == "" || id.Instance == m.Instance) {
		return m, 0
	}
	if g.staticMember(id.Instance) != nil {
		return nil, FencedInstanceID
	}
	return nil, UnknownMemberID
}

func (g *Group) memberByID(id string) *member {
	if m := g.foundByID[id]; m != nil {
		return m
	}
	m := g.findMember(func(m *member) bool { return m.ID == id })
	if m != nil {
		if g.foundByID == nil {
			g.foundByID = make(map[string]*member)
		}
		g.foundByID[m.ID] = m
	}
	return m
}

func (g *Group) staticMember(instance string) *member {
	return g.findMember(func(m *member) bool { return instance != "" && m.Instance == instance })
}

func (g *Group) findMember(match func(*member) bool) *member {
	if i := slices.IndexFunc(g.members, match); i >= 0 {
		return g.members[i]
	}
	return nil
}

// removeMembers removes the members that match, and reports whether there were any.
func (g *Group) removeMembers(match func(*member) bool) bool {
	before := len(g.members)
	g.members = slices.DeleteFunc(g.members, func(m *member) bool {
		remove := match(m)
		if remove {
			g.failWaitingRequests(m, UnknownMemberID)
			delete(g.foundByID, m.ID)
		}
		return remove
	})
	if len(g.members) == 0 {
		g.Leader = ""
		g.foundByID = nil
	} else if g.memberByID(g.Leader) == nil {
		g.Leader = g.members[0].ID
	}
	return len(g.members) < before
}

// canExpire reports whether the member's session is running. A client sends no heartbeats while it
// waits for a response. A new member expires even then: see newMemberTimeout.
func (m *member) canExpire() bool { return m.isNew || m.joinToken == 0 && m.syncToken == 0 }

func (g *Group) extendSession(m *member) {
	if !m.isNew {
		m.sessionDeadline = g.now.Add(millis(m.SessionMs))
	}
}

func (g *Group) reply(token uint64, r Response) { g.replies = append(g.replies, Reply{token, r}) }

// complete replies to the waiting request *token of m, if there is one.
func (g *Group) complete(m *member, token *uint64, r Response) {
	if *token != 0 {
		g.reply(*token, r)
		*token = 0
		g.extendSession(m)
	}
}

func (g *Group) failWaitingRequests(m *member, err Error) {
	g.complete(m, &m.joinToken, Response{Error: err})
	g.complete(m, &m.syncToken, Response{Error: err})
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
