package group

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// Static membership (KIP-345). A member may have an instance ID, which the application keeps across
// restarts. When such a member leaves temporarily, its partitions are reserved until its session
// would have timed out. The next member with that instance ID takes them over immediately, without
// a rebalance.
//
// An instance ID belongs to one member at a time. A second member is rejected while the first may
// be alive: with UnreleasedInstance while that is uncertain, and with FencedInstance once a new
// heartbeat has proved the first one alive.

// instanceIDTakeoverGrace is how long the partitions of a timed-out static member stay reserved for
// a member that has already claimed its instance ID. The claimant retries at least once in that
// time.
const instanceIDTakeoverGrace = 2 * maxRetryBackoff

// maxInstanceIDClaimants limits the number of claimants that are tracked per instance ID.
const maxInstanceIDClaimants = 100

// memberByInstanceID returns the member with the given instance ID, or nil.
func (c *Coordinator) memberByInstanceID(instance string) *member {
	for _, id := range c.memberIDs {
		if m := c.members[id]; m.instanceID() == instance {
			return m
		}
	}
	return nil
}

// claimInstanceID decides whether a member may join with its instance ID. If another member has the
// ID, that member's instanceIDClaimants map counts how many more of its heartbeats are needed to
// prove it alive. A heartbeat that is already in flight proves nothing, because its sender may have
// died since.
func (c *Coordinator) claimInstanceID(r *HeartbeatRequest) partition.Code {
	m := c.memberByInstanceID(r.Instance)
	switch {
	case m == nil || m.record.Member == r.Member:
		return partition.OK
	case m.options.Away && c.members[r.Member] == nil:
		return partition.OK
	}
	missing, known := m.instanceIDClaimants[r.Member]
	switch {
	case known && missing == 0:
		delete(m.instanceIDClaimants, r.Member)
		return partition.FencedInstance
	case known:
		return partition.UnreleasedInstance
	case len(m.instanceIDClaimants) >= maxInstanceIDClaimants || m.instanceIDClaimants == nil:
		m.instanceIDClaimants = make(map[string]int)
	}
	m.instanceIDClaimants[r.Member] = 2
	if m.delayedHeartbeat != nil { // no heartbeat is in flight, and responding prompts the next one
		m.instanceIDClaimants[r.Member] = 1
		c.completeDelayedHeartbeat(m, c.heartbeatResponse(m, m.delayedHeartbeat.assignmentVersion))
	}
	return partition.UnreleasedInstance
}

// countHeartbeatAgainstInstanceIDClaims counts a heartbeat of the member against every claim on its
// instance ID.
func (m *member) countHeartbeatAgainstInstanceIDClaims() {
	for id, missing := range m.instanceIDClaimants {
		m.instanceIDClaimants[id] = max(missing-1, 0)
	}
}

// hasInstanceIDClaimants reports whether another member is waiting for this member's instance ID.
func (m *member) hasInstanceIDClaimants() bool {
	return len(m.instanceIDClaimants) > 0 && !m.options.Away
}

// markStaticMemberStopped records that a static member has stopped and owns nothing. Its partitions
// stay reserved for its instance ID for the given time.
func (c *Coordinator) markStaticMemberStopped(m *member, wait time.Duration) {
	c.completeDelayedHeartbeat(m, HeartbeatResponse{Code: partition.FencedMember})
	options := m.options
	options.Away = true
	c.writeMemberOptions(m, options)
	m.reportedOwnedPartitions, m.ownedPartitionsUnknown, m.instanceIDClaimants = nil, false, nil
	m.sessionDeadline, m.revokeDeadline = c.now.Add(wait), time.Time{}
}

// replaceStaticMember transfers the state of the instance ID's previous member to the joining
// member, and reports whether there was a previous member.
func (c *Coordinator) replaceStaticMember(r *HeartbeatRequest) bool {
	old := c.memberByInstanceID(r.Instance)
	if r.Instance == "" || old == nil {
		return false
	}
	record, options, current := old.record, old.options, old.currentAssignment
	target := TargetRecord{Member: r.Member, Partitions: old.targetAssignment}
	c.writeMemberTombstones(old)
	record.Member, options.Member, current.Member = r.Member, r.Member, r.Member
	current.Version++
	m := c.getOrCreateMember(r.Member)
	options.Away = true                   // even for a classic client, so that the join changes the options
	m.record, m.options = record, options // the join writes these two records
	c.writeRecord(target)
	c.writeRecord(current)
	return true
}

// writeMemberOptions writes a member's options if they have changed. Empty options are written as a
// tombstone.
func (c *Coordinator) writeMemberOptions(m *member, options OptionsRecord) {
	if options == m.options || options == (OptionsRecord{Member: options.Member}) && m.options == (OptionsRecord{}) {
		return
	}
	options.Gone = options == OptionsRecord{Member: options.Member}
	c.writeRecord(options)
}
