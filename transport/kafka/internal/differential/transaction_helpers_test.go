package differential

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionVersions holds a version of each request of a transactional producer.
type transactionVersions struct{ init, addPartitions, addOffsets, produce, commitOffsets, end int16 }

// secondProtocol reports whether writes add their participants, and EndTxn raises the epoch (KIP-890).
func (v transactionVersions) secondProtocol() bool { return v.end >= 5 }

var (
	lowestTransactionVersions = transactionVersions{produce: 3}
	firstProtocolVersions     = transactionVersions{init: 5, addPartitions: 3, addOffsets: 4, produce: 11, commitOffsets: 4, end: 4}
	secondProtocolVersions    = transactionVersions{init: 5, addPartitions: 3, addOffsets: 4, produce: 12, commitOffsets: 5, end: 5}
)

// A producer is a transactional producer. A scenario may change a copy to send a wrong request.
type producer struct {
	c             *client
	v             transactionVersions
	name          string
	timeoutMillis int32
	id            int64
	epoch         int16
	sequences     map[partitionOfEpoch]int32
}

type partitionOfEpoch struct {
	topic     string
	partition int32
	epoch     int16
}

// runProducer runs a scenario with the producer "p", at the lowest versions and at the highest ones of
// both protocols.
func runProducer(t *testing.T, scenario func(p *producer)) {
	t.Helper()
	for name, v := range map[string]transactionVersions{"lowest": lowestTransactionVersions, "first": firstProtocolVersions, "second": secondProtocolVersions} {
		t.Run(name, func(t *testing.T) { run(t, func(c *client) { scenario(c.newProducer("p", v)) }) })
	}
}

// newProducer returns a producer that has not sent InitProducerId yet.
func (c *client) newProducer(name string, v transactionVersions) *producer {
	c.initProducer() // uses up Kafka's first producer ID, 0, which a recording would omit
	return &producer{c: c.as(name), v: v, name: c.name(name), timeoutMillis: 300_000, id: -1, epoch: -1, sequences: make(map[partitionOfEpoch]int32)}
}

// with returns a changed copy of p.
func (p *producer) with(change func(*producer)) *producer {
	changed := p.clone()
	change(changed)
	return changed
}

func (p *producer) clone() *producer { return new(*p) }

func (p *producer) unrecorded() *producer {
	return p.with(func(p *producer) { p.c = p.c.unrecorded() })
}

// successor returns another process with the same transactional ID.
func (p *producer) successor() *producer {
	return p.with(func(p *producer) { p.id, p.epoch = -1, -1 })
}

// init sends InitProducerId, with the producer's identity if it has one.
func (p *producer) init(label string) *producer {
	resp := send(p.c, label, p.v.init, &kmsg.InitProducerIDRequest{
		TransactionalID: &p.name, TransactionTimeoutMillis: p.timeoutMillis, ProducerID: p.id, ProducerEpoch: p.epoch,
	})
	if resp != nil && resp.ErrorCode == 0 {
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	}
	return p
}

func (p *producer) addPartitions(label, topic string, partitions ...int32) {
	p.addTopics(label, kmsg.AddPartitionsToTxnRequestTopic{Topic: topic, Partitions: partitions})
}

func (p *producer) addTopics(label string, topics ...kmsg.AddPartitionsToTxnRequestTopic) {
	send(p.c, label, p.v.addPartitions, &kmsg.AddPartitionsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Topics: topics})
}

func (p *producer) addOffsets(label, group string) {
	send(p.c, label, p.v.addOffsets, &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group})
}

// batch returns the producer's next batch for a partition.
func (p *producer) batch(topic string, partition int32, values ...string) kmsg.RecordBatch {
	b := newBatch(p.c.timestamp(0), values...)
	b.Attributes, b.ProducerID, b.ProducerEpoch, b.FirstSequence = transactionalAttribute, p.id, p.epoch, p.sequences[partitionOfEpoch{topic, partition, p.epoch}]
	return b
}

func (p *producer) produceRequest(topic string, partition int32, b kmsg.RecordBatch) *kmsg.ProduceRequest {
	req := produceBytes(topic, partition, encodeBatch(b))
	req.TransactionID = &p.name
	return req
}

// produce sends one batch, without adding its partition first.
func (p *producer) produce(label, topic string, partition int32, values ...string) {
	resp := send(p.c, label, p.v.produce, p.produceRequest(topic, partition, p.batch(topic, partition, values...)))
	if resp != nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		p.sequences[partitionOfEpoch{topic, partition, p.epoch}] += int32(len(values))
	}
}

