package differential

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareLeader leads the partitions that share groups consume, so that one share session covers them all.
const shareLeader = 1

// The types of acknowledgement.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

type (
	shareHeartbeat = kmsg.ShareGroupHeartbeatRequest
	shareFetch     = kmsg.ShareFetchRequest
	ackBatch       = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
	acquiredRange  = kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
)

// A shareGroup sends the requests that concern one share group (KIP-932).
type shareGroup struct {
	testGroup
	version int16  // of ShareFetch and ShareAcknowledge
	topic   string // members fetch its partition 0, unless a scenario changes the request
}

// runShareGroup runs a scenario about the group "g", which does not exist yet, and the topic "orders",
// which has one empty partition.
func runShareGroup(t *testing.T, scenario func(g shareGroup)) {
	t.Helper()
	runGroup(t, func(g testGroup) { scenario(shareGroup{g, 2, g.c.createShareTopic("orders", 1)}) })
}

func runShareGroupAtBothVersions(t *testing.T, scenario func(g shareGroup)) {
	t.Helper()
	t.Run("lowest", func(t *testing.T) {
		runShareGroup(t, func(g shareGroup) {
			g.version = 1
			scenario(g)
		})
	})
	t.Run("highest", func(t *testing.T) { runShareGroup(t, scenario) })
}

// createShareTopic is like createTopic, but places every partition on shareLeader.
func (s *session) createShareTopic(short string, partitions int) string {
	resp := send(s.control, "", 7, createTopics(placedTopic(s.name(short), slices.Repeat([][]int32{{shareLeader}}, partitions)...)))
	require.Zero(s.t, resp.Topics[0].ErrorCode)
	return s.name(short)
}

// named returns a variant of g for another group.
func (g shareGroup) named(short string) shareGroup {
	g.id = g.c.name(short)
	return g
}

// produce appends batches with the given numbers of records to partition 0. The values in each batch are a, b, c and so on.
func (g shareGroup) produce(sizes ...int) {
	for _, size := range sizes {
		var values []string
		for i := range size {
			values = append(values, fmt.Sprintf("%c", 'a'+i%26))
		}
		g.c.appendBatches(g.topic, 0, newBatch(g.c.timestamp(0), values...))
	}
}

// configure sets "name=value" configs of the group, without recording that.
func (g shareGroup) configure(configs ...string) shareGroup {
	var ops []string
	for _, config := range configs {
		ops = append(ops, "set "+config)
	}
	resp := send(g.c.control, "", 1, incrementalAlterRequest(groupResource, g.id, ops...))
	require.Zero(g.c.t, resp.Resources[0].ErrorCode, "setting %v: %s", configs, deref(resp.Resources[0].ErrorMessage))
	return g
}

// fromEarliest is like configure, and also makes the group start at the beginning of the log.
func (g shareGroup) fromEarliest(configs ...string) shareGroup {
	return g.configure(append(configs, "share.auto.offset.reset=earliest")...)
}

func (g shareGroup) describeShare(label string) {
	send(g.c, label, 1, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.id}})
}

func partitionsOf(topic string, partitions ...int32) kmsg.DescribeShareGroupOffsetsRequestGroupTopic {
	return kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic, Partitions: partitions}
}

// describeOffsets describes the given partitions, or all if there is no topic. It uses version 0 along
// with version 1 of ShareFetch.
func (g shareGroup) describeOffsets(label string, topics ...kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	send(g.c, label, g.version-1, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.id, Topics: topics}}})
}

func startAt(topic string, partition int32, offset int64) kmsg.AlterShareGroupOffsetsRequestTopic {
	return kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}}
}

func (g shareGroup) alterOffsets(label string, topics ...kmsg.AlterShareGroupOffsetsRequestTopic) {
	send(g.c, label, 0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: g.id, Topics: topics})
}

func (g shareGroup) deleteShareOffsets(label string, topics ...string) {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: g.id}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	send(g.c, label, 0, req)
}

// A shareMember is a share consumer. Its member ID is its client ID.
type shareMember struct {
	g            shareGroup
	id           string
	topics       []string
	epoch        int32
	sessionEpoch int32 // of the next request
}

// member returns a consumer of g.topic that has not joined yet.
func (g shareGroup) member(id string) *shareMember {
	g.testGroup = g.as(id)
	return &shareMember{g: g, id: id, topics: []string{g.topic}}
}

// join returns a consumer that has been assigned the only partition of g.topic, without recording that.
func (g shareGroup) join(id string) *shareMember {
	m, recorded := g.member(id), g.c.events
	m.awaitPartitions("", 1)
	g.c.events = recorded
	require.Positive(g.c.t, m.epoch, "%s could not join", id)
	return m
}

// heartbeat sends a heartbeat with the subscription, after the changes have been applied to it.
func (m *shareMember) heartbeat(label string, changes ...func(*shareHeartbeat)) *kmsg.ShareGroupHeartbeatResponse {
	req := &shareHeartbeat{GroupID: m.g.id, MemberID: m.id, MemberEpoch: m.epoch, SubscribedTopicNames: m.topics}
	for _, change := range changes {
		change(req)
	}
	resp := send(m.g.c, m.id+": "+label, 1, req)
	if resp != nil && resp.ErrorCode == 0 {
		m.epoch = max(resp.MemberEpoch, 0)
	}
	return resp
}

func sameSubscription(req *shareHeartbeat) { req.SubscribedTopicNames = nil }

func atMemberEpoch(epoch int32) func(*shareHeartbeat) {
	return func(req *shareHeartbeat) { req.MemberEpoch = epoch }
}

