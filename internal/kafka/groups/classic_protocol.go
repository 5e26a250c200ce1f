package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In Kafka's classic group protocol, one client assigns the partitions, and all stop meanwhile. Here the
// coordinator of the group decides, as for Samsa's consumers, unless it knows no assignor of the clients: see led.go. The listener shows each client a group in
// which another client has decided:
//
//	JoinGroup   the client joins, and has given up what it does not name
//	SyncGroup   answers with the partitions that it may have now
//	Heartbeat   asks the client to join again if these have changed
//
// Kafka's own brokers serve classic clients in groups of the new protocol in the same way.
//
// If a listener ends, its clients go to another one. That one asks them to join again, and accepts what
// they commit before: a generation is the epoch that the coordinator has given the member.

// The bounds of a session with a client.
const (
	shortestClassic = time.Second
	longestClassic  = 30 * time.Minute
	// firstPartitions is how long a new member waits for others to give up partitions. Without that, it would
	// learn of them only with its next heartbeat.
	firstPartitions = 4 * time.Second
)

// A classic is what a client of the classic protocol has been told.
type classic struct {
	generation int32
	version    int16 // of its assignments
	has        []partition.ID
	synced     bool // it has been given an assignment
	past       past
}

// stale reports whether the client should join again. The caller holds mu.
func (m *member) stale() bool {
	return m.classic.past.id != "" || len(m.revoking) > 0 || len(m.held) != len(m.classic.has) || len(minus(m.held, m.classic.has)) > 0
}

// joinGroup makes a client a member, or notes what a member still has.
func (c *conn) joinGroup(ctx context.Context, r *kmsg.JoinGroupRequest) kmsg.Response {
	a := kmsg.NewPtrJoinGroupResponse()
	a.Generation, a.MemberID = -1, r.MemberID
	session := time.Duration(r.SessionTimeoutMillis) * time.Millisecond
	var sub kmsg.ConsumerMemberMetadata
	switch {
	case len(r.Group) == 0 || len(r.Group) > group.MaxName:
		a.ErrorCode = invalidGroupID
	case !c.allowed(samsa.OpJoin, "", r.Group):
		a.ErrorCode = groupDenied
	case session < shortestClassic || session > longestClassic:
		a.ErrorCode = invalidSession
	case r.ProtocolType == "" || len(r.Protocols) == 0:
		a.ErrorCode = inconsistentProtocol
	case ledBy(r) || c.l.stewardOf(r.Group) != nil:
		return c.joinLed(ctx, r, a)
	case tooLong(r.MemberID, textOf(r.InstanceID)):
		a.ErrorCode = invalidRequest
	default:
		var err error
		if sub, err = subscription(r.Protocols[0].Metadata); err != nil {
			a.ErrorCode = inconsistentProtocol
		} else if tooLong(sub.Topics...) {
			a.ErrorCode = invalidTopic
		}
	}
	if a.ErrorCode != 0 {
		return a
	}
	m := c.l.member(r.MemberID, r.Group)
	if m == nil {
		if m, a.ErrorCode = c.enter(ctx, r, sub, session); m == nil {
			return a
		}
	}
	if a.ErrorCode = m.awaitJoined(ctx); a.ErrorCode == 0 {
		a.ErrorCode = m.move(ctx, r.MemberID, r.InstanceID == nil && len(sub.OwnedPartitions) > 0)
	}
	if a.ErrorCode != 0 {
		m.quit(0)
		return a
	}
	var owned []partition.ID
	for _, t := range sub.OwnedPartitions {
		owned = append(owned, c.l.placed(t.Topic, t.Partitions)...)
	}
	m.subscribe(sub.Topics)
	m.has(owned)
	a.MemberID, a.Generation = m.id, m.begin(owned, sub.Version)
	kind := consumers
	a.Protocol, a.ProtocolType = &r.Protocols[0].Name, &kind
	return a
}

