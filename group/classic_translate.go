package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// While the coordinator assigns, it presents the group to each classic client as if another client
// were the leader. Kafka serves classic clients in a consumer group in the same way.
//
//	Join       reports the partitions that the client still owns, and reconciles the member
//	Sync       returns the partitions that the client may own now
//	Heartbeat  tells the client to rejoin if its member can be reconciled further
//
// A client's generation is its member epoch, which changes only when it joins.

// consumerProtocolType is the protocol type of classic clients that share partitions.
const consumerProtocolType = "consumer"

// translate handles the request of a classic client in a group in which the coordinator assigns.
func (c *Coordinator) translate(r *classic.Request) classic.Response {
	switch r.Op {
	case classic.Join:
		return c.translateJoin(r)
	case classic.Leave:
		return c.translateLeave(r.Leaving)
	case classic.Commit:
		return c.translateCommit(r)
	case classic.Sync, classic.Heartbeat:
		return c.translateInGeneration(r)
	}
	return classic.Response{Error: classic.InvalidRequest}
}

// translateInGeneration handles a Sync or Heartbeat, and extends the sender's session.
func (c *Coordinator) translateInGeneration(r *classic.Request) classic.Response {
	m, err := c.knownClient(r.Member.Identity)
	switch {
	case err != 0:
		return classic.Response{Error: err}
	case m.classic != nil && MemberEpoch(r.Generation) != m.currentAssignment.Epoch:
		return classic.Response{Error: classic.IllegalGeneration}
	}
	m.sessionDeadline = c.now.Add(c.sessionTimeout(m))
	switch {
	case m.classic != nil && r.Op == classic.Sync:
		return c.translateSync(m, r)
	case m.classic != nil && !c.canReconcile(m):
		return classic.Response{}
	case m.revokeDeadline.IsZero():
		m.revokeDeadline = c.newRevokeDeadline(m)
	}
	return classic.Response{Error: classic.RebalanceInProgress}
}

// knownClient returns the member of a classic client, or an error code. That member may still be
// the proxy that an earlier release ran for the client. Its next Join takes the proxy's place.
func (c *Coordinator) knownClient(id classic.Identity) (*member, classic.Error) {
	m, err := c.knownMember(id)
	if m != nil && m.classic == nil && !classic.IsProxyID(id.ID) {
		return nil, classic.UnknownMemberID
	}
	return m, err
}

// knownMember returns the running member with an identity, or an error code.
func (c *Coordinator) knownMember(id classic.Identity) (*member, classic.Error) {
	m := c.members[id.ID]
	if id.Instance != "" && (m == nil || m.instanceID() != id.Instance) {
		switch holder := c.memberByInstanceID(id.Instance); {
		case holder == nil:
			return nil, classic.UnknownMemberID
		case holder != m:
			return nil, classic.FencedInstanceID
		}
	}
	if m == nil || m.options.Away {
		return nil, classic.UnknownMemberID
	}
	return m, 0
}

// canReconcile reports whether a Join would bring the member closer to its target.
func (c *Coordinator) canReconcile(m *member) bool {
	cur := m.currentAssignment
	return cur.Epoch != MemberEpoch(c.targetEpoch) || cur.State == Unrevoked ||
		slices.ContainsFunc(m.targetAssignment, func(id partition.ID) bool { return c.memberIDByPartition[id] == "" })
}

func (c *Coordinator) translateJoin(r *classic.Request) classic.Response {
	client := r.Member
	switch {
	case !client.Subscription.Translatable || len(client.Protocols) == 0:
		return classic.Response{Error: classic.InconsistentGroupProtocol}
	case !classic.Fits(c.classicMembers(), &client):
		return classic.Response{Error: classic.GroupMaxSizeReached}
	case client.ID == "" && c.members[r.NewID] != nil: // the listener has retried the request
		client.ID = r.NewID
	case client.ID == "" && c.classic.RequireID(c.now, r):
		return classic.Response{Error: classic.MemberIDRequired, MemberID: r.NewID}
	case client.ID == "":
		client.ID = r.NewID
		if code := c.takeOverInstanceID(client.Identity); code != partition.OK {
			return classic.Response{Code: code}
		}
	case client.Instance == "" && c.classic.TakePendingID(client.ID):
	default:
		m, err := c.knownClient(client.Identity)
		if err != 0 {
			return classic.Response{Error: err}
		}
		client.Instance = m.instanceID()
	}
	m := c.getOrCreateMember(client.ID)
	c.completeDelayedHeartbeat(m, HeartbeatResponse{Code: partition.FencedMember}) // of the client's proxy
	record, assignor := m.record, m.options.Assignor
	c.updateGroupRecord(r.Seen, 0)
	c.writeClassicMember(m, &client)
	if record.Member == "" || !slices.Equal(record.Topics, m.record.Topics) || assignor != m.options.Assignor {
		c.needsRebalance = true
	}
	c.updateTargetAssignment()
	c.reconcileClient(m)
	return classic.Response{MemberID: client.ID, Generation: int32(m.currentAssignment.Epoch), ProtocolType: consumerProtocolType, Protocol: client.Protocols[0].Name}
}

