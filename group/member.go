package group

import (
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/partition"
)

// member is the coordinator's state for one group member.
type member struct {
	// Durable state, rebuilt from the records.
	record            MemberRecord
	options           OptionsRecord
	targetAssignment  []partition.ID
	currentAssignment CurrentRecord
	classic           *classic.Member // nil unless the member is a classic client

	// In-memory state, which a new coordinator does not inherit.
	heartbeatSequence       int64          // sequence number of the latest heartbeat; at least record.Joined
	commitSequence          int64          // sequence number of the latest commit
	sessionDeadline         time.Time      // the member is fenced at this time unless it sends a heartbeat
	revokeDeadline          time.Time      // the member is fenced at this time if still Unrevoked; else zero
	reportedOwnedPartitions []partition.ID // partitions that the member reported as owned at currentAssignment.Version
	ownedPartitionsUnknown  bool           // the member has not reported them yet, so it may own any
	delayedHeartbeat        *delayedHeartbeat
	parkedHeartbeats        int              // while it is positive, no deadline applies; see parking.go
	instanceIDClaimants     map[string]int   // by member ID; see claimInstanceID
	awaitingSync            bool             // the classic client has joined, but not yet fetched its assignment
	diagnostics             string           // from the latest heartbeat
	reportedHost            string           // from the latest heartbeat
	spec                    subscriptionSpec // from the latest heartbeat
	incremental, stopping   bool             // from the latest heartbeat
}

// instanceID returns the member's static instance ID, if it has one.
func (m *member) instanceID() string {
	if m.classic != nil {
		return m.classic.Instance
	}
	return m.options.Instance
}

// A delayedHeartbeat is a heartbeat whose response is held back until the member's assignment
// changes or the heartbeat interval ends.
type delayedHeartbeat struct {
	requestToken           uint64
	assignmentVersion      Version   // assignment version in the request
	assignmentAcknowledged bool      // assignmentVersion was current, so the member may be reconciled further
	wroteMemberRecord      bool      // the request changed the member's record, which the response confirms
	deadline               time.Time // when to respond even if nothing has changed
}

// mayOwnAnyPartition reports whether the member may still own any of the partitions.
func (m *member) mayOwnAnyPartition(ids []AssignedPartition) bool {
	return slices.ContainsFunc(ids, func(g AssignedPartition) bool {
		return m.ownedPartitionsUnknown || containsPartition(m.reportedOwnedPartitions, g.ID)
	})
}

// acceptsPartitions is false for a member that is stopping. A static one holds its partitions for its successor.
func (m *member) acceptsPartitions() bool { return !m.stopping || m.options.Instance != "" }

// mayCommit reports whether the member may commit to the partition with the given epoch. It may if
// it has held the partition continuously since that epoch.
func (m *member) mayCommit(id partition.ID, epoch MemberEpoch) bool {
	since := func(g AssignedPartition) bool { return g.ID == id && g.Epoch <= epoch }
	assigned := m.currentAssignment.Assigned
	i, found := slices.BinarySearchFunc(assigned, AssignedPartition{ID: id}, compareAssignedPartitions)
	if found { // otherwise scan, because the stored format does not promise an order
		assigned = assigned[i : i+1]
	}
	return epoch <= m.currentAssignment.Epoch &&
		(slices.ContainsFunc(assigned, since) || slices.ContainsFunc(m.currentAssignment.Pending, since))
}

// sessionTimeout returns how long the member may go without a heartbeat.
func (c *Coordinator) sessionTimeout(m *member) time.Duration {
	return millisOrDefault(m.record.SessionMs, c.cfg.Session)
}

// newRevokeDeadline returns when to fence a member that is asked now to revoke partitions. The
// member itself allows only the rebalance timeout. If the response is lost, however, it does not
// learn of the revocation, and may keep consuming until its lease expires.
//
// A stopping member has no deadline. It limits its own stop, which may take longer than a rebalance.
func (c *Coordinator) newRevokeDeadline(m *member) time.Time {
	if m.stopping {
		return time.Time{}
	}
	return c.now.Add(max(c.rebalanceTimeout(m), c.sessionTimeout(m)))
}

