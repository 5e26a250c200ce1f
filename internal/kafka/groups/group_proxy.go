package groups

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client-assigned group lives in the memory of one listener, the one at the group's coordinator.
// There a groupProxy represents all its clients as a single member of the Samsa group with the same
// name, and holds all the partitions that they commit. The coordinator therefore rejects commits
// from a listener that has lost the group, and Samsa's tools show the group and its lag.
//
// If the listener stops or the coordinator moves, the clients rejoin at the next listener.

const (
	proxyInstanceID     = "kafka-clients" // shared by all proxies, so that a group has at most one
	proxySessionTimeout = maxCoordinatorSessionTimeout
	proxyCheckInterval  = 2 * time.Second // the longest time between two runs of groupProxy.checkSessionTimeouts
	maxPendingMemberIDs = 1000            // per group: IDs handed out to clients that have not joined yet
)

// A groupProxy runs one client-assigned group and represents it in the Samsa group.
type groupProxy struct {
	mgr          *Manager
	groupID      string
	ensureJoined func() int16 // calls joinSamsaGroup once, and returns its error code
	commitMu     sync.RWMutex // read-locked during a commit, so that the next generation cannot read older offsets

	mu                sync.Mutex   // guards the fields below
	member            *memberProxy // the proxy's membership in the Samsa group
	group             classicGroup
	pendingMemberIDs  map[string]bool // IDs sent with MEMBER_ID_REQUIRED and not used yet
	checkTimer        *time.Timer     // runs checkSessionTimeouts
	membersCheckedAt  time.Time       // when verifyStillServesGroup last asked the coordinator for the members
	nextCheckDeadline time.Time       // checkSessionTimeouts runs by then, however often requests reset the timer
	closed            bool
}

// findGroupProxy returns the proxy of a client-assigned group, or nil if this listener has none. It
// waits for a proxy that is still joining the Samsa group.
func (mgr *Manager) findGroupProxy(groupID string) *groupProxy {
	mgr.mu.Lock()
	p := mgr.groupProxies[groupID]
	mgr.mu.Unlock()
	if p == nil || p.ensureJoined() != 0 {
		return nil
	}
	return p
}

// findOrCreateGroupProxy returns the proxy of a group, creating it if necessary, or an error code.
func (mgr *Manager) findOrCreateGroupProxy(groupID, protocolType string) (*groupProxy, int16) {
	mgr.mu.Lock()
	p := mgr.groupProxies[groupID]
	if p == nil {
		p = &groupProxy{mgr: mgr, groupID: groupID, pendingMemberIDs: make(map[string]bool)}
		p.ensureJoined = sync.OnceValue(func() int16 { return p.joinSamsaGroup(protocolType) })
		mgr.groupProxies[groupID] = p
	}
	mgr.mu.Unlock()
	code := p.ensureJoined()
	if code != 0 {
		p.close(code)
	}
	return p, code
}

