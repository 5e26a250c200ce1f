package classic

import (
	"bytes"
	"reflect"
	"slices"
	"time"
)

const (
	// newMemberTimeout limits how long a member waits for its first generation. A client that gives
	// up and retries without an ID would otherwise fill the group with abandoned members.
	newMemberTimeout = 5 * time.Minute

	// maxPendingIDs limits the IDs that wait for their client's second request. Beyond it, clients
	// join with their first request.
	maxPendingIDs = 1000

	// maxGroupBytes limits the protocol metadata of all members together, so that a group's records
	// fit into one batch. Each member counts as at least memberOverheadBytes.
	maxGroupBytes       = 32 << 20
	memberOverheadBytes = 2 << 10
)

func (g *Group) handleJoin(token uint64, r *Request) {
	joining := r.Member
	if joining.ID == "" && g.memberByID(r.NewID) != nil {
		joining.ID = r.NewID // the listener has retried the request
	}
	if !g.supportsProtocols(r.ProtocolType, &joining) {
		g.reply(token, Response{Error: InconsistentGroupProtocol})
		return
	}
	if !Fits(g.Members(), &joining) {
		g.reply(token, Response{Error: GroupMaxSizeReached})
		return
	}
	switch {
	case joining.ID == "" && g.RequireID(g.now, r):
		g.reply(token, Response{Error: MemberIDRequired, MemberID: r.NewID})
	case joining.ID == "":
		joining.ID = r.NewID
		if m := g.staticMember(joining.Instance); m != nil {
			g.replaceStaticMember(token, m, joining, r.CanSkipAssignment)
		} else {
			g.addMember(token, joining, r)
		}
	case joining.Instance == "" && g.TakePendingID(joining.ID):
		g.addMember(token, joining, r)
	default:
		g.rejoin(token, joining)
	}
}

// RequireID reports whether the sender of a Join, which has no ID, must repeat it with r.NewID. If
// so, the ID is pending for the sender's session timeout.
func (g *Group) RequireID(now time.Time, r *Request) bool {
	if !r.RequireID || r.Member.Instance != "" || len(g.pendingIDs) >= maxPendingIDs {
		return false
	}
	if g.pendingIDs == nil {
		g.pendingIDs = make(map[string]time.Time)
	}
	g.pendingIDs[r.NewID] = now.Add(millis(r.Member.SessionMs))
	return true
}

// PendingIDs returns the number of pending IDs.
func (g *Group) PendingIDs() int { return len(g.pendingIDs) }

// TakePendingID reports whether an ID is pending, and removes it.
func (g *Group) TakePendingID(id string) bool {
	_, pending := g.pendingIDs[id]
	delete(g.pendingIDs, id)
	return pending
}

func (g *Group) addMember(token uint64, joining Member, r *Request) {
	g.members = append(g.members, &member{Member: &joining, joinToken: token, isNew: true, sessionDeadline: g.now.Add(newMemberTimeout)})
	if g.State == Empty {
		g.ProtocolType, g.Leader = r.ProtocolType, joining.ID
		g.startInitialRebalance(millis(r.InitialDelayMs))
		return
	}
	g.initial.memberAdded = true
	g.rebalance()
}

// rejoin handles the Join of an existing member. If nothing has changed, the member has only missed
// a response. The leader of a stable group always causes a rebalance, because it watches the topics.
func (g *Group) rejoin(token uint64, joining Member) {
	m, err := g.knownMember(joining.Identity)
	switch {
	case err != 0:
		g.reply(token, Response{Error: err})
	case g.State == PreparingRebalance, g.State == Stable && m.ID == g.Leader, !sameProtocols(m.Member, &joining):
		g.complete(m, &m.joinToken, Response{Error: RebalanceInProgress})
		m.update(joining)
		m.joinToken = token
		g.rebalance()
	default:
		g.extendSession(m)
		g.reply(token, g.joinResponse(m))
	}
}