// awaitPartitions sends heartbeats until one fails or assigns n partitions, and records only that one.
func (m *shareMember) awaitPartitions(label string, n int, changes ...func(*shareHeartbeat)) {
	recorded := m.g.c.events
	require.True(m.g.c.t, poll(func() bool {
		m.g.c.events = recorded
		resp := m.heartbeat(label, changes...)
		return resp == nil || resp.ErrorCode != 0 || resp.Assignment != nil && len(slices.Concat(allFields[[]int32](resp, "Partitions")...)) == n
	}), "%s: %s was not assigned %d partitions", label, m.id, n)
}

func (m *shareMember) leave(label string) { m.heartbeat(label, sameSubscription, atMemberEpoch(-1)) }

// shutDown leaves the group and disconnects. Kafka serves a group's partitions from its cache, even after
// their offsets have been altered or deleted, until the last consumer has disconnected.
func (m *shareMember) shutDown() {
	m.leave("leave")
	m.g.c.disconnect()
	awaitRelease()
}

func (m *shareMember) fetchRequest(changes ...func(*shareFetch)) *shareFetch {
	req := &shareFetch{
		GroupID: &m.g.id, MemberID: &m.id, ShareSessionEpoch: m.sessionEpoch, MaxWaitMillis: 5000, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
	}
	fromPartitions(m.g.c.topicID(m.g.topic), 0)(req)
	for _, change := range changes {
		change(req)
	}
	return req
}

// fetch sends a ShareFetch, after the changes have been applied to it, and returns the acquired ranges.
func (m *shareMember) fetch(label string, changes ...func(*shareFetch)) []acquiredRange {
	req := m.fetchRequest(changes...)
	resp := send(m.g.c, m.id+": "+label, m.g.version, req)
	if resp != nil && resp.ErrorCode == 0 {
		m.advanceSession(req.ShareSessionEpoch)
	}
	return slices.Concat(allFields[[]acquiredRange](resp, "AcquiredRecords")...)
}

// awaitRecords fetches until it acquires records, and records only the last fetch.
func (m *shareMember) awaitRecords(label string) {
	recorded := m.g.c.events
	poll(func() bool {
		m.g.c.events = recorded
		return len(m.fetch(label)) > 0
	})
}

// advanceSession follows a successful request with the given session epoch.
func (m *shareMember) advanceSession(epoch int32) {
	if m.sessionEpoch = epoch + 1; epoch == -1 {
		awaitRelease()
	}
}

// awaitRelease pauses while a broker releases the records of a closed session. No request shows that
// without acquiring them.
func awaitRelease() { time.Sleep(time.Second) }

// briefly shortens the wait of a fetch that is expected to acquire nothing.
func briefly(req *shareFetch) { req.MaxWaitMillis = 500 }

func withoutTopics(req *shareFetch) { req.Topics = nil }

func atSessionEpoch(epoch int32) func(*shareFetch) {
	return func(req *shareFetch) { req.ShareSessionEpoch = epoch }
}

func fromPartitions(topicID [16]byte, partitions ...int32) func(*shareFetch) {
	return func(req *shareFetch) {
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID}}
		for _, p := range partitions {
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
		}
	}
}

func withLimits(maxRecords, batchSize int32) func(*shareFetch) {
	return func(req *shareFetch) { req.MaxRecords, req.BatchSize = maxRecords, batchSize }
}

// strictly selects the acquire mode in which MaxRecords may split a batch (KIP-1206).
func strictly(req *shareFetch) { req.ShareAcquireMode = 1 }

func withAcks(batches ...ackBatch) func(*shareFetch) {
	return func(req *shareFetch) {
		p := &req.Topics[0].Partitions[0]
		for _, b := range batches {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
		}
	}
}

// ack takes one type for all offsets, or one for each.
func ack(first, last int64, types ...int8) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

func (m *shareMember) acknowledge(label string, batches ...ackBatch) {
	m.acknowledgeWith(label, func(*kmsg.ShareAcknowledgeRequest) {}, batches...)
}

func (m *shareMember) renew(label string, batches ...ackBatch) {
	m.acknowledgeWith(label, func(req *kmsg.ShareAcknowledgeRequest) { req.IsRenewAck = true }, batches...)
}

func (m *shareMember) acknowledgeAt(label string, epoch int32, batches ...ackBatch) {
	m.acknowledgeWith(label, func(req *kmsg.ShareAcknowledgeRequest) { req.ShareSessionEpoch = epoch }, batches...)
}

func (m *shareMember) closeSession(label string, batches ...ackBatch) {
	m.acknowledgeAt(label, -1, batches...)
}

func (m *shareMember) acknowledgeWith(label string, change func(*kmsg.ShareAcknowledgeRequest), batches ...ackBatch) {
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &m.g.id, MemberID: &m.id, ShareSessionEpoch: m.sessionEpoch}
	if len(batches) > 0 {
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: m.g.c.topicID(m.g.topic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}},
		}}
	}
	change(req)
	if resp := send(m.g.c, m.id+": "+label, m.g.version, req); resp != nil && resp.ErrorCode == 0 {
		m.advanceSession(req.ShareSessionEpoch)
	}
}

// fetchAndRelease releases the records of each fetch until none are left, or it has fetched n times.
func (m *shareMember) fetchAndRelease(n int, changes ...func(*shareFetch)) {
	for i := range n {
		var batches []ackBatch
		for _, r := range m.fetch(fmt.Sprint("fetch ", i+1), changes...) {
			batches = append(batches, ack(r.FirstOffset, r.LastOffset, ackRelease))
		}
		if len(batches) == 0 {
			return
		}
		recorded := m.g.c.events
		m.acknowledge("", batches...)
		m.g.c.events = recorded
	}
}