// rebalanceTimeout returns how long the member may take to revoke partitions.
func (c *Coordinator) rebalanceTimeout(m *member) time.Duration {
	return millisOrDefault(m.record.RebalanceMs, c.cfg.Rebalance)
}

// heartbeatInterval returns how long the member's heartbeats are delayed. Three intervals fit into
// the session timeout and into the rebalance timeout.
func (c *Coordinator) heartbeatInterval(m *member) time.Duration {
	return max(min(c.cfg.Interval, c.sessionTimeout(m)/3, c.rebalanceTimeout(m)/3).Truncate(time.Millisecond), time.Millisecond)
}

func millisOrDefault(ms int32, fallback time.Duration) time.Duration {
	if ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	return fallback
}

// handleHeartbeat validates a heartbeat and dispatches it by sequence number and epoch.
func (c *Coordinator) handleHeartbeat(token uint64, r *HeartbeatRequest) {
	m := c.members[r.Member]
	code := c.validateHeartbeat(r)
	switch {
	case code != partition.OK:
	case m != nil && m.classic != nil:
		c.handleHeartbeatForClassicMember(token, m, r)
		return
	case m == nil && r.Epoch == Join && c.refusesOtherProtocols():
		c.stepOutput.Refused = strings.TrimSpace(r.Client + " " + r.Member)
		c.reply(token, HeartbeatResponse{Code: partition.Unsupported, Reason: refusalReason})
		return
	}
	if code == partition.OK && r.Epoch == Join && r.Instance != "" {
		code = c.claimInstanceID(r)
	}
	if code != partition.OK {
		c.rejectHeartbeat(token, code)
		return
	}
	switch {
	case r.Home.processExited(c.brokers):
		c.rejectHeartbeat(token, partition.FencedMember) // a late request from a process that has ended
	case m == nil && r.Epoch == Join:
		c.leaveClassicMode()
		tookOver := c.replaceStaticMember(r)
		c.handleJoin(token, c.getOrCreateMember(r.Member), r, tookOver)
	case m == nil:
		c.rejectHeartbeat(token, partition.UnknownMember)
	case r.Sequence < m.heartbeatSequence:
		// The request is late. Newer requests may have contradicted it, so ignore it.
		c.stepOutput.Replies = append(c.stepOutput.Replies, Reply{Token: token, Response: HeartbeatResponse{Epoch: r.Epoch}, AtOnce: true})
	case r.Sequence == m.heartbeatSequence:
		c.reply(token, c.heartbeatResponse(m, r.Version)) // duplicate request
	case r.Epoch == LeaveForNow && m.options.Instance != "":
		m.heartbeatSequence = r.Sequence
		c.markStaticMemberStopped(m, c.sessionTimeout(m))
		c.reply(token, HeartbeatResponse{Epoch: Leave})
	case r.Epoch < Join:
		c.removeMember(m)
		c.reply(token, HeartbeatResponse{Epoch: Leave})
	case r.Epoch == Join:
		c.resetForRejoin(m)
		c.handleJoin(token, m, r, false)
	case !m.acceptsEpoch(r) || m.options.Away:
		c.rejectHeartbeat(token, partition.FencedMember)
	default:
		c.handleRegularHeartbeat(token, m, r)
	}
}

// validateHeartbeat rejects requests that are invalid regardless of the group's state.
func (c *Coordinator) validateHeartbeat(r *HeartbeatRequest) partition.Code {
	switch {
	case r.Group == "" || r.Member == "" || len(r.Group) > maxDecodedNameBytes || len(r.Member) > maxDecodedNameBytes:
		return partition.Malformed
	case r.Sequence < 1 || r.Epoch == Join && r.Topics == nil || len(r.Topics) > maxTopics:
		return partition.Malformed
	case r.Epoch < LeaveForNow || r.Epoch == Join && c.cfg.assignorByName(r.Assignor) == nil:
		return partition.Unsupported
	}
	return partition.OK
}

