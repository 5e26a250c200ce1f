package groups

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In Kafka's classic protocol, one client computes the assignment while all members pause. Here the
// Samsa coordinator assigns instead, as it does for Samsa's own consumers, unless it has none of
// the clients' assignors (see classic_group.go). The listener presents the group to each client as
// if another client were its leader:
//
//	JoinGroup   the client joins, and has released the partitions that it does not list as owned
//	SyncGroup   returns the partitions that the client may own now
//	Heartbeat   tells the client to rejoin when those have changed
//
// Kafka's brokers serve classic clients in consumer protocol groups in the same way.
//
// When a listener stops, its clients fail over to another one. That listener makes them rejoin, but
// accepts their commits until then, which works because a generation is the member epoch that the
// coordinator assigned.

const (
	// The range of session timeouts that a classic client may request.
	minClassicSessionTimeout = time.Second
	maxClassicSessionTimeout = 30 * time.Minute

	// firstAssignmentWait is how long a new member's request waits for other members to release
	// partitions. Without the wait, the client would learn of its partitions only at its next
	// heartbeat.
	firstAssignmentWait = 4 * time.Second
)

// classicProtocolState tracks what a client of the classic protocol has been told.
type classicProtocolState struct {
	generation                int32
	assignmentEncodingVersion int16          // the version in which to encode its assignments
	ownedPartitions           []partition.ID // as reported in JoinGroup, or as last sent in SyncGroup
	assignmentSent            bool           // the client has received an assignment
	preFailoverMember         preFailoverMember
}

// needsRejoin reports whether the client's assignment is out of date. The caller must hold m.mu.
func (m *memberProxy) needsRejoin() bool {
	return m.classic.preFailoverMember.id != "" || len(m.partitionsToRevoke) > 0 || len(m.assignedPartitions) != len(m.classic.ownedPartitions) || len(subtractPartitions(m.assignedPartitions, m.classic.ownedPartitions)) > 0
}

// JoinGroup handles a JoinGroup request. It creates a member for a new client, or records the
// subscription and owned partitions of one that rejoins.
func (mgr *Manager) JoinGroup(ctx context.Context, client Client, req *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation, resp.MemberID = -1, req.MemberID
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	var sub kmsg.ConsumerMemberMetadata
	switch {
	case len(req.Group) == 0 || len(req.Group) > group.MaxName:
		resp.ErrorCode = errcode.InvalidGroupID
	case !client.Authorized(samsa.OpJoin, "", req.Group):
		resp.ErrorCode = errcode.GroupAuthorizationFailed
	case session < minClassicSessionTimeout || session > maxClassicSessionTimeout:
		resp.ErrorCode = errcode.InvalidSessionTimeout
	case req.ProtocolType == "" || len(req.Protocols) == 0:
		resp.ErrorCode = errcode.InconsistentGroupProtocol
	case needsClientAssignment(req) || mgr.findGroupProxy(req.Group) != nil:
		return mgr.joinClassicGroup(ctx, client, req, resp)
	case NameTooLong(req.MemberID, emptyIfNil(req.InstanceID)):
		resp.ErrorCode = errcode.InvalidRequest
	default:
		var err error
		if sub, err = decodeSubscription(req.Protocols[0].Metadata); err != nil {
			resp.ErrorCode = errcode.InconsistentGroupProtocol
		} else if NameTooLong(sub.Topics...) {
			resp.ErrorCode = errcode.InvalidTopic
		}
	}
	if resp.ErrorCode != 0 {
		return resp
	}
	m := mgr.extendMemberSession(req.MemberID, req.Group)
	if m == nil {
		if m, resp.ErrorCode = mgr.addClassicMember(ctx, client, req, sub, session); m == nil {
			return resp
		}
	}
	if resp.ErrorCode = m.awaitJoined(ctx); resp.ErrorCode == 0 {
		resp.ErrorCode = m.trackPreFailoverMember(ctx, req.MemberID, req.InstanceID == nil && len(sub.OwnedPartitions) > 0)
	}
	if resp.ErrorCode != 0 {
		m.leaveGroup(0)
		return resp
	}
	var owned []partition.ID
	for _, t := range sub.OwnedPartitions {
		owned = append(owned, mgr.partitionIDs(t.Topic, t.Partitions)...)
	}
	m.subscribe(sub.Topics)
	m.reportOwnedPartitions(owned)
	resp.MemberID, resp.Generation = m.id, m.startGeneration(owned, sub.Version)
	protocolType := consumerProtocolType
	resp.Protocol, resp.ProtocolType = &req.Protocols[0].Name, &protocolType
	return resp
}