// replaceStaticMember gives m a new ID, which fences its previous client. A stable group keeps its
// assignment unless the members would now select another protocol.
func (g *Group) replaceStaticMember(token uint64, m *member, joining Member, canSkipAssignment bool) {
	g.failWaitingRequests(m, FencedInstanceID)
	delete(g.foundByID, m.ID)
	previousLeader := g.Leader
	if m.ID == g.Leader {
		g.Leader = joining.ID
	}
	m.update(joining)
	g.extendSession(m)
	if g.State != Stable || g.selectProtocol() != g.Protocol {
		m.joinToken = token
		g.rebalance()
		return
	}
	resp := g.joinResponse(m)
	if canSkipAssignment {
		resp.SkipAssignment = m.ID == g.Leader
	} else {
		resp.Leader, resp.Members = previousLeader, nil // so that a restarted leader does not assign
	}
	g.reply(token, resp)
}

// update applies the settings of a Join.
func (m *member) update(joining Member) {
	joining.Instance, joining.Assignment = m.Instance, m.Assignment
	if !reflect.DeepEqual(m.Member, &joining) {
		m.Member = &joining
	}
}

// joinResponse returns the response to a Join of m in the current generation.
func (g *Group) joinResponse(m *member) Response {
	resp := Response{MemberID: m.ID, Generation: g.Generation, ProtocolType: g.ProtocolType, Protocol: g.Protocol, Leader: g.Leader}
	if m.ID == g.Leader {
		for _, other := range g.members {
			resp.Members = append(resp.Members, MemberMetadata{other.Identity, other.Metadata(g.Protocol)})
		}
	}
	return resp
}

// Fits reports whether a group with the given members has room for one that joins or rejoins.
func Fits(members []*Member, joining *Member) bool {
	size := joining.size()
	for _, m := range members {
		if m.ID != joining.ID && (m.Instance == "" || m.Instance != joining.Instance) {
			size += m.size()
		}
	}
	return size <= maxGroupBytes
}

func (m *Member) size() int {
	n := memberOverheadBytes
	for _, p := range m.Protocols {
		n += len(p.Name) + len(p.Metadata)
	}
	for _, topic := range m.Subscription.Topics {
		n += len(topic)
	}
	return n + 20*len(m.Subscription.Owned)
}

// supportsProtocols reports whether a joining member has a protocol in common with all members. As
// in Kafka, those include its own earlier self.
func (g *Group) supportsProtocols(protocolType string, joining *Member) bool {
	if protocolType == "" || g.State != Empty && protocolType != g.ProtocolType {
		return false
	}
	return len(CommonProtocols(append(g.Members(), joining))) > 0
}

// CommonProtocols returns the names of the protocols that all members support.
func CommonProtocols(members []*Member) map[string]bool {
	supporters := make(map[string]int)
	common := make(map[string]bool)
	for i, m := range members {
		for _, p := range m.Protocols {
			if supporters[p.Name] != i { // an earlier member lacks it, or this one lists it twice
				continue
			}
			if supporters[p.Name]++; i == len(members)-1 {
				common[p.Name] = true
			}
		}
	}
	return common
}

// selectProtocol returns the common protocol that most members prefer. A tie goes to the protocol
// that reached its votes first.
func (g *Group) selectProtocol() (winner string) {
	common, votes, most := CommonProtocols(g.Members()), make(map[string]int), 0
	for _, m := range g.members {
		i := slices.IndexFunc(m.Protocols, func(p Protocol) bool { return common[p.Name] })
		if i < 0 {
			continue
		}
		name := m.Protocols[i].Name
		if votes[name]++; votes[name] > most {
			winner, most = name, votes[name]
		}
	}
	return winner
}

func sameProtocols(a, b *Member) bool {
	return slices.EqualFunc(a.Protocols, b.Protocols, func(x, y Protocol) bool { return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata) })
}
