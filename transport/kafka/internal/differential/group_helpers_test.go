package differential

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupVersions holds a version of each group request.
type groupVersions struct {
	find, join, sync, heartbeat, leave, consumerHeartbeat int16
	commit, fetch, list, describe, consumerDescribe       int16
	deleteGroups                                          int16
}

var (
	lowestGroupVersions  = groupVersions{commit: 2, fetch: 1}
	highestGroupVersions = groupVersions{
		find: 4, join: 9, sync: 5, heartbeat: 4, leave: 5, consumerHeartbeat: 1,
		commit: 9, fetch: 9, list: 5, describe: 5, consumerDescribe: 1, deleteGroups: 2,
	}
)

// A testGroup sends the requests that concern one group, as an admin client does.
type testGroup struct {
	c  *client
	v  groupVersions
	id string
}

// runGroup runs a scenario about the group "g", at the highest versions.
func runGroup(t *testing.T, scenario func(g testGroup)) {
	t.Helper()
	run(t, func(c *client) { scenario(testGroup{c, highestGroupVersions, c.name("g")}) })
}

// runGroupAtBothVersions is like runGroup, but also runs the scenario at the lowest versions.
func runGroupAtBothVersions(t *testing.T, scenario func(g testGroup)) {
	t.Helper()
	t.Run("lowest", func(t *testing.T) {
		run(t, func(c *client) { scenario(testGroup{c, lowestGroupVersions, c.name("g")}) })
	})
	t.Run("highest", func(t *testing.T) { runGroup(t, scenario) })
}

// withID returns a variant of g for another group.
func (g testGroup) withID(id string) testGroup {
	g.id = id
	return g
}

func (g testGroup) unrecorded() testGroup {
	g.c = g.c.unrecorded()
	return g
}

// as returns a variant of g with a new client, which is recorded if g's client is.
func (g testGroup) as(clientID string) testGroup {
	skipRecording := g.c.skipRecording
	g.c = g.c.as(clientID)
	g.c.skipRecording = skipRecording
	return g
}

func (g testGroup) list(label string) {
	send(g.c, label, g.v.list, &kmsg.ListGroupsRequest{})
}

func (g testGroup) describe(label string) {
	send(g.c, label, g.v.describe, &kmsg.DescribeGroupsRequest{Groups: []string{g.id}})
}

func (g testGroup) describeConsumers(label string) {
	send(g.c, label, g.v.consumerDescribe, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.id}})
}

// awaitState waits until a classic group has the given state and number of members.
func (g testGroup) awaitState(state string, members int) {
	await(g.c, state, g.v.describe, &kmsg.DescribeGroupsRequest{Groups: []string{g.id}}, func(resp *kmsg.DescribeGroupsResponse) bool {
		return resp.Groups[0].State == state && len(resp.Groups[0].Members) == members
	})
}

func (g testGroup) delete(label string) {
	send(g.c, label, g.v.deleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{g.id}})
}

// offsetOf returns the commit of one partition, without metadata and leader epoch.
func offsetOf(topic string, partition int32, offset int64) kmsg.OffsetCommitRequestTopic {
	return kmsg.OffsetCommitRequestTopic{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: -1}}}
}

// commit commits offsets without being a member.
func (g testGroup) commit(label string, offsets ...kmsg.OffsetCommitRequestTopic) {
	g.commitAs(label, "", nil, -1, offsets...)
}

func (g testGroup) commitAs(label, member string, instance *string, generation int32, offsets ...kmsg.OffsetCommitRequestTopic) {
	send(g.c, label, g.v.commit, &kmsg.OffsetCommitRequest{
		Group: g.id, MemberID: member, InstanceID: instance, Generation: generation, RetentionTimeMillis: -1, Topics: offsets,
	})
}

// fetch fetches the offsets of partitions 0 and 1 of each topic, or all offsets if there is no topic.
func (g testGroup) fetch(label string, topics ...string) { g.fetchAs(label, nil, -1, topics...) }

func (g testGroup) fetchAs(label string, member *string, epoch int32, topics ...string) {
	req := &kmsg.OffsetFetchRequest{Group: g.id, Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.id, MemberID: member, MemberEpoch: epoch}}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{0, 1}})
		req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: []int32{0, 1}})
	}
	send(g.c, label, g.v.fetch, req)
}

// deleteOffsets deletes the offset of one partition in each topic.
func (g testGroup) deleteOffsets(label string, partition int32, topics ...string) {
	req := &kmsg.OffsetDeleteRequest{Group: g.id}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}})
	}
	send(g.c, label, 0, req)
}