// addClassicMember creates the member for a client that this listener does not know yet, or returns
// an error code.
func (mgr *Manager) addClassicMember(ctx context.Context, client Client, req *kmsg.JoinGroupRequest, sub kmsg.ConsumerMemberMetadata, session time.Duration) (*memberProxy, int16) {
	params := joinParams{
		groupID:        req.Group,
		clientID:       client.ID(),
		clientHost:     client.Host(),
		topics:         sub.Topics,
		sessionTimeout: session,
		assignor:       chooseAssignor(req.Protocols),
	}
	params.rebalanceTimeout = max(time.Duration(req.RebalanceTimeoutMillis)*time.Millisecond, session)
	if req.InstanceID != nil {
		params.instanceID = *req.InstanceID
	}
	if sub.Rack != nil {
		params.rack = *sub.Rack
	}
	if req.MemberID != "" {
		if code := mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID); code != errcode.RebalanceInProgress {
			return nil, code
		}
		// The client has failed over from another listener. Remove its old member, unless it is a
		// dynamic member that still owns partitions; see trackPreFailoverMember.
		if req.InstanceID != nil || len(sub.OwnedPartitions) == 0 {
			mgr.removeMemberAtCoordinator(ctx, req.Group, req.MemberID, params.failoverLeaveEpoch())
		}
	}
	if code := mgr.takeOverInstanceID(ctx, params, false); code != 0 {
		return nil, code
	}
	return mgr.newMember(mgr.newMemberID(), params)
}

// decodeSubscription decodes a consumer's protocol metadata. It tolerates clients that claim
// version 1 but omit the field that this version adds. Topics is never nil, because nil would mean
// an unchanged subscription.
func decodeSubscription(b []byte) (kmsg.ConsumerMemberMetadata, error) {
	sub := kmsg.NewConsumerMemberMetadata()
	err := sub.ReadFrom(b)
	if err != nil && len(b) >= 2 {
		version := sub.Version
		sub = kmsg.NewConsumerMemberMetadata()
		err = sub.ReadFrom(slices.Concat([]byte{0, 0}, b[2:]))
		sub.Version = version
	}
	if sub.Topics == nil {
		sub.Topics = []string{}
	}
	return sub, err
}

// startGeneration records the partitions that the client owns as it joins, and returns its new
// generation.
func (m *memberProxy) startGeneration(owned []partition.ID, version int16) int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.classic.generation = int32(m.coordinatorSession.Epoch())
	m.classic.ownedPartitions, m.classic.assignmentEncodingVersion = owned, version
	return m.classic.generation
}

// SyncGroup handles a SyncGroup request. It responds with the partitions that the client may own.
func (mgr *Manager) SyncGroup(ctx context.Context, client Client, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Protocol, resp.ProtocolType = req.Protocol, req.ProtocolType
	if !client.Authorized(samsa.OpJoin, "", req.Group) {
		resp.ErrorCode = errcode.GroupAuthorizationFailed
		return resp
	}
	if p := mgr.findGroupProxy(req.Group); p != nil {
		return mgr.syncClassicGroup(ctx, client, p, req, resp)
	}
	m := mgr.extendMemberSession(req.MemberID, req.Group)
	if m == nil {
		resp.ErrorCode = mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID)
		return resp
	}
	m.awaitFirstAssignment(ctx)
	m.mu.Lock()
	owned := m.classic.ownedPartitions
	m.mu.Unlock()
	m.reportOwnedPartitions(owned) // release revoked partitions that the client never received
	m.mu.Lock()
	defer m.mu.Unlock()
	if req.Generation != m.classic.generation {
		resp.ErrorCode = errcode.IllegalGeneration
		return resp
	}
	if m.classic.preFailoverMember.id != "" {
		m.classic.ownedPartitions, resp.MemberAssignment = nil, mgr.encodeAssignment(nil, m.classic.assignmentEncodingVersion)
		return resp
	}
	m.classic.ownedPartitions, m.classic.assignmentSent = slices.Clone(m.assignedPartitions), true
	m.lastSeen = time.Now()
	resp.MemberAssignment = mgr.encodeAssignment(m.assignedPartitions, m.classic.assignmentEncodingVersion)
	return resp
}

