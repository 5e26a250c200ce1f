package costs

import (
	"fmt"
	"sync"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	topicnames "github.com/samsalog/samsa/partition/topics"
)

const (
	topic     = "orders"
	self      = "self"         // the measured member of each group
	timeoutMs = 30 * 60 * 1000 // outlasts the test
)

// A population is the state that the rows find. They leave few objects behind.
type population struct {
	large    dimension
	sequence int64 // for names and heartbeats

	id           partition.ID // partition 0 of topic
	queue, table partition.ID // of a small topic, and of a compacted one
	history      partition.ID // of a topic with KeyHistory

	// In the groups with members, self owns all partitions of topic. The others read queue.
	idleGroup, idleShareGroup                           string
	samsaGroup, consumerGroup, classicGroup, shareGroup string

	samsaMember                           group.HeartbeatResponse
	consumerEpoch, generation, shareEpoch int32
}

func (p *population) count(d dimension) int {
	if d == p.large {
		return many
	}
	return few
}

func (p *population) next() int64 {
	p.sequence++
	return p.sequence
}

// newName returns an unused name that belongs to partition 0 of the offsets topic.
func (p *population) newName() string {
	for {
		name := fmt.Sprint("name-", p.next())
		if group.PartitionOf(name, topicnames.OffsetsPartitions) == 0 {
			return name
		}
	}
}

func (f *fixture) populate(large dimension) {
	f.large = large
	_, err := f.router.OffsetsTopic(f.t.Context())
	f.must(err)
	f.must(f.admin.TransferLeader(f.t.Context(), topicnames.Offsets, 0, 1))
	f.id = f.createTopic(samsa.TopicConfig{Name: topic, Partitions: f.count(partitions)})
	f.queue = f.createTopic(samsa.TopicConfig{Name: "queue"})
	f.table = f.createTopic(samsa.TopicConfig{Name: "table", Compact: true})
	f.history = f.createTopic(samsa.TopicConfig{Name: "history", KeyHistory: true})
	f.produce(f.id)
	f.produce(f.table)
	f.produce(f.history)

	var commits []offsets.PartitionCommit
	for p := range partition.PartitionID(f.count(partitions)) {
		commits = append(commits, commitOf(partition.ID{Topic: f.id.Topic, Partition: p})...)
	}
	for range f.count(topics) {
		cfg := samsa.TopicConfig{Name: f.newName(), Replicas: 2}
		created := call(f, protocol.CreateTopic, partition.CreateTopicRequest{Config: cfg})
		commits = append(commits, commitOf(partition.ID{Topic: created.Topic})...)
	}
	// The offsets of a deleted topic expire, so their groups have one more kind of deadline.
	withDeleted := append(commitOf(f.createTopic(samsa.TopicConfig{Name: "deleted"})), commits...)
	f.idleGroup = f.newGroup(withDeleted)
	f.samsaGroup = f.newGroup(commits)
	f.consumerGroup = f.newGroup(withDeleted)
	f.classicGroup = f.newGroup(commits)
	f.idleShareGroup = f.newShareGroup(commits)
	f.shareGroup = f.newShareGroup(withDeleted)
	f.must(f.admin.DeleteTopic(f.t.Context(), "deleted"))
	time.Sleep(5 * time.Second) // a follower lists a new partition in every fetch, until it is idle

	for range f.count(transactions) {
		tx := f.beginTransaction(f.newName(), f.id)
		call(f, protocol.EndTransaction, txn.EndRequest{Name: tx.name, Producer: tx.producer, Commit: true})
		f.beginTransaction(tx.name, f.queue)
	}
	for range f.count(groups) {
		f.joinGroup(f.newGroup(commitOf(f.queue)), self, "queue")
	}
	f.populateClassicGroup()
	for i := range f.count(members) {
		f.joinGroup(f.samsaGroup, fmt.Sprint(i), "queue")
		f.joinGroup(f.consumerGroup, fmt.Sprint(i), "queue")
		f.joinShareGroup(fmt.Sprint(i), "queue")
	}
	f.samsaMember = f.joinGroup(f.samsaGroup, self, topic)
	f.consumerEpoch = f.joinConsumerGroup(self, topic)
	f.shareEpoch = f.joinShareGroup(self, topic)
}

// checkPopulation fails if objects have expired, because later rows would then prove nothing.
func (f *fixture) checkPopulation() {
	for _, name := range []string{f.samsaGroup, f.consumerGroup, f.classicGroup, f.shareGroup} {
		info := call(f, protocol.DescribeGroup, group.DescribeRequest{Group: name}).Info
		require.Equal(f.t, f.count(members)+1, len(info.Members))
		require.GreaterOrEqual(f.t, len(info.Commits), f.count(topics)+f.count(partitions))
	}
	open := call(f, protocol.ListTransactions, txn.ListRequest{Unfinished: true}).Transactions
	require.GreaterOrEqual(f.t, len(open), f.count(transactions))
}

// createTopic returns partition 0 of a new topic. Broker 1 leads it, and broker 2 follows.
func (f *fixture) createTopic(cfg samsa.TopicConfig) partition.ID {
	cfg.Replicas = 2
	f.must(f.admin.CreateTopic(f.t.Context(), cfg))
	f.must(f.admin.TransferLeader(f.t.Context(), cfg.Name, 0, 1))
	created, _ := f.router.View.Topic(cfg.Name)
	return partition.ID{Topic: created.ID}
}

