package classic

import (
	"reflect"
	"time"
)

// An initialDelay postpones the first generation of a group that was empty, so that clients that
// start together cause one rebalance. It repeats while members keep arriving.
type initialDelay struct {
	step        time.Duration // zero if no initial delay is running
	latestEnd   time.Time
	memberAdded bool // in the current step
}

func (g *Group) startInitialRebalance(delay time.Duration) {
	g.State = PreparingRebalance
	if delay <= 0 {
		g.completeJoin()
		return
	}
	g.initial = initialDelay{step: delay, latestEnd: g.now.Add(g.rebalanceTimeout())}
	g.phaseDeadline = g.now.Add(delay)
}

// rebalance starts the join phase unless it is running, and ends it if no member is missing.
func (g *Group) rebalance() {
	if g.State != PreparingRebalance {
		for _, m := range g.members {
			g.complete(m, &m.syncToken, Response{Error: RebalanceInProgress})
		}
		g.State, g.phaseDeadline = PreparingRebalance, g.now.Add(g.rebalanceTimeout())
	}
	g.completeJoinIfAllJoined()
}

func (g *Group) completeJoinIfAllJoined() {
	if g.State == PreparingRebalance && g.initial.step == 0 && len(g.pendingIDs) == 0 && g.findMember(hasNotJoined) == nil {
		g.completeJoin()
	}
}

func hasNotJoined(m *member) bool { return m.joinToken == 0 }

// endPhase runs at phaseDeadline.
func (g *Group) endPhase() {
	switch remaining := g.initial.latestEnd.Sub(g.now); {
	case g.State != PreparingRebalance:
		g.phaseDeadline = time.Time{}
		if g.removeMembers(func(m *member) bool { return m.mustSync }) {
			g.rebalance()
		}
	case g.initial.step > 0 && g.initial.memberAdded && remaining > 0:
		g.initial.memberAdded, g.phaseDeadline = false, g.now.Add(min(g.initial.step, remaining))
	default:
		g.completeJoin()
	}
}

// completeJoin starts the next generation. It removes the dynamic members that have not rejoined.
// Static ones stay until their sessions expire, and are assigned partitions too.
func (g *Group) completeJoin() {
	g.initial = initialDelay{}
	g.removeMembers(func(m *member) bool { return hasNotJoined(m) && m.Instance == "" })
	if len(g.members) == 0 {
		g.Header, g.phaseDeadline = Header{Generation: g.Generation + 1, ProtocolType: g.ProtocolType}, time.Time{}
		return
	}
	g.phaseDeadline = g.now.Add(g.rebalanceTimeout())
	if hasNotJoined(g.memberByID(g.Leader)) {
		next := g.findMember(func(m *member) bool { return !hasNotJoined(m) })
		if next == nil {
			return // there is no one to assign, so keep waiting
		}
		g.Leader = next.ID
	}
	g.State, g.Generation, g.Protocol = CompletingRebalance, g.Generation+1, g.selectProtocol()
	for _, m := range g.members {
		m.isNew, m.mustSync = false, true
		g.complete(m, &m.joinToken, g.joinResponse(m))
	}
}

func (g *Group) handleSync(token uint64, r *Request) {
	differs := func(sent, actual string) bool { return sent != "" && actual != "" && sent != actual }
	m, err := g.currentMember(r)
	switch {
	case err != 0:
	case differs(r.ProtocolType, g.ProtocolType) || differs(r.Protocol, g.Protocol):
		err = InconsistentGroupProtocol
	case g.State == PreparingRebalance:
		err = RebalanceInProgress
	}
	if err != 0 {
		g.reply(token, Response{Error: err})
		return
	}
	g.complete(m, &m.syncToken, Response{Error: RebalanceInProgress})
	m.syncToken, m.mustSync = token, false
	if g.State == CompletingRebalance && m.ID == g.Leader {
		g.assign(r.Assignments)
	}
	if g.State != Stable {
		return
	}
	for _, m := range g.members {
		g.complete(m, &m.syncToken, Response{ProtocolType: g.ProtocolType, Protocol: g.Protocol, Assignment: m.Assignment})
	}
	if g.findMember(func(m *member) bool { return m.mustSync }) == nil {
		g.phaseDeadline = time.Time{}
	}
}

// assign applies the leader's assignments. A member that they omit gets an empty one.
func (g *Group) assign(assignments []MemberAssignment) {
	byID := make(map[string]Assignment, len(assignments))
	for _, a := range assignments {
		byID[a.ID] = a.Assignment
	}
	for _, m := range g.members {
		if !reflect.DeepEqual(m.Assignment, byID[m.ID]) {
			changed := *m.Member
			changed.Assignment = byID[m.ID]
			m.Member = &changed
		}
	}
	g.State = Stable
}

// rebalanceTimeout returns the longest rebalance timeout of any member.
func (g *Group) rebalanceTimeout() time.Duration {
	longest := int32(1)
	for _, m := range g.members {
		longest = max(longest, m.RebalanceMs)
	}
	return millis(longest)
}