// awaitFirstAssignment waits briefly for a new member to be assigned partitions.
func (m *memberProxy) awaitFirstAssignment(ctx context.Context) {
	m.mu.Lock()
	grown, wait := m.partitionsAdded, !m.classic.assignmentSent && len(m.assignedPartitions) == 0 && m.classic.preFailoverMember.id == ""
	m.mu.Unlock()
	if !wait {
		return
	}
	timer := time.NewTimer(min(firstAssignmentWait, m.sessionTimeout/2))
	defer timer.Stop()
	select {
	case <-grown:
	case <-timer.C:
	case <-m.ctx.Done():
	case <-ctx.Done():
	}
}

// encodeAssignment encodes partitions as a consumer assignment of the classic protocol.
func (mgr *Manager) encodeAssignment(ids []partition.ID, version int16) []byte {
	out := kmsg.NewConsumerMemberAssignment()
	out.Version = version
	for _, t := range mgr.groupByTopic(ids) {
		topic := kmsg.NewConsumerMemberAssignmentTopic()
		topic.Topic, topic.Partitions = t.name, t.partitions
		out.Topics = append(out.Topics, topic)
	}
	return out.AppendTo(nil)
}

// Heartbeat handles a Heartbeat request of the classic protocol. REBALANCE_IN_PROGRESS tells the
// client to rejoin.
func (mgr *Manager) Heartbeat(ctx context.Context, client Client, req *kmsg.HeartbeatRequest) *kmsg.HeartbeatResponse {
	resp := kmsg.NewPtrHeartbeatResponse()
	if !client.Authorized(samsa.OpJoin, "", req.Group) {
		resp.ErrorCode = errcode.GroupAuthorizationFailed
		return resp
	}
	if p := mgr.findGroupProxy(req.Group); p != nil {
		resp.ErrorCode = p.handleHeartbeat(req)
		return resp
	}
	m := mgr.extendMemberSession(req.MemberID, req.Group)
	if m == nil {
		resp.ErrorCode = mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID)
		return resp
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case req.Generation != m.classic.generation:
		resp.ErrorCode = errcode.IllegalGeneration
	case m.needsRejoin():
		resp.ErrorCode = errcode.RebalanceInProgress
	}
	return resp
}

// LeaveGroup handles a LeaveGroup request, which names one member before version 3 and a list of
// members since.
func (mgr *Manager) LeaveGroup(ctx context.Context, client Client, req *kmsg.LeaveGroupRequest) *kmsg.LeaveGroupResponse {
	resp := kmsg.NewPtrLeaveGroupResponse()
	if !client.Authorized(samsa.OpJoin, "", req.Group) {
		resp.ErrorCode = errcode.GroupAuthorizationFailed
		return resp
	}
	if req.Version < 3 {
		resp.ErrorCode = mgr.removeMemberFromGroup(ctx, req.Group, req.MemberID, nil)
	}
	for _, member := range req.Members {
		result := kmsg.NewLeaveGroupResponseMember()
		result.MemberID = member.MemberID
		result.InstanceID = member.InstanceID
		result.ErrorCode = mgr.removeMemberFromGroup(ctx, req.Group, member.MemberID, member.InstanceID)
		resp.Members = append(resp.Members, result)
	}
	return resp
}

// removeMemberFromGroup removes a member from its group permanently. Admin tools identify a static
// member by its instance ID alone.
func (mgr *Manager) removeMemberFromGroup(ctx context.Context, groupID, id string, instance *string) int16 {
	if p := mgr.findGroupProxy(groupID); p != nil {
		return p.handleLeaveGroup(id, instance)
	}
	if id == "" && instance != nil {
		holder, err := mgr.fetchMemberByInstanceID(ctx, groupID, *instance)
		if err != nil {
			return errcode.CoordinatorNotAvailable
		}
		id = holder.ID
	}
	m := mgr.extendMemberSession(id, groupID)
	switch {
	case m == nil && mgr.isMemberIDFromOtherListener(id):
		mgr.removeMemberAtCoordinator(mgr.ctx, groupID, id, group.Leave)
		return 0
	case m == nil:
		return errcode.UnknownMemberID
	}
	m.removePreFailoverMember(mgr.ctx)
	m.leaveGroup(leaveTimeout)
	return 0
}