// A classicMember is a client of the classic protocol. A scenario may change a copy to send a wrong
// request.
type classicMember struct {
	g               testGroup
	id              string
	instance        *string
	generation      int32
	protocolType    string
	protocols       []string
	protocol        string // the one that the group has chosen
	topics          []string
	sessionMillis   int32
	rebalanceMillis int32
}

// classicMember returns a consumer that has not joined yet.
func (g testGroup) classicMember(clientID string, topics ...string) *classicMember {
	return &classicMember{g: g.as(clientID), generation: -1, protocolType: "consumer", protocols: []string{"range"}, topics: topics, sessionMillis: 300_000, rebalanceMillis: 300_000}
}

// with returns a changed copy of m.
func (m *classicMember) with(change func(*classicMember)) *classicMember {
	changed := *m
	change(&changed)
	return &changed
}

func (m *classicMember) withID(id string) *classicMember {
	return m.with(func(m *classicMember) { m.id = id })
}

func (m *classicMember) withGeneration(generation int32) *classicMember {
	return m.with(func(m *classicMember) { m.generation = generation })
}

func (m *classicMember) label(text string) string { return m.g.c.id + ": " + text }

func (m *classicMember) joinRequest() *kmsg.JoinGroupRequest {
	req := &kmsg.JoinGroupRequest{
		Group: m.g.id, MemberID: m.id, InstanceID: m.instance, ProtocolType: m.protocolType,
		SessionTimeoutMillis: m.sessionMillis, RebalanceTimeoutMillis: m.rebalanceMillis,
	}
	for _, name := range m.protocols {
		metadata := []byte("metadata of " + m.g.c.id)
		if m.protocolType == "consumer" {
			metadata = (&kmsg.ConsumerMemberMetadata{Topics: m.topics}).AppendTo(nil)
		}
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: metadata})
	}
	return req
}

// tryJoin sends one JoinGroup request that does not block.
func (m *classicMember) tryJoin(label string) {
	m.applyJoin(send(m.g.c, m.label(label), m.g.v.join, m.joinRequest()))
}

func (m *classicMember) applyJoin(resp *kmsg.JoinGroupResponse) {
	switch {
	case resp == nil:
	case resp.ErrorCode == 0:
		m.id, m.generation, m.protocol = resp.MemberID, resp.Generation, deref(resp.Protocol)
	case resp.ErrorCode == kerr.MemberIDRequired.Code:
		m.id = resp.MemberID
	}
}

// requestID obtains a member ID, if the member needs one before it can join (KIP-394).
func (m *classicMember) requestID() {
	if m.id == "" && m.instance == nil && m.g.v.join >= 4 {
		m.tryJoin("request a member ID")
	}
}

// join joins a group that waits for no other member.
func (m *classicMember) join(label string) {
	m.requestID()
	m.tryJoin(label)
}

// startJoin joins a group that waits for other members.
func (m *classicMember) startJoin(label string) (wait func()) {
	m.requestID()
	response := start(m.g.c, m.label(label), m.g.v.join, m.joinRequest())
	return func() { m.applyJoin(response()) }
}

// syncRequest deals the partitions 0 and 1 of each topic to those of the members that subscribe to it.
func (m *classicMember) syncRequest(members ...*classicMember) *kmsg.SyncGroupRequest {
	req := &kmsg.SyncGroupRequest{
		Group: m.g.id, MemberID: m.id, InstanceID: m.instance, Generation: m.generation, ProtocolType: &m.protocolType, Protocol: new(cmp.Or(m.protocol, "range")),
	}
	for i, to := range members {
		var assignment kmsg.ConsumerMemberAssignment
		for _, topic := range to.topics {
			subscribers := slices.DeleteFunc(slices.Clone(members), func(o *classicMember) bool { return !slices.Contains(o.topics, topic) })
			entry := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
			for p := slices.Index(subscribers, to); p < 2; p += len(subscribers) {
				entry.Partitions = append(entry.Partitions, int32(p))
			}
			assignment.Topics = append(assignment.Topics, entry)
		}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: to.id, MemberAssignment: assignment.AppendTo(nil)})
		if m.protocolType != "consumer" {
			req.GroupAssignment[i].MemberAssignment = []byte("work of " + to.g.c.id)
		}
	}
	return req
}

// sync sends SyncGroup. The leader passes all members.
func (m *classicMember) sync(label string, members ...*classicMember) *kmsg.SyncGroupResponse {
	return send(m.g.c, m.label(label), m.g.v.sync, m.syncRequest(members...))
}

func (m *classicMember) startSync(label string) (wait func() *kmsg.SyncGroupResponse) {
	return start(m.g.c, m.label(label), m.g.v.sync, m.syncRequest())
}