// acceptsEpoch reports whether the request has the member's current epoch. The previous epoch is
// accepted too, if the member reports no partitions beyond those that it holds, because the
// response with the current epoch may have been lost. A request cannot be two epochs behind,
// because a member gets a new epoch only after it has confirmed the last one.
func (m *member) acceptsEpoch(r *HeartbeatRequest) bool {
	if r.Epoch == m.currentAssignment.Epoch {
		return true
	}
	held := unionPartitions(partitionIDs(m.currentAssignment.Assigned), partitionIDs(m.currentAssignment.Pending))
	return r.Epoch == m.currentAssignment.Previous && r.Owned != nil && len(subtractPartitions(sortedPartitionSet(r.Owned), held)) == 0
}

// resetForRejoin resets an existing member that joins again. Its partitions are freed immediately,
// and its earlier requests become invalid.
func (c *Coordinator) resetForRejoin(m *member) {
	c.completeDelayedHeartbeat(m, HeartbeatResponse{Epoch: m.currentAssignment.Epoch})
	c.writeRecord(CurrentRecord{Member: m.record.Member, Version: m.currentAssignment.Version + 1})
}

// handleJoin adds a member to the group. It increments the group epoch even for an existing member,
// so that the member's new epochs exceed all its old ones. The exception is a member that takes
// over a static instance with the same topics and assignor: it inherits the assignment without a
// rebalance.
func (c *Coordinator) handleJoin(token uint64, m *member, r *HeartbeatRequest, tookOver bool) {
	c.updateGroupRecord(r.Seen, r.RetentionMs)
	rec := c.mergeMemberRecord(MemberRecord{Member: r.Member}, r)
	rec.Joined = r.Sequence
	options := OptionsRecord{Member: r.Member, Instance: r.Instance, Assignor: canonicalAssignorName(r.Assignor)}
	if !tookOver || !slices.Equal(rec.Topics, m.record.Topics) || options.Assignor != m.options.Assignor {
		c.needsRebalance = true
	}
	c.writeRecord(rec)
	c.writeMemberOptions(m, options)
	m.heartbeatSequence, m.commitSequence = r.Sequence, 0
	m.sessionDeadline, m.revokeDeadline = c.now.Add(c.sessionTimeout(m)), time.Time{}
	m.reportedOwnedPartitions, m.ownedPartitionsUnknown, m.instanceIDClaimants = nil, false, nil
	m.reportedHost = r.Host
	c.updateSubscriptionSpec(m, r)
	c.updateHandoverMode(m, r)
	// No assignment has version -1, so the response to a join always includes the assignment.
	m.delayedHeartbeat = &delayedHeartbeat{requestToken: token, assignmentVersion: -1, assignmentAcknowledged: true}
}

// mergeMemberRecord returns rec updated with the member's settings from the request.
func (c *Coordinator) mergeMemberRecord(rec MemberRecord, r *HeartbeatRequest) MemberRecord {
	if r.Topics == nil {
		return rec
	}
	topics := slices.Clone(r.Topics)
	slices.Sort(topics)
	rec.Topics = slices.Compact(topics)
	rec.Rack, rec.Client, rec.Home = r.Rack, r.Client, r.Home
	if r.SessionMs >= 0 {
		rec.SessionMs = r.SessionMs
	}
	if r.RebalanceMs >= 0 {
		rec.RebalanceMs = r.RebalanceMs
	}
	return rec
}

// handleRegularHeartbeat handles a heartbeat with a valid epoch that is neither a join nor a leave.
func (c *Coordinator) handleRegularHeartbeat(token uint64, m *member, r *HeartbeatRequest) {
	c.completeDelayedHeartbeat(m, HeartbeatResponse{Epoch: m.currentAssignment.Epoch})
	m.diagnostics = r.Diagnostics
	m.reportedHost = r.Host
	c.updateSubscriptionSpec(m, r)
	c.updateHandoverMode(m, r)
	rec := c.mergeMemberRecord(m.record, r)
	if !slices.Equal(rec.Topics, m.record.Topics) {
		c.needsRebalance = true
	}
	wrote := !equalMemberRecords(rec, m.record)
	if wrote {
		c.writeRecord(rec)
	}
	m.heartbeatSequence = r.Sequence
	m.sessionDeadline = c.now.Add(c.sessionTimeout(m))
	m.countHeartbeatAgainstInstanceIDClaims()
	if m.incremental && r.Owned != nil && r.Version != m.currentAssignment.Version {
		c.dropReleasedPartitions(m, r.Owned)
	}
	p := &delayedHeartbeat{
		requestToken: token, assignmentVersion: r.Version, assignmentAcknowledged: r.Version == m.currentAssignment.Version, wroteMemberRecord: wrote,
		deadline: c.now.Add(c.heartbeatInterval(m)),
	}
	m.delayedHeartbeat = p
	switch {
	case p.assignmentAcknowledged && r.Owned != nil:
		m.reportedOwnedPartitions, m.ownedPartitionsUnknown = sortedPartitionSet(r.Owned), false
	case !p.assignmentAcknowledged && m.currentAssignment.State == Unrevoked:
		// The member learns of the revocation only now, so restart its deadline.
		m.revokeDeadline = c.newRevokeDeadline(m)
	}
}

