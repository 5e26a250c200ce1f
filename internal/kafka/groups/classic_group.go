package groups

import (
	"bytes"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In most groups the Samsa coordinator assigns the partitions (see classic_protocol.go). In a
// client-assigned group one of the clients does, the group leader. That is the case for Kafka
// Connect, Kafka Streams, and consumers that list only custom assignors. The members join, the
// leader receives their metadata, and its SyncGroup request carries everyone's assignment. Both are
// opaque to the listener.
//
// This file has the state machine, which does no I/O and takes the time as an argument. A
// groupProxy drives it.

// A classicGroupState is the rebalance phase of a classicGroup.
type classicGroupState int

const (
	stateEmpty               classicGroupState = iota // the group has no members
	statePreparingRebalance                           // waiting for all members to rejoin
	stateCompletingRebalance                          // waiting for the leader's assignment
	stateStable                                       // the leader has sent the assignment
)

// classicGroupStateNames has Kafka's name for each state.
var classicGroupStateNames = map[classicGroupState]string{
	stateEmpty:               "Empty",
	statePreparingRebalance:  "PreparingRebalance",
	stateCompletingRebalance: "CompletingRebalance",
	stateStable:              "Stable",
}

const (
	// initialRebalanceDelay is how long a new group waits for more members before its first
	// generation.
	initialRebalanceDelay = 500 * time.Millisecond
	// failoverRebalanceDelay replaces initialRebalanceDelay for a group that has moved from another
	// listener. It is longer, because each member notices the move only at its next heartbeat.
	failoverRebalanceDelay = 3 * time.Second
	// maxGroupMetadataBytes limits the protocol metadata of all members of a group together.
	maxGroupMetadataBytes = 32 << 20
)

// A classicGroup is Kafka's classic rebalance state machine for one client-assigned group. The zero
// value is an empty group. It is not safe for concurrent use.
type classicGroup struct {
	state                       classicGroupState
	protocolType                string // for example "connect"
	generation                  int32
	protocol                    string // chosen by vote for the current generation
	leaderID                    string
	members                     []*classicMember // in join order
	joinNotBefore, joinDeadline time.Time        // earliest and latest end of the join phase
}

// A classicMember is a member of a classicGroup.
type classicMember struct {
	id, instanceID, clientID, clientHost string
	sessionTimeout, rebalanceTimeout     time.Duration
	protocols                            []kmsg.JoinGroupRequestProtocol // supported protocols with their metadata, preferred first
	lastSeen                             time.Time
	assignment                           []byte
	pendingJoin                          chan rebalanceResult // nil unless a JoinGroup request is waiting
	pendingSync                          chan rebalanceResult // nil unless a SyncGroup request is waiting
}

// A rebalanceResult is the outcome of a JoinGroup or SyncGroup request.
type rebalanceResult struct {
	errorCode  int16
	generation int32
	protocol   string
	leaderID   string
	members    []kmsg.JoinGroupResponseMember // set only for the leader
	assignment []byte
}

// completePendingRequest sends the result to the request that waits on *c, if there is one, and
// clears *c. The channel is buffered, so it never blocks.
func completePendingRequest(c *chan rebalanceResult, result rebalanceResult) {
	if *c != nil {
		*c <- result
		*c = nil
	}
}

func (g *classicGroup) memberByID(id string) *classicMember {
	if i := slices.IndexFunc(g.members, func(m *classicMember) bool { return m.id == id }); i >= 0 {
		return g.members[i]
	}
	return nil
}

// memberByInstanceID returns the static member with the given instance ID, or nil.
func (g *classicGroup) memberByInstanceID(instance string) *classicMember {
	i := slices.IndexFunc(g.members, func(m *classicMember) bool { return instance != "" && m.instanceID == instance })
	if i < 0 {
		return nil
	}
	return g.members[i]
}

// protocolMetadataBytes returns the total size of the members' protocol metadata in bytes.
func protocolMetadataBytes(members ...*classicMember) int {
	n := 0
	for _, m := range members {
		for _, p := range m.protocols {
			n += len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

// validateJoiningMember returns an error code if the joining member has no protocol in common with
// the others, or if its metadata would exceed the group's limit.
func (g *classicGroup) validateJoiningMember(protocolType string, joining *classicMember) int16 {
	others := slices.DeleteFunc(slices.Clone(g.members), func(m *classicMember) bool { return m.id == joining.id })
	switch {
	case len(others) > 0 && (protocolType != g.protocolType || len(commonProtocols(append(others, joining))) == 0):
		return errcode.InconsistentGroupProtocol
	case protocolMetadataBytes(others...)+protocolMetadataBytes(joining) > maxGroupMetadataBytes:
		return errcode.GroupMaxSizeReached
	}
	return 0
}

// commonProtocols returns the protocols that all members support, in the first member's order.
func commonProtocols(members []*classicMember) []string {
	var names []string
	for _, p := range members[0].protocols {
		if !slices.ContainsFunc(members, func(m *classicMember) bool { return !m.supportsProtocol(p.Name) }) {
			names = append(names, p.Name)
		}
	}
	return names
}

func (m *classicMember) supportsProtocol(protocol string) bool {
	return slices.ContainsFunc(m.protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == protocol })
}

// protocolMetadata returns the member's metadata for a protocol, which it must support.
func (m *classicMember) protocolMetadata(protocol string) []byte {
	return m.protocols[slices.IndexFunc(m.protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return p.Name == protocol })].Metadata
}

// handleJoinGroup handles a member that joins or rejoins. If that requires a rebalance, the result is
// delivered when the join phase ends, and otherwise at once. initialDelay applies if the group is
// empty.
func (g *classicGroup) handleJoinGroup(now time.Time, protocolType string, joining *classicMember, initialDelay time.Duration) <-chan rebalanceResult {
	result := make(chan rebalanceResult, 1)
	if code := g.validateJoiningMember(protocolType, joining); code != 0 {
		result <- rebalanceResult{errorCode: code}
		return result
	}
	m, needsRebalance := g.memberByID(joining.id), true
	// A restarted static member replaces its predecessor.
	if old := g.memberByInstanceID(joining.instanceID); m == nil && old != nil {
		needsRebalance = g.state != stateStable || !sameProtocols(old, joining)
		completePendingRequest(&old.pendingJoin, rebalanceResult{errorCode: errcode.FencedInstanceID})
		completePendingRequest(&old.pendingSync, rebalanceResult{errorCode: errcode.FencedInstanceID})
		if !needsRebalance {
			// Respond with the old leader ID, so that a restarted leader does not reassign.
			result <- rebalanceResult{generation: g.generation, protocol: g.protocol, leaderID: g.leaderID}
		}
		if g.leaderID == old.id {
			g.leaderID = joining.id
		}
		m, old.id = old, joining.id
	} else if m != nil {
		needsRebalance = g.state == statePreparingRebalance || g.leaderID == m.id && g.state == stateStable || !sameProtocols(m, joining)
		if !needsRebalance { // the member missed its earlier response
			result <- g.joinResult(m)
		}
	}
	if m == nil {
		m = &classicMember{id: joining.id, instanceID: joining.instanceID}
		g.members = append(g.members, m)
	}
	m.clientID = joining.clientID
	m.clientHost = joining.clientHost
	m.sessionTimeout = joining.sessionTimeout
	m.rebalanceTimeout = joining.rebalanceTimeout
	m.protocols = joining.protocols
	m.lastSeen = now
	if needsRebalance {
		g.protocolType = protocolType
		completePendingRequest(&m.pendingJoin, rebalanceResult{errorCode: errcode.UnknownMemberID})
		m.pendingJoin = result
		g.prepareRebalance(now, initialDelay)
	}
	return result
}

func sameProtocols(a, b *classicMember) bool {
	return slices.EqualFunc(a.protocols, b.protocols, func(x, y kmsg.JoinGroupRequestProtocol) bool {
		return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
	})
}

// prepareRebalance starts the join phase, or extends its deadline to cover all members. An empty
// group first waits initialDelay for more members.
func (g *classicGroup) prepareRebalance(now time.Time, initialDelay time.Duration) {
	if g.state != statePreparingRebalance {
		for _, m := range g.members {
			completePendingRequest(&m.pendingSync, rebalanceResult{errorCode: errcode.RebalanceInProgress})
		}
		if g.joinNotBefore = now; g.state == stateEmpty {
			g.joinNotBefore = now.Add(initialDelay)
		}
		g.state, g.joinDeadline = statePreparingRebalance, now
	}
	for _, m := range g.members {
		if deadline := g.joinNotBefore.Add(m.rebalanceTimeout); deadline.After(g.joinDeadline) {
			g.joinDeadline = deadline
		}
	}
	g.maybeCompleteJoin(now)
}

// maybeCompleteJoin starts the next generation once all members have rejoined or the deadline has
// passed. It removes dynamic members that have not rejoined, but keeps static ones.
func (g *classicGroup) maybeCompleteJoin(now time.Time) {
	absent := func(m *classicMember) bool { return m.pendingJoin == nil }
	if g.state != statePreparingRebalance || now.Before(g.joinNotBefore) || slices.ContainsFunc(g.members, absent) && now.Before(g.joinDeadline) {
		return
	}
	g.members = slices.DeleteFunc(g.members, func(m *classicMember) bool { return absent(m) && m.instanceID == "" })
	joined := slices.DeleteFunc(slices.Clone(g.members), absent)
	if len(joined) == 0 {
		if g.joinDeadline = now.Add(failoverRebalanceDelay); len(g.members) == 0 {
			g.state = stateEmpty
		}
		return
	}
	if !slices.ContainsFunc(joined, func(m *classicMember) bool { return m.id == g.leaderID }) {
		g.leaderID = joined[0].id
	}
	g.generation++
	g.protocol, g.state = g.selectProtocol(), stateCompletingRebalance
	for _, m := range g.members {
		m.assignment = nil
	}
	for _, m := range joined {
		m.lastSeen = now
		completePendingRequest(&m.pendingJoin, g.joinResult(m))
	}
}

// selectProtocol returns the common protocol that most members prefer.
func (g *classicGroup) selectProtocol() string {
	names, votes := commonProtocols(g.members), make(map[string]int)
	for _, m := range g.members {
		for _, p := range m.protocols {
			if slices.Contains(names, p.Name) {
				votes[p.Name]++
				break
			}
		}
	}
	return slices.MaxFunc(names, func(a, b string) int { return votes[a] - votes[b] })
}

// joinResult returns the JoinGroup result for m in the current generation. The leader's includes
// the metadata of all members.
func (g *classicGroup) joinResult(m *classicMember) rebalanceResult {
	result := rebalanceResult{generation: g.generation, protocol: g.protocol, leaderID: g.leaderID}
	if m.id != g.leaderID {
		return result
	}
	for _, other := range g.members {
		entry := kmsg.NewJoinGroupResponseMember()
		entry.MemberID = other.id
		entry.InstanceID = nilIfEmpty(other.instanceID)
		entry.ProtocolMetadata = other.protocolMetadata(g.protocol)
		result.members = append(result.members, entry)
	}
	return result
}

// validateMember returns an error code unless the request comes from a member of the current
// generation.
func (g *classicGroup) validateMember(id, instance string, generation int32) int16 {
	m, holder := g.memberByID(id), g.memberByInstanceID(instance)
	switch {
	case holder != nil && holder.id != id:
		return errcode.FencedInstanceID
	case m == nil:
		return errcode.UnknownMemberID
	case generation != g.generation:
		return errcode.IllegalGeneration
	}
	return 0
}

// handleSyncGroup handles a SyncGroup request of a validated member. The leader's request
// distributes the assignments, and the requests of other members wait for it.
func (g *classicGroup) handleSyncGroup(now time.Time, id string, assignments []kmsg.SyncGroupRequestGroupAssignment) <-chan rebalanceResult {
	m, result := g.memberByID(id), make(chan rebalanceResult, 1)
	m.lastSeen = now
	switch g.state {
	case stateStable:
		result <- rebalanceResult{assignment: m.assignment}
	case stateCompletingRebalance:
		completePendingRequest(&m.pendingSync, rebalanceResult{errorCode: errcode.UnknownMemberID})
		if m.pendingSync = result; id != g.leaderID {
			break
		}
		for _, s := range assignments {
			if to := g.memberByID(s.MemberID); to != nil {
				to.assignment = bytes.Clone(s.MemberAssignment)
			}
		}
		g.state = stateStable
		for _, m := range g.members {
			if m.pendingSync != nil {
				m.lastSeen = now
			}
			completePendingRequest(&m.pendingSync, rebalanceResult{assignment: m.assignment})
		}
	default:
		result <- rebalanceResult{errorCode: errcode.RebalanceInProgress}
	}
	return result
}

// removeMemberAndRebalance removes a member and starts a rebalance.
func (g *classicGroup) removeMemberAndRebalance(now time.Time, id string) {
	g.members = slices.DeleteFunc(g.members, func(m *classicMember) bool {
		if m.id == id {
			m.failPendingRequests(errcode.UnknownMemberID)
		}
		return m.id == id
	})
	if g.prepareRebalance(now, 0); len(g.members) == 0 {
		g.state = stateEmpty
	}
}

// failPendingRequests fails the member's waiting JoinGroup or SyncGroup request, if it has one.
func (m *classicMember) failPendingRequests(code int16) {
	completePendingRequest(&m.pendingJoin, rebalanceResult{errorCode: code})
	completePendingRequest(&m.pendingSync, rebalanceResult{errorCode: code})
}

// processTimeouts removes members whose sessions have expired, and completes a join phase that is
// due. It returns the time of the next call.
func (g *classicGroup) processTimeouts(now time.Time) time.Time {
	for _, m := range slices.Clone(g.members) {
		if m.pendingJoin == nil && m.pendingSync == nil && !now.Before(m.lastSeen.Add(m.sessionTimeout)) {
			g.removeMemberAndRebalance(now, m.id)
		}
	}
	g.maybeCompleteJoin(now)
	next := now.Add(proxyCheckInterval)
	wakeAt := func(t time.Time) {
		if t.After(now) && t.Before(next) {
			next = t
		}
	}
	if g.state == statePreparingRebalance {
		wakeAt(g.joinNotBefore)
		wakeAt(g.joinDeadline)
	}
	for _, m := range g.members {
		wakeAt(m.lastSeen.Add(m.sessionTimeout))
	}
	return next
}