// enter makes a new member for a client, or returns Kafka's number of the error.
func (c *conn) enter(ctx context.Context, r *kmsg.JoinGroupRequest, sub kmsg.ConsumerMemberMetadata, session time.Duration) (*member, int16) {
	w := wish{group: r.Group, client: c.client, host: c.peer.Remote, topics: sub.Topics, session: session, assignor: assignorOf(r.Protocols)}
	w.rebalance = max(time.Duration(r.RebalanceTimeoutMillis)*time.Millisecond, session)
	if r.InstanceID != nil {
		w.instance = *r.InstanceID
	}
	if sub.Rack != nil {
		w.rack = *sub.Rack
	}
	if r.MemberID != "" {
		if code := c.l.stranger(ctx, r.Group, r.MemberID, r.InstanceID); code != rebalanceInProgress {
			return nil, code
		}
		if r.InstanceID != nil || len(sub.OwnedPartitions) == 0 { // otherwise see move
			c.l.bury(ctx, r.Group, r.MemberID, w.parting()) // the client comes from another listener
		}
	}
	if code := c.l.displace(ctx, w, false); code != 0 {
		return nil, code
	}
	return c.l.newMember(c.l.newID(), w)
}

// subscription decodes what a client wants to read. Some clients claim version 1 and leave out the field
// that it adds.
func subscription(b []byte) (kmsg.ConsumerMemberMetadata, error) {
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

// begin begins a generation of the client's, in which it has some partitions.
func (m *member) begin(owned []partition.ID, version int16) int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.classic.generation = int32(m.session.Epoch())
	m.classic.has, m.classic.version = owned, version
	return m.classic.generation
}

// syncGroup answers with the partitions that the client may have.
func (c *conn) syncGroup(ctx context.Context, r *kmsg.SyncGroupRequest) kmsg.Response {
	a := kmsg.NewPtrSyncGroupResponse()
	a.Protocol, a.ProtocolType = r.Protocol, r.ProtocolType
	if !c.allowed(samsa.OpJoin, "", r.Group) {
		a.ErrorCode = groupDenied
		return a
	}
	if s := c.l.stewardOf(r.Group); s != nil {
		return c.syncLed(ctx, s, r, a)
	}
	m := c.l.member(r.MemberID, r.Group)
	if m == nil {
		a.ErrorCode = c.l.stranger(ctx, r.Group, r.MemberID, r.InstanceID)
		return a
	}
	m.awaitFirst(ctx)
	m.mu.Lock()
	owned := m.classic.has
	m.mu.Unlock()
	m.has(owned) // it need not give up what it has never got
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Generation != m.classic.generation {
		a.ErrorCode = illegalGeneration
		return a
	}
	if m.classic.past.id != "" {
		m.classic.has, a.MemberAssignment = nil, c.l.assignment(nil, m.classic.version)
		return a
	}
	m.classic.has, m.classic.synced = slices.Clone(m.held), true
	m.heard = time.Now()
	a.MemberAssignment = c.l.assignment(m.held, m.classic.version)
	return a
}

// awaitFirst waits a while for the first partitions of a new member.
func (m *member) awaitFirst(ctx context.Context) {
	m.mu.Lock()
	news, wait := m.news, !m.classic.synced && len(m.held) == 0 && m.classic.past.id == ""
	m.mu.Unlock()
	if !wait {
		return
	}
	late := time.NewTimer(min(firstPartitions, m.patience/2))
	defer late.Stop()
	select {
	case <-news:
	case <-late.C:
	case <-m.ctx.Done():
	case <-ctx.Done():
	}
}

// assignment encodes partitions as a client expects them.
func (l *Listener) assignment(ids []partition.ID, version int16) []byte {
	out := kmsg.NewConsumerMemberAssignment()
	out.Version = version
	for _, t := range l.named(ids) {
		x := kmsg.NewConsumerMemberAssignmentTopic()
		x.Topic, x.Partitions = t.name, t.partitions
		out.Topics = append(out.Topics, x)
	}
	return out.AppendTo(nil)
}

// A named lists partitions of one topic.
type named struct {
	id         partition.UUID
	name       string
	partitions []int32
}