// updateHandoverMode applies the request's Incremental and Stopping.
func (c *Coordinator) updateHandoverMode(m *member, r *HeartbeatRequest) {
	m.incremental, m.stopping = r.Incremental, r.Stopping
	if m.stopping {
		m.revokeDeadline = time.Time{}
	}
	if !m.acceptsPartitions() && len(m.targetAssignment) > 0 {
		c.needsRebalance = true
	}
}

// heartbeatResponse builds the response for a member that has applied the given assignment version.
func (c *Coordinator) heartbeatResponse(m *member, version Version) HeartbeatResponse {
	r := HeartbeatResponse{
		Epoch:      m.currentAssignment.Epoch,
		IntervalMs: int32(c.heartbeatInterval(m).Milliseconds()),
		SessionMs:  int32(c.sessionTimeout(m).Milliseconds()),

		Incremental: m.incremental,
	}
	if m.currentAssignment.State == Unrevoked && !m.stopping {
		r.RebalanceMs = int32(c.rebalanceTimeout(m).Milliseconds())
	}
	if version != m.currentAssignment.Version {
		r.Assignment = &Assignment{Version: m.currentAssignment.Version, Partitions: partitionIDs(m.currentAssignment.Assigned)}
	}
	return r
}

// completeDelayedHeartbeat replies to the member's delayed heartbeat, if it has one.
func (c *Coordinator) completeDelayedHeartbeat(m *member, r HeartbeatResponse) {
	if p := m.delayedHeartbeat; p != nil {
		empty := r.Code == partition.OK && r.Assignment == nil && !p.wroteMemberRecord
		c.stepOutput.Replies = append(c.stepOutput.Replies, Reply{Token: p.requestToken, Response: r, AtOnce: empty})
		m.delayedHeartbeat = nil
	}
}

// removeMember removes a member that has left or is being fenced, and frees its partitions.
func (c *Coordinator) removeMember(m *member) {
	c.completeDelayedHeartbeat(m, HeartbeatResponse{Code: partition.FencedMember})
	c.writeMemberTombstones(m)
	c.needsRebalance = true
}

// writeMemberTombstones deletes all of a member's records.
func (c *Coordinator) writeMemberTombstones(m *member) {
	c.noteDeparture()
	id := m.record.Member
	if m.classic != nil {
		c.writeRecord(classicMemberRecord{id: id})
	}
	c.writeMemberOptions(m, OptionsRecord{Member: id})
	c.writeRecord(CurrentRecord{Gone: true, Member: id})
	c.writeRecord(TargetRecord{Gone: true, Member: id})
	c.writeRecord(MemberRecord{Gone: true, Member: id})
}

func equalMemberRecords(a, b MemberRecord) bool {
	return a.Joined == b.Joined && slices.Equal(a.Topics, b.Topics) && a.SessionMs == b.SessionMs &&
		a.RebalanceMs == b.RebalanceMs && a.Rack == b.Rack && a.Client == b.Client && a.Home == b.Home
}

// partitionIDs returns the IDs of the partitions as a sorted set.
func partitionIDs(assigned []AssignedPartition) []partition.ID {
	set := make([]partition.ID, 0, len(assigned))
	for _, g := range assigned {
		set = append(set, g.ID)
	}
	return sortIntoSet(set)
}