func (m *classicMember) heartbeat(label string) *kmsg.HeartbeatResponse {
	return send(m.g.c, m.label(label), m.g.v.heartbeat, &kmsg.HeartbeatRequest{Group: m.g.id, MemberID: m.id, InstanceID: m.instance, Generation: m.generation})
}

func (m *classicMember) leave(label string) {
	send(m.g.c, m.label(label), m.g.v.leave, &kmsg.LeaveGroupRequest{
		Group: m.g.id, MemberID: m.id, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}},
	})
}

func (m *classicMember) commit(label string, offsets ...kmsg.OffsetCommitRequestTopic) {
	m.g.commitAs(m.label(label), m.id, m.instance, m.generation, offsets...)
}

// formGroup makes the members join an empty group one after another. The first one is the leader.
func formGroup(members ...*classicMember) {
	leader := members[0]
	leader.join("join alone")
	leader.sync("assign", leader)
	for n := 2; n <= len(members); n++ {
		joined := members[n-1].startJoin("join")
		leader.g.awaitState("PreparingRebalance", n)
		rejoin(members[:n-1]...)
		joined()
		syncAll(members[:n]...)
	}
}

// rejoin sends the JoinGroup requests for which a rebalance waits.
func rejoin(members ...*classicMember) {
	for _, m := range members[1:] {
		defer m.startJoin("rejoin")()
	}
	members[0].join("rejoin")
}

// syncAll completes a rebalance. The first member is the leader.
func syncAll(members ...*classicMember) {
	members[0].sync("assign", members...)
	for _, m := range members[1:] {
		m.sync("get the assignment")
	}
}

// A consumerMember is a client of the consumer protocol (KIP-848). It applies an assignment at once, and
// reports that in its next heartbeat.
type consumerMember struct {
	g        testGroup
	id       string
	instance *string
	epoch    int32
	topics   []string
	owned    map[[16]byte][]int32
}

// consumerMember returns a consumer that has not joined yet. Its member ID is its client ID.
func (g testGroup) consumerMember(clientID string, topics ...string) *consumerMember {
	return &consumerMember{g: g.as(clientID), id: clientID, topics: topics}
}

// request returns a heartbeat with all fields. It names the range assignor, whose result does not depend
// on the implementation.
func (m *consumerMember) request() *kmsg.ConsumerGroupHeartbeatRequest {
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.g.id, MemberID: m.id, InstanceID: m.instance, MemberEpoch: m.epoch, RebalanceTimeoutMillis: 300_000,
		SubscribedTopicNames: m.topics, ServerAssignor: new("range"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	for _, id := range slices.SortedFunc(maps.Keys(m.owned), func(a, b [16]byte) int { return slices.Compare(a[:], b[:]) }) {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: m.owned[id]})
	}
	return req
}

// heartbeat sends a heartbeat, after the changes have been applied to it.
func (m *consumerMember) heartbeat(label string, changes ...func(*kmsg.ConsumerGroupHeartbeatRequest)) {
	req := m.request()
	for _, change := range changes {
		change(req)
	}
	m.apply(send(m.g.c, m.g.c.id+": "+label, m.g.v.consumerHeartbeat, req))
}

// awaitPartitions repeats a heartbeat until the response assigns n partitions.
func (m *consumerMember) awaitPartitions(label string, n int, changes ...func(*kmsg.ConsumerGroupHeartbeatRequest)) {
	req := m.request()
	for _, change := range changes {
		change(req)
	}
	m.apply(await(m.g.c, m.g.c.id+": "+label, m.g.v.consumerHeartbeat, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) bool {
		return resp.ErrorCode != 0 || resp.Assignment != nil && len(slices.Concat(allFields[[]int32](resp, "Partitions")...)) == n
	}))
}

func (m *consumerMember) apply(resp *kmsg.ConsumerGroupHeartbeatResponse) {
	if resp == nil || resp.ErrorCode != 0 {
		return
	}
	m.epoch = resp.MemberEpoch
	if resp.MemberID != nil {
		m.id = *resp.MemberID
	}
	if resp.Assignment != nil {
		m.owned = make(map[[16]byte][]int32)
		for _, t := range resp.Assignment.Topics {
			m.owned[t.TopicID] = t.Partitions
		}
	}
}

func (m *consumerMember) partitionCount() int {
	return len(slices.Concat(slices.Collect(maps.Values(m.owned))...))
}

func withEpoch(epoch int32) func(*kmsg.ConsumerGroupHeartbeatRequest) {
	return func(req *kmsg.ConsumerGroupHeartbeatRequest) { req.MemberEpoch = epoch }
}

func (m *consumerMember) commit(label string, offsets ...kmsg.OffsetCommitRequestTopic) {
	m.g.commitAs(m.g.c.id+": "+label, m.id, m.instance, m.epoch, offsets...)
}