// takeOverInstanceID transfers the partitions of an instance ID to a new client. A classic client
// stops without leaving, so its successor simply fences it. Any other member must have stopped.
func (c *Coordinator) takeOverInstanceID(id classic.Identity) partition.Code {
	holder := c.memberByInstanceID(id.Instance)
	if id.Instance == "" || holder == nil {
		return partition.OK
	}
	claim := &HeartbeatRequest{Member: id.ID, Instance: id.Instance}
	if holder.classic == nil && !classic.IsProxyID(holder.record.Member) {
		if code := c.claimInstanceID(claim); code != partition.OK {
			return code
		}
	}
	c.completeDelayedHeartbeat(holder, HeartbeatResponse{Code: partition.FencedMember})
	c.replaceStaticMember(claim)
	return partition.OK
}

// reconcileClient moves a joining client as far towards its target as the partitions that it still
// owns allow. It must then send Sync, or release those partitions, within its rebalance timeout.
func (c *Coordinator) reconcileClient(m *member) {
	owned := sortedPartitionSet(m.classic.Subscription.Owned)
	for version := Version(-1); version != m.currentAssignment.Version; {
		version = m.currentAssignment.Version
		m.reportedOwnedPartitions, m.ownedPartitionsUnknown = owned, false
		c.reconcileMember(m)
	}
	m.sessionDeadline, m.awaitingSync = c.now.Add(c.sessionTimeout(m)), true
	if m.currentAssignment.State != Unrevoked || m.revokeDeadline.IsZero() {
		m.revokeDeadline = c.newRevokeDeadline(m)
	}
}

func (c *Coordinator) translateSync(m *member, r *classic.Request) classic.Response {
	if r.ProtocolType != "" && r.ProtocolType != consumerProtocolType {
		return classic.Response{Error: classic.InconsistentGroupProtocol}
	}
	if m.awaitingSync && m.currentAssignment.State != Unrevoked {
		m.revokeDeadline = time.Time{}
	}
	m.awaitingSync = false
	resp := classic.Response{ProtocolType: consumerProtocolType, Protocol: r.Protocol, Translated: true, Version: m.classic.Subscription.Version}
	partitions := make(map[partition.UUID][]int32)
	for _, p := range m.currentAssignment.Assigned {
		partitions[p.ID.Topic] = append(partitions[p.ID.Topic], int32(p.ID.Partition))
	}
	for _, t := range c.topics {
		// A member that is in the middle of a revocation still holds the topics that it has just left.
		if _, subscribed := slices.BinarySearch(m.record.Topics, t.Name); subscribed && partitions[t.ID] != nil {
			resp.Assignment.Topics = append(resp.Assignment.Topics, classic.TopicPartitions{Topic: t.Name, Partitions: partitions[t.ID]})
		}
	}
	return resp
}

// translateCommit also serves a client whose proxy is at another listener, because it has just
// failed over. Such a client may lag behind its member's epoch.
func (c *Coordinator) translateCommit(r *classic.Request) classic.Response {
	m, err := c.knownMember(r.Member.Identity)
	if err != 0 {
		return classic.Response{Error: err}
	}
	epoch := MemberEpoch(r.Generation)
	switch {
	case epoch == m.currentAssignment.Epoch:
		return c.commitForClient(m, r, offsets.CommitAny)
	case m.classic != nil:
		return classic.Response{Error: classic.IllegalGeneration}
	case classic.IsProxyID(r.Member.ID) && epoch > Join && epoch < m.currentAssignment.Epoch:
		// The generation is the proxy's epoch at the client's Join, but its Sync may have returned
		// partitions from a later epoch.
		current := *r
		epoch, current.Generation = m.currentAssignment.Epoch, int32(m.currentAssignment.Epoch)
		r = &current
	}
	if slices.ContainsFunc(r.Commits, func(p offsets.PartitionCommit) bool { return !m.mayCommit(p.ID, epoch) }) {
		if classic.IsProxyID(r.Member.ID) {
			return classic.Response{Error: classic.IllegalGeneration}
		}
		return classic.Response{Error: classic.StaleMemberEpoch}
	}
	return c.commitForClient(m, r, offsets.CommitHeld)
}

// translateLeave removes members of any protocol, as admin clients expect.
func (c *Coordinator) translateLeave(leaving []classic.Identity) classic.Response {
	errs := make([]classic.Error, len(leaving))
	for i, id := range leaving {
		var m *member
		switch {
		case c.classic.TakePendingID(id.ID):
		case id.ID != "" || id.Instance == "":
			m, errs[i] = c.knownMember(id)
		default:
			if m = c.memberByInstanceID(id.Instance); m == nil {
				errs[i] = classic.UnknownMemberID
			}
		}
		if m != nil {
			c.removeMember(m)
		}
	}
	return classic.Response{Left: errs}
}
