package group

import (
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Kafka clients of the classic protocol are members like any other, with one more record. Their
// listener forwards each request. A group is in one of two modes:
//
//   - Classic mode, while all members are classic clients with an assignor in common. A classic.Group
//     decides, and a client assigns. The coordinator mirrors the outcome in the members' ordinary
//     records, with the generation as every epoch (classic_store.go).
//   - Otherwise the coordinator assigns, and translates for classic clients (classic_translate.go).
//
// Because the ordinary records always say which partitions each client may own, a change of mode
// moves no partition and invalidates no commit. For the same reason, a coordinator of an earlier
// release, which skips the classic records, can take over the group.

// classicInput carries a request of a classic client. Topics is set for a Join, as in [Heartbeat].
type classicInput struct {
	token   uint64
	request classic.Request
	topics  []Topic
}

func (classicInput) input() {}

// refusalReason explains why a member cannot join a group whose clients must assign.
const refusalReason = "its members are Kafka clients that assign partitions themselves, such as Kafka Streams, Kafka Connect or consumers " +
	"with a custom assignor; use another group name"

// inClassicMode reports whether a classic.Group decides. An empty group keeps its mode.
func (c *Coordinator) inClassicMode() bool {
	return c.classicHeader != nil || c.classic.State != classic.Empty
}

func (c *Coordinator) handleClassic(token uint64, r *classic.Request) {
	if m := c.members[r.Member.ID]; m != nil && r.Op == classic.Heartbeat {
		m.countHeartbeatAgainstInstanceIDClaims()
	}
	switch {
	case r.Op == classic.Join && r.NewID == "":
		c.replyClassic(token, r, classic.Response{Code: partition.Malformed})
	case r.Op == classic.Join && r.Member.ID != "" && c.Gone():
		c.replyClassic(token, r, classic.Response{Error: classic.UnknownMemberID})
	case r.Op == classic.Commit && c.Gone():
		c.replyClassic(token, r, classic.Response{Error: classic.GroupIDNotFound})
	case r.Op == classic.Join && c.inClassicMode() && c.lacksCommonAssignor(r):
		c.leaveClassicMode()
		c.replyClassic(token, r, c.translate(r))
	case c.inClassicMode() || len(c.members) == 0:
		c.handleInClassicMode(token, r)
	default:
		c.replyClassic(token, r, c.translate(r))
	}
}

// lacksCommonAssignor reports whether the sender of a Join shares no assignor with the members, although
// the coordinator can assign for all of them. Kafka rejects such a client, but earlier releases did not.
func (c *Coordinator) lacksCommonAssignor(r *classic.Request) bool {
	return r.Member.Subscription.Translatable && !c.refusesOtherProtocols() && len(classic.CommonProtocols(append(c.classicMembers(), &r.Member))) == 0
}

func (c *Coordinator) handleInClassicMode(token uint64, r *classic.Request) {
	if c.classic.State == classic.Empty {
		c.classic.Generation = int32(c.groupEpoch)
	}
	for _, reply := range c.classic.Handle(c.now, token, r) {
		if reply.Token != token {
			c.reply(reply.Token, reply.Response)
			continue
		}
		if r.Op == classic.Commit && reply.Response.Error == 0 {
			reply.Response = c.commitForClient(c.members[r.Member.ID], r, offsets.CommitAny)
		}
		c.replyClassic(token, r, reply.Response)
	}
	if r.Op == classic.Join && c.classic.State != classic.Empty {
		c.updateGroupRecord(r.Seen, 0)
	}
}

// replyClassic replies to the request of the current step. A heartbeat that extends a session does
// not wait for the disk.
func (c *Coordinator) replyClassic(token uint64, r *classic.Request, resp classic.Response) {
	atOnce := r.Op == classic.Heartbeat && (resp.Error == 0 || resp.Error == classic.RebalanceInProgress)
	c.stepOutput.Replies = append(c.stepOutput.Replies, Reply{Token: token, Response: resp, AtOnce: atOnce})
}

func (c *Coordinator) sendClassicReplies(replies []classic.Reply) {
	for _, r := range replies {
		c.reply(r.Token, r.Response)
	}
}

// commitForClient stores the commits of a validated client.
func (c *Coordinator) commitForClient(m *member, r *classic.Request, mode offsets.CommitMode) classic.Response {
	return classic.Response{Committed: c.writeCommits(m, &offsets.CommitRequest{MemberEpoch: MemberEpoch(r.Generation), Partitions: r.Commits, Mode: mode}, false)}
}

// refusesOtherProtocols reports whether the group has clients that the coordinator cannot assign to.
func (c *Coordinator) refusesOtherProtocols() bool {
	return slices.ContainsFunc(c.memberIDs, func(id string) bool {
		m := c.members[id]
		return m.classic != nil && !m.classic.Subscription.Translatable
	})
}

// leaveClassicMode makes the coordinator assign. Each client keeps its partitions and its
// generation until it rejoins.
func (c *Coordinator) leaveClassicMode() {
	if !c.inClassicMode() {
		return
	}
	c.sendClassicReplies(c.classic.Release())
	c.writeRecord(classicGroupRecord{})
	for _, m := range c.members {
		m.sessionDeadline, m.revokeDeadline, m.ownedPartitionsUnknown, m.awaitingSync = c.now.Add(c.sessionTimeout(m)), time.Time{}, true, false
	}
	c.needsRebalance = c.needsRebalance || len(c.members) > 0
}

// maybeEnterClassicMode returns the group to its clients once only classic ones are left. It waits
// until all have received the current assignment, because sticky assignors disregard the
// partitions of a member whose generation is older than another's.
func (c *Coordinator) maybeEnterClassicMode() {
	members := c.classicMembers()
	if len(members) == 0 || len(members) < len(c.members) || c.status() != Settled || len(classic.CommonProtocols(members)) == 0 ||
		slices.ContainsFunc(c.memberIDs, func(id string) bool { return c.members[id].awaitingSync }) {
		return
	}
	c.classic.Acquire(c.now, consumerProtocolType, int32(c.groupEpoch), members)
}

// classicMembers returns the classic clients, sorted by ID.
func (c *Coordinator) classicMembers() (all []*classic.Member) {
	for _, id := range c.memberIDs {
		if m := c.members[id].classic; m != nil {
			all = append(all, m)
		}
	}
	return all
}

// removalSequence is the sequence number of a heartbeat that removes a member on its behalf.
const removalSequence = math.MaxInt64

// handleHeartbeatForClassicMember handles a heartbeat that names a classic client. Only the
// requests with which tools and listeners remove a member count.
func (c *Coordinator) handleHeartbeatForClassicMember(token uint64, m *member, r *HeartbeatRequest) {
	switch {
	case r.Epoch >= Join || r.Sequence != removalSequence:
		c.rejectHeartbeat(token, partition.FencedMember)
		return
	case r.Epoch == LeaveForNow && m.instanceID() != "" && !c.refusesOtherProtocols():
		c.leaveClassicMode() // a client of another protocol is about to take over the instance ID
		c.writeRecord(classicMemberRecord{id: r.Member})
		c.markStaticMemberStopped(m, c.sessionTimeout(m))
	case r.Epoch == LeaveForNow && m.instanceID() != "":
		c.rejectHeartbeat(token, partition.Unsupported)
		return
	case c.inClassicMode():
		leave := classic.Request{Op: classic.Leave, Leaving: []classic.Identity{m.classic.Identity}}
		c.sendClassicReplies(slices.DeleteFunc(c.classic.Handle(c.now, token, &leave), func(r classic.Reply) bool { return r.Token == token }))
	default:
		c.removeMember(m)
	}
	c.reply(token, HeartbeatResponse{Epoch: Leave})
}

// describeClassic returns the classic state of the group, or nil if it has none.
func (c *Coordinator) describeClassic() *classic.Description {
	members := c.classicMembers()
	switch {
	case c.classicHeader != nil:
		return &classic.Description{Header: *c.classicHeader, Members: members}
	case len(members) > 0:
		return &classic.Description{Translated: true, Members: members}
	case c.groupEpoch == 0 && !c.classic.Unused(): // the first client is about to join
		return &classic.Description{}
	}
	return nil
}

// classicStatus returns the status of a group in classic mode that has members. It is Reconciling
// between the two rebalances in which cooperative clients move a partition.
func (c *Coordinator) classicStatus() Status {
	if c.classic.State != classic.Stable {
		return Assigning
	}
	subscribed := topicsByID(c.topics)
	for _, m := range c.members {
		for _, p := range m.currentAssignment.Pending {
			if _, ok := subscribed[p.ID.Topic]; ok {
				return Reconciling
			}
		}
	}
	return Settled
}