// joinSamsaGroup makes the proxy a member of the Samsa group and starts its timer, or returns an
// error code. The protocol type is stored as the member's client ID, where
// clientAssignedProtocolType finds it.
func (p *groupProxy) joinSamsaGroup(protocolType string) int16 {
	if !p.mgr.isCoordinator(p.groupID) {
		return errcode.NotCoordinator
	}
	ctx, cancel := context.WithTimeout(p.mgr.ctx, joinTimeout)
	defer cancel()
	info, err := p.mgr.router.DescribeGroup(ctx, p.groupID)
	if err != nil && !errors.Is(err, partition.UnknownGroup) {
		return errcode.CoordinatorNotAvailable
	}
	for _, m := range info.Members {
		if m.Instance != proxyInstanceID {
			return errcode.InconsistentGroupProtocol // the group has members that the coordinator assigns to
		}
		if !m.Away {
			p.mgr.removeMemberAtCoordinator(ctx, p.groupID, m.ID, group.Leave) // the proxy of the previous coordinator's listener
		}
	}
	member, code := p.mgr.newMember(p.mgr.newMemberID(), joinParams{
		groupID:          p.groupID,
		instanceID:       proxyInstanceID,
		clientID:         protocolType,
		topics:           []string{},
		sessionTimeout:   proxySessionTimeout,
		rebalanceTimeout: proxySessionTimeout,
	})
	if code == 0 {
		code = member.awaitJoined(ctx)
	}
	if code == 0 && !p.mgr.isCoordinator(p.groupID) { // the first join creates the offsets topic, which decides the coordinator
		code = errcode.NotCoordinator
	}
	switch code {
	case 0:
	case errcode.UnreleasedInstanceID, errcode.FencedInstanceID: // another listener's proxy joined first
		code = errcode.NotCoordinator
		fallthrough
	default:
		if member != nil {
			member.leaveGroup(leaveTimeout)
		}
		return code
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.member = member
	p.nextCheckDeadline = time.Now().Add(proxyCheckInterval)
	p.checkTimer = time.AfterFunc(proxyCheckInterval, p.checkSessionTimeouts)
	return 0
}

// close gives up the group, and fails the waiting requests with code.
func (p *groupProxy) close(code int16) {
	p.mgr.mu.Lock()
	if p.mgr.groupProxies[p.groupID] == p {
		delete(p.mgr.groupProxies, p.groupID)
	}
	p.mgr.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed = true; p.checkTimer != nil {
		p.checkTimer.Stop()
	}
	for _, m := range p.group.members {
		m.failPendingRequests(code)
	}
	if p.member != nil {
		p.member.leaveGroup(0)
	}
}

// checkSessionTimeouts runs on the proxy's timer. It advances the state machine, and closes the
// proxy if the group is empty or the proxy has lost it.
func (p *groupProxy) checkSessionTimeouts() {
	code := p.verifyStillServesGroup()
	p.mu.Lock()
	if p.group.state == stateEmpty {
		if len(p.pendingMemberIDs) == 0 {
			code = errcode.NotCoordinator // no members, and none about to join
		}
		clear(p.pendingMemberIDs)
	}
	if code == 0 && !p.closed {
		p.nextCheckDeadline = time.Now().Add(proxyCheckInterval)
		p.processTimeoutsAndResetTimer()
	}
	p.mu.Unlock()
	if code != 0 {
		p.close(code)
	}
}

// verifyStillServesGroup returns an error code for the clients if the proxy must give up the group:
// because its membership has ended, the coordinator has moved, or another consumer has joined the
// Samsa group. It also keeps the proxy's member alive.
func (p *groupProxy) verifyStillServesGroup() int16 {
	if p.mgr.extendMemberSession(p.member.id, p.groupID) == nil || !p.mgr.isCoordinator(p.groupID) {
		return errcode.NotCoordinator
	}
	p.mu.Lock()
	checkedRecently := time.Since(p.membersCheckedAt) < proxyCheckInterval
	if !checkedRecently {
		p.membersCheckedAt = time.Now()
	}
	p.mu.Unlock()
	if checkedRecently {
		return 0
	}
	ctx, cancel := context.WithTimeout(p.mgr.ctx, proxyCheckInterval)
	defer cancel()
	info, err := p.mgr.router.DescribeGroup(ctx, p.groupID)
	switch {
	case err != nil: // the coordinator may be moving
	case len(info.Members) > 1:
		p.mgr.logger.Warn("group given up; its clients assign partitions, and another consumer has joined", "group", p.groupID)
		return errcode.InconsistentGroupProtocol
	default:
		p.member.reportOwnedPartitions(nil) // a sole member is only asked to release partitions of deleted topics
	}
	return 0
}

// withGroupLocked calls f with the state machine locked, and then reschedules the timer. It returns
// f's error code, or NOT_COORDINATOR if the proxy is closed.
func (p *groupProxy) withGroupLocked(f func(now time.Time, g *classicGroup) int16) int16 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errcode.NotCoordinator
	}
	code := f(time.Now(), &p.group)
	p.processTimeoutsAndResetTimer()
	return code
}

// processTimeoutsAndResetTimer advances the state machine and sets the timer for the next check.
// The caller must hold p.mu.
func (p *groupProxy) processTimeoutsAndResetTimer() {
	next := p.group.processTimeouts(time.Now())
	if p.nextCheckDeadline.Before(next) {
		next = p.nextCheckDeadline
	}
	p.checkTimer.Reset(time.Until(next))
}

// acquirePartitions waits until the proxy holds all partitions of a commit, or returns an error
// code.
func (p *groupProxy) acquirePartitions(ctx context.Context, commits []offsets.PartitionCommit) int16 {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	var ids []partition.ID
	for _, c := range commits {
		ids = append(ids, c.ID)
	}
	for {
		missing, grown := p.subscribeToMissingPartitions(ids)
		if !missing {
			return 0
		}
		select {
		case <-grown:
		case <-p.member.ctx.Done():
			return errcode.NotCoordinator
		case <-ctx.Done():
			return errcode.CoordinatorNotAvailable
		}
	}
}

// subscribeToMissingPartitions subscribes to the topics of those partitions that the proxy does not
// hold, and reports whether there are any. grown is closed when the proxy is assigned more
// partitions.
func (p *groupProxy) subscribeToMissingPartitions(ids []partition.ID) (missing bool, grown <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.member.mu.Lock()
	lacking, topics := subtractPartitions(ids, p.member.assignedPartitions), slices.Clone(p.member.subscribedTopics)
	grown = p.member.partitionsAdded
	p.member.mu.Unlock()
	if len(lacking) > 0 {
		for _, t := range p.mgr.groupByTopic(lacking) {
			topics = append(topics, t.name)
		}
		slices.Sort(topics)
		p.member.subscribe(slices.Compact(topics))
	}
	return len(lacking) > 0, grown
}

// describeGroup fills in a DescribeGroups response from the state machine.
func (p *groupProxy) describeGroup(out *kmsg.DescribeGroupsResponseGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out.State = classicGroupStateNames[p.group.state]
	out.ProtocolType = p.group.protocolType
	out.Protocol = p.group.protocol
	for _, m := range p.group.members {
		member := kmsg.NewDescribeGroupsResponseGroupMember()
		member.MemberID = m.id
		member.ClientID = m.clientID
		member.InstanceID = nilIfEmpty(m.instanceID)
		member.ClientHost = m.clientHost
		member.MemberAssignment = m.assignment
		if m.supportsProtocol(p.group.protocol) {
			member.ProtocolMetadata = m.protocolMetadata(p.group.protocol)
		}
		out.Members = append(out.Members, member)
	}
}
