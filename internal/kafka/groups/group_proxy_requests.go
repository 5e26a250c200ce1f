package groups

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/offsets"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// needsClientAssignment reports whether the joining client needs a client-assigned group, because
// it is not a consumer or the coordinator has none of its assignors.
func needsClientAssignment(req *kmsg.JoinGroupRequest) bool {
	if req.ProtocolType != consumerProtocolType {
		return true
	}
	for _, p := range req.Protocols {
		if coordinatorHasAssignor(p.Name) {
			return false
		}
	}
	return true
}

// joinClassicGroup handles JoinGroup for a client-assigned group. It blocks until the join phase
// ends.
func (mgr *Manager) joinClassicGroup(ctx context.Context, client Client, req *kmsg.JoinGroupRequest, resp *kmsg.JoinGroupResponse) *kmsg.JoinGroupResponse {
	p, code := mgr.findOrCreateGroupProxy(req.Group, req.ProtocolType)
	if code != 0 {
		resp.ErrorCode = code
		return resp
	}
	m := &classicMember{
		id:               req.MemberID,
		clientID:         client.ID(),
		clientHost:       client.Host(),
		sessionTimeout:   time.Duration(req.SessionTimeoutMillis) * time.Millisecond,
		rebalanceTimeout: time.Duration(max(req.RebalanceTimeoutMillis, req.SessionTimeoutMillis)) * time.Millisecond,
		protocols:        req.Protocols,
	}
	if req.InstanceID != nil {
		m.instanceID = *req.InstanceID
	}
	var pending <-chan rebalanceResult
	resp.ErrorCode = p.withGroupLocked(func(now time.Time, g *classicGroup) int16 {
		initialDelay, known := initialRebalanceDelay, m.id == "" || g.memberByID(m.id) != nil || p.pendingMemberIDs[m.id]
		switch holder := g.memberByInstanceID(m.instanceID); {
		case m.id != "" && holder != nil && holder.id != m.id:
			return errcode.FencedInstanceID
		case !known && mgr.isMemberIDFromOtherListener(m.id): // the group has moved here from another listener
			initialDelay = failoverRebalanceDelay
		case !known:
			return errcode.UnknownMemberID
		case m.id == "":
			// KIP-394: a client that gives up must not leave a member behind.
			if m.id = mgr.newMemberID(); req.Version >= 4 && m.instanceID == "" && len(p.pendingMemberIDs) < maxPendingMemberIDs {
				p.pendingMemberIDs[m.id] = true
				return errcode.MemberIDRequired
			}
		}
		delete(p.pendingMemberIDs, m.id)
		pending = g.handleJoinGroup(now, req.ProtocolType, m, initialDelay)
		return 0
	})
	resp.MemberID = m.id
	if resp.ErrorCode != 0 {
		return resp
	}
	result := awaitRebalance(ctx, client, pending)
	if resp.ErrorCode = result.errorCode; result.errorCode == 0 {
		resp.Generation = result.generation
		resp.Protocol = &result.protocol
		resp.ProtocolType = &req.ProtocolType
		resp.LeaderID = result.leaderID
		resp.Members = result.members
	}
	return resp
}

// syncClassicGroup handles SyncGroup for a client-assigned group. It blocks until the leader has
// sent the assignments.
func (mgr *Manager) syncClassicGroup(ctx context.Context, client Client, p *groupProxy, req *kmsg.SyncGroupRequest, resp *kmsg.SyncGroupResponse) *kmsg.SyncGroupResponse {
	var pending <-chan rebalanceResult
	resp.ErrorCode = p.withGroupLocked(func(now time.Time, g *classicGroup) int16 {
		code := g.validateMember(req.MemberID, emptyIfNil(req.InstanceID), req.Generation)
		if code == 0 {
			pending = g.handleSyncGroup(now, req.MemberID, req.GroupAssignment)
		}
		return code
	})
	if resp.ErrorCode == 0 {
		result := awaitRebalance(ctx, client, pending)
		p.commitMu.Lock() // the member fetches offsets next, so wait for commits of the previous generation
		resp.ErrorCode, resp.MemberAssignment = result.errorCode, result.assignment
		p.commitMu.Unlock()
	}
	return resp
}

// handleHeartbeat handles Heartbeat for a client-assigned group, and returns the error code.
func (p *groupProxy) handleHeartbeat(req *kmsg.HeartbeatRequest) int16 {
	return p.withGroupLocked(func(now time.Time, g *classicGroup) int16 {
		code := g.validateMember(req.MemberID, emptyIfNil(req.InstanceID), req.Generation)
		if code == 0 {
			g.memberByID(req.MemberID).lastSeen = now
			if g.state == statePreparingRebalance {
				code = errcode.RebalanceInProgress
			}
		}
		return code
	})
}

// handleLeaveGroup removes a member from a client-assigned group. When the last member leaves, the
// proxy leaves the Samsa group.
func (p *groupProxy) handleLeaveGroup(id string, instance *string) int16 {
	last := false
	code := p.withGroupLocked(func(now time.Time, g *classicGroup) int16 {
		if holder := g.memberByInstanceID(emptyIfNil(instance)); id == "" && holder != nil {
			id = holder.id
		}
		if g.memberByID(id) == nil {
			return errcode.UnknownMemberID
		}
		g.removeMemberAndRebalance(now, id)
		last = len(g.members) == 0
		return 0
	})
	if last {
		p.close(errcode.NotCoordinator)
		p.member.leaveGroup(leaveTimeout)
	}
	return code
}

// handleOffsetCommit validates a member's offset commit, makes sure that the proxy holds the
// partitions, and calls send.
func (p *groupProxy) handleOffsetCommit(ctx context.Context, req *kmsg.OffsetCommitRequest, commits []offsets.PartitionCommit, send func() int16) int16 {
	p.commitMu.RLock()
	defer p.commitMu.RUnlock()
	code := p.withGroupLocked(func(now time.Time, g *classicGroup) int16 {
		code := g.validateMember(req.MemberID, emptyIfNil(req.InstanceID), req.Generation)
		if code == 0 {
			g.memberByID(req.MemberID).lastSeen = now
			if g.state == stateCompletingRebalance { // the partitions may have a new owner by now
				code = errcode.RebalanceInProgress
			}
		}
		return code
	})
	if code == 0 {
		code = p.acquirePartitions(ctx, commits)
	}
	if code == 0 {
		code = send()
	}
	return code
}

// awaitRebalance waits for the result of a JoinGroup or SyncGroup request. That can take minutes,
// so it first releases the request's memory. maxGroupMetadataBytes limits what the group retains.
func awaitRebalance(ctx context.Context, client Client, pending <-chan rebalanceResult) rebalanceResult {
	client.ReleaseMemory()
	select {
	case result := <-pending:
		return result
	case <-ctx.Done():
		return rebalanceResult{errorCode: errcode.NotCoordinator}
	}
}