// batchOf returns a batch of one record. With a producer, it is the first of a transaction.
func batchOf(producer *txn.Identity) log.Batch {
	var b log.Builder
	if producer != nil {
		b.Identify(producer.ID, producer.Epoch, 0)
		b.SetTransactional()
	}
	b.Append(time.Now().UnixMilli(), []byte("key"), []byte("value"), nil)
	return b.Build()
}

func idempotentBatchOf(producerID int64) log.Batch {
	var b log.Builder
	b.Identify(producerID, 0, 0)
	b.Append(time.Now().UnixMilli(), nil, []byte("value"), nil)
	return b.Build()
}

func produceRequest(id partition.ID) partition.ProduceRequest {
	return partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, Acks: samsa.AcksAll, TimeoutMs: 1000}
}

func (f *fixture) produce(id partition.ID) log.Offset {
	return call(f, protocol.Produce, produceRequest(id), batchOf(nil)).First
}

func commitOf(id partition.ID) []offsets.PartitionCommit {
	return []offsets.PartitionCommit{{ID: id, Epoch: log.NoEpoch}}
}

func (f *fixture) commit(name string, commits []offsets.PartitionCommit) {
	call(f, protocol.Commit, offsets.CommitRequest{Group: name, MemberEpoch: offsets.NoMember, Partitions: commits})
}

func (f *fixture) newGroup(commits []offsets.PartitionCommit) string {
	name := f.newName()
	f.commit(name, commits)
	return name
}

func (f *fixture) newShareGroup(commits []offsets.PartitionCommit) string {
	req := share.Request{Op: share.SetOffsets, Group: f.newName()}
	for _, c := range commits {
		req.Offsets = append(req.Offsets, share.PartitionOffset{ID: c.ID})
	}
	call(f, protocol.ShareGroup, req)
	return req.Group
}

func (f *fixture) joinGroup(name, member, topic string) group.HeartbeatResponse {
	return call(f, protocol.GroupHeartbeat, group.HeartbeatRequest{
		Group: name, Member: member, Sequence: f.next(), Topics: []string{topic}, SessionMs: timeoutMs,
	})
}

func (f *fixture) joinConsumerGroup(member, topic string) (epoch int32) {
	return f.send(&kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: f.consumerGroup, MemberID: member, RebalanceTimeoutMillis: timeoutMs,
		SubscribedTopicNames: []string{topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
}

func (f *fixture) joinShareGroup(member, topic string) (epoch int32) {
	return f.send(&kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: f.shareGroup, MemberID: member, SubscribedTopicNames: []string{topic},
	}).(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
}

func subscriptionTo(topic string) []byte {
	return (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)
}

func (f *fixture) classicRequest(op classic.Op, member string) classic.Request {
	req := classic.Request{Op: op, Group: f.classicGroup, Generation: f.generation}
	req.Member.ID = member
	return req
}

// startClassicJoin sends a static member's Join, which waits for the rest of the group.
func (f *fixture) startClassicJoin(wg *sync.WaitGroup, member, topic string) {
	req := classic.Request{
		Op: classic.Join, Group: f.classicGroup, NewID: member, ProtocolType: "consumer", InitialDelayMs: 1,
		Member: classic.Member{
			Identity:  classic.Identity{Instance: member},
			SessionMs: timeoutMs, RebalanceMs: timeoutMs,
			Protocols:    []classic.Protocol{{Name: "range", Metadata: subscriptionTo(topic)}},
			Subscription: classic.Subscription{Topics: []string{topic}},
		},
	}
	wg.Go(func() { f.router.Groups().ClassicGroup(f.t.Context(), req) })
	synctest.Wait()
}

// populateClassicGroup completes a rebalance, which member "0" leads.
func (f *fixture) populateClassicGroup() {
	var wg sync.WaitGroup
	for i := range f.count(members) {
		f.startClassicJoin(&wg, fmt.Sprint(i), "queue")
	}
	f.startClassicJoin(&wg, self, topic)
	wg.Wait()
	f.generation = 1

	owned := classic.TopicPartitions{Topic: topic}
	for p := range int32(f.count(partitions)) {
		owned.Partitions = append(owned.Partitions, p)
	}
	assignment := classic.Assignment{Data: []byte("all"), Topics: []classic.TopicPartitions{owned}}
	req := f.classicRequest(classic.Sync, "0")
	req.Assignments = []classic.MemberAssignment{{ID: self, Assignment: assignment}}
	call(f, protocol.ClassicGroup, req)
}

type transaction struct {
	name     string
	producer txn.Identity
	serial   int64
}

// beginTransaction returns an open transaction that has written a record.
func (f *fixture) beginTransaction(name string, id partition.ID) transaction {
	tx := transaction{name: name}
	init := txn.InitRequest{Name: name, TimeoutMs: timeoutMs}
	copy(init.Owner[:], fmt.Sprint(f.next()))
	tx.producer = call(f, protocol.InitTransactions, init).Producer
	tx.serial = call(f, protocol.JoinTransaction, txn.JoinRequest{
		Name: name, Producer: tx.producer, Add: true, Participants: []txn.Participant{{Partition: id}},
	}).Serial
	req := produceRequest(id)
	req.Transaction = name
	call(f, protocol.Produce, req, batchOf(&tx.producer))
	return tx
}