// named groups partitions by their topics. It leaves out topics that are deleted.
func (l *Listener) named(ids []partition.ID) []named {
	var all []named
	at := make(map[partition.UUID]int)
	for _, id := range ids {
		i, known := at[id.Topic]
		if !known {
			t, ok := l.router.View.TopicByID(id.Topic)
			if i = -1; ok {
				i, all = len(all), append(all, named{id: id.Topic, name: t.Config.Name})
			}
			at[id.Topic] = i
		}
		if i >= 0 {
			all[i].partitions = append(all[i].partitions, int32(id.Partition))
		}
	}
	return all
}

// heartbeat tells a client whether it should join again.
func (c *conn) heartbeat(ctx context.Context, r *kmsg.HeartbeatRequest) kmsg.Response {
	a := kmsg.NewPtrHeartbeatResponse()
	if !c.allowed(samsa.OpJoin, "", r.Group) {
		a.ErrorCode = groupDenied
		return a
	}
	if s := c.l.stewardOf(r.Group); s != nil {
		a.ErrorCode = s.beatLed(r)
		return a
	}
	m := c.l.member(r.MemberID, r.Group)
	if m == nil {
		a.ErrorCode = c.l.stranger(ctx, r.Group, r.MemberID, r.InstanceID)
		return a
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case r.Generation != m.classic.generation:
		a.ErrorCode = illegalGeneration
	case m.stale():
		a.ErrorCode = rebalanceInProgress
	}
	return a
}

// leaveGroup takes members out of a group: one, or in newer versions some.
func (c *conn) leaveGroup(ctx context.Context, r *kmsg.LeaveGroupRequest) kmsg.Response {
	a := kmsg.NewPtrLeaveGroupResponse()
	if !c.allowed(samsa.OpJoin, "", r.Group) {
		a.ErrorCode = groupDenied
		return a
	}
	if r.Version < 3 {
		a.ErrorCode = c.l.leave(ctx, r.Group, r.MemberID, nil)
	}
	for _, q := range r.Members {
		x := kmsg.NewLeaveGroupResponseMember()
		x.MemberID, x.InstanceID, x.ErrorCode = q.MemberID, q.InstanceID, c.l.leave(ctx, r.Group, q.MemberID, q.InstanceID)
		a.Members = append(a.Members, x)
	}
	return a
}

// leave takes a member out of its group for good. An operator names it by its instance alone.
func (l *Listener) leave(ctx context.Context, name, id string, instance *string) int16 {
	if s := l.stewardOf(name); s != nil {
		return s.leaveLed(id, instance)
	}
	if id == "" && instance != nil {
		last, err := l.holder(ctx, name, *instance)
		if err != nil {
			return coordinatorMissing
		}
		id = last.ID
	}
	m := l.member(id, name)
	switch {
	case m == nil && l.foreign(id):
		l.bury(l.ctx, name, id, group.Leave)
		return 0
	case m == nil:
		return unknownMember
	}
	m.endPast(l.ctx)
	m.quit(farewell)
	return 0
}

// committer returns a function that identifies the committing member, for each attempt again. If the client must
// not commit, committer returns Kafka's number of the error. stale is the number for an old generation or epoch.
func (l *Listener) committer(ctx context.Context, r *kmsg.OffsetCommitRequest) (bears func() (id string, epoch group.MemberEpoch, sequence int64), stale, code int16) {
	if s := l.stewardOf(r.Group); s != nil && r.MemberID != "" {
		return s.own.bears, illegalGeneration, 0
	}
	m := l.member(r.MemberID, r.Group)
	switch {
	case r.MemberID == "" && r.Generation < 0:
		return func() (string, group.MemberEpoch, int64) { return "", offsets.NoMember, 0 }, illegalGeneration, 0
	case m == nil && l.foreign(r.MemberID):
		return func() (string, group.MemberEpoch, int64) { return r.MemberID, group.MemberEpoch(r.Generation), 0 }, illegalGeneration, 0
	case m == nil:
		return nil, 0, l.stranger(ctx, r.Group, r.MemberID, r.InstanceID)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.modern.answered:
		return m.bears, staleMember, 0
	case r.Generation != m.classic.generation:
		return nil, 0, illegalGeneration
	case m.classic.past.id != "":
		old := m.classic.past
		return func() (string, group.MemberEpoch, int64) { return old.id, old.epoch, 0 }, illegalGeneration, 0
	}
	return m.bears, illegalGeneration, 0
}