// write is like produce, but adds the partition if the protocol requires that.
func (p *producer) write(label, topic string, partition int32, values ...string) {
	if !p.v.secondProtocol() {
		p.addPartitions(label, topic, partition)
	}
	p.produce(label, topic, partition, values...)
}

// A committer identifies the member for which a producer commits offsets.
type committer struct {
	id         string
	instance   *string
	generation int32
}

var noMember = committer{generation: -1}

func (m *classicMember) committer() committer  { return committer{m.id, m.instance, m.generation} }
func (m *consumerMember) committer() committer { return committer{m.id, m.instance, m.epoch} }

// sendOffsets sends TxnOffsetCommit, without adding the group first.
func (p *producer) sendOffsets(label, group string, m committer, offsets ...kmsg.OffsetCommitRequestTopic) {
	req := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: group, MemberID: m.id, InstanceID: m.instance, Generation: m.generation,
	}
	for _, o := range offsets {
		at := o.Partitions[0]
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: o.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Partition: at.Partition, Offset: at.Offset, LeaderEpoch: at.LeaderEpoch, Metadata: at.Metadata},
		}})
	}
	send(p.c, label, p.v.commitOffsets, req)
}

// commitOffsets is like sendOffsets, but adds the group if the protocol requires that.
func (p *producer) commitOffsets(label, group string, m committer, offsets ...kmsg.OffsetCommitRequestTopic) {
	if !p.v.secondProtocol() {
		p.addOffsets(label, group)
	}
	p.sendOffsets(label, group, m, offsets...)
}

func (p *producer) commit(label string) { p.end(label, true) }
func (p *producer) abort(label string)  { p.end(label, false) }

// end sends EndTxn, and waits until the markers are written.
func (p *producer) end(label string, commit bool) {
	resp := send(p.c, label, p.v.end, &kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit})
	if resp != nil && resp.ErrorCode == 0 && p.v.secondProtocol() {
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	}
	p.awaitState(func(state string) bool { return !strings.HasPrefix(state, "Prepare") })
}

func (p *producer) awaitState(done func(state string) bool) {
	await(p.c.unrecorded(), "", 0, p.describeRequest(), func(resp *kmsg.DescribeTransactionsResponse) bool { return done(resp.TransactionStates[0].State) })
}

func (p *producer) describeRequest() *kmsg.DescribeTransactionsRequest {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}
}

func (p *producer) describe(label string) { send(p.c, label, 0, p.describeRequest()) }

// Attribute bits of a record batch.
const (
	transactionalAttribute = 1 << 4
	controlAttribute       = 1 << 5
)

// The isolation levels.
const (
	readUncommitted = 0
	readCommitted   = 1
)

// noteVisible records the values that a read_committed consumer gets from partition 0, and its position
// afterwards. Kafka leaves the filtering to the consumer.
func (c *client) noteVisible(label, topic string) {
	req := c.fetchFrom(topic, 0)
	req.IsolationLevel = readCommitted
	result := send(c.unrecorded(), "", 17, req).Topics[0].Partitions[0]
	batches, _ := decodeBatches(result.RecordBatches)
	values, position, aborting := []string{}, int64(0), make(map[int64]bool)
	for _, b := range batches {
		position = b.FirstOffset + int64(b.LastOffsetDelta) + 1
		aborting[b.ProducerID] = aborting[b.ProducerID] || slices.ContainsFunc(result.AbortedTransactions, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return t.ProducerID == b.ProducerID && t.FirstOffset == b.FirstOffset
		})
		switch {
		case b.Attributes&controlAttribute != 0:
			delete(aborting, b.ProducerID)
		case b.Attributes&transactionalAttribute == 0 || !aborting[b.ProducerID]:
			for _, r := range b.Records {
				values = append(values, deref(r.Value))
			}
		}
	}
	c.note(label, []any{values, "position", position, "stable", result.LastStableOffset, "high watermark", result.HighWatermark})
}

// fetchStable fetches the offsets of partitions 0 and 1 with RequireStable, or all offsets if there is no topic.
func (g testGroup) fetchStable(label string, version int16, m committer, topics ...string) {
	req := &kmsg.OffsetFetchRequest{Group: g.id, RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.id, MemberEpoch: m.generation}}}
	if m.id != "" {
		req.Groups[0].MemberID = &m.id
	}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{0, 1}})
		req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: []int32{0, 1}})
	}
	send(g.c, label, version, req)
}
