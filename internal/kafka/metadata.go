package kafka

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node is a listener as clients know it.
type node struct {
	id samsa.BrokerID
	address
	rack *string
}

// online returns the listeners that clients may use, by rising id. This one is always among them.
func (l *Listener) online() []node {
	var all []node
	closed := l.closedPeers()
	for id, at := range l.nodes {
		b, known := l.router.View.Broker(id)
		if id != l.self && (!known || b.Fenced || closed[id]) {
			continue
		}
		all = append(all, node{id: id, address: at, rack: unlessEmpty(b.Rack)})
	}
	slices.SortFunc(all, func(a, b node) int { return int(a.id - b.id) })
	return all
}

// at returns the listener at a broker, or this one. A request to any listener works: the right one saves
// a hop.
func (l *Listener) at(all []node, id samsa.BrokerID) node {
	if i := slices.IndexFunc(all, func(n node) bool { return n.id == id }); i >= 0 {
		return all[i]
	}
	return all[slices.IndexFunc(all, func(n node) bool { return n.id == l.self })]
}

// metadata answers where topics are. Brokers without a listener are named as replicas, but not as leaders.
func (c *conn) metadata(ctx context.Context, r *kmsg.MetadataRequest) kmsg.Response {
	a := kmsg.NewPtrMetadataResponse()
	nodes := c.l.online()
	for _, n := range nodes {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(n.id), n.host, n.port, n.rack
		a.Brokers = append(a.Brokers, b)
	}
	view := c.l.router.View
	a.ControllerID = int32(c.l.at(nodes, view.Controller()).id)
	cluster := view.Cluster().String()
	a.ClusterID = &cluster
	if r.Topics == nil || r.Version == 0 && len(r.Topics) == 0 {
		c.l.refresh(ctx)
		for _, t := range view.Topics() {
			a.Topics = append(a.Topics, c.l.describe(nodes, t))
		}
		return a
	}
	name := func(q kmsg.MetadataRequestTopic) string {
		if q.Topic == nil {
			return string(q.TopicID[:])
		}
		return *q.Topic
	}
	for _, q := range distinct(r.Topics, name) {
		var t partition.Topic
		var code int16
		if q.Topic != nil {
			t, code = c.l.find(ctx, *q.Topic)
			if code == unknownTopic && c.l.cfg.AutoCreate && (r.AllowAutoTopicCreation || r.Version < 4) {
				t, code = c.autoCreate(ctx, *q.Topic)
			}
			t.Config.Name = *q.Topic
		} else if t, code = c.l.findID(ctx, q.TopicID); code != 0 {
			t.ID = q.TopicID
		}
		topic := c.l.describe(nodes, t)
		topic.ErrorCode = code
		a.Topics = append(a.Topics, topic)
	}
	return a
}

// autoCreate creates a topic that a client has asked for.
func (c *conn) autoCreate(ctx context.Context, name string) (partition.Topic, int16) {
	if !c.allowed(samsa.OpCreate, name, "") {
		return partition.Topic{}, topicDenied
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	if err := c.l.cfg.Client.CreateTopic(ctx, newTopic(name)); err != nil {
		return partition.Topic{}, unknownTopic
	}
	return c.l.find(ctx, name)
}

func (l *Listener) describe(nodes []node, t partition.Topic) kmsg.MetadataResponseTopic {
	x := kmsg.NewMetadataResponseTopic()
	if t.Config.Name != "" {
		x.Topic = &t.Config.Name
	}
	x.TopicID, x.IsInternal = t.ID, t.Config.Name == control.OffsetsTopic
	x.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, st := range t.Partitions {
		p := &x.Partitions[i]
		p.Default()
		p.Partition, p.LeaderEpoch = int32(i), int32(st.Epoch)
		p.Leader = int32(l.at(nodes, st.Leader).id) // without a leader, the listener waits for the next one
		p.Replicas, p.ISR = numbersOf(st.Replicas), numbersOf(st.ISR)
		for _, id := range st.Replicas {
			if b, known := l.router.View.Broker(id); !known || b.Fenced {
				p.OfflineReplicas = append(p.OfflineReplicas, int32(id))
			}
		}
	}
	return x
}

func numbersOf(ids []partition.BrokerID) []int32 {
	all := make([]int32, len(ids))
	for i, id := range ids {
		all[i] = int32(id)
	}
	return all
}

// refreshWithin bounds how long an answer waits for the controller. After that it says what this client knows.
const refreshWithin = time.Second

// refresh waits until this client has the newest metadata.
func (l *Listener) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refreshWithin)
	defer cancel()
	_ = l.router.Sync(ctx)
}

// find returns a topic, or Kafka's number of the error.
func (l *Listener) find(ctx context.Context, name string) (partition.Topic, int16) {
	if t, ok := l.router.View.Topic(name); ok {
		return t, 0
	}
	if partition.CheckName(name) != nil {
		return partition.Topic{}, invalidTopic
	}
	ctx, cancel := context.WithTimeout(ctx, refreshWithin)
	defer cancel()
	t, err := l.router.Find(ctx, name)
	if err != nil {
		return t, unknownTopic
	}
	return t, 0
}

// topicFor returns a topic with which the client may do something, or Kafka's number of the error.
func (c *conn) topicFor(ctx context.Context, op samsa.Operation, name string) (partition.Topic, int16) {
	t, code := c.l.find(ctx, name)
	if code == 0 && !c.allowed(op, name, "") {
		code = topicDenied
	}
	return t, code
}

// partitionOf returns the error for one partition of a topic. It is that of the topic, if there is one.
func partitionOf(t partition.Topic, n int32, code int16) int16 {
	if code == 0 && (n < 0 || int(n) >= len(t.Partitions)) {
		return unknownTopic
	}
	return code
}

func (l *Listener) findID(ctx context.Context, id partition.UUID) (partition.Topic, int16) {
	if t, ok := l.router.View.TopicByID(id); ok {
		return t, 0
	}
	l.refresh(ctx)
	if t, ok := l.router.View.TopicByID(id); ok {
		return t, 0
	}
	return partition.Topic{}, unknownTopicID
}

// The types of what has a coordinator.
const (
	ofGroup       = 0
	ofTransaction = 1
)

var noTransactions = "transactions are not offered: remove the transactional id"

// findCoordinator names the listener at a group's coordinator.
func (c *conn) findCoordinator(r *kmsg.FindCoordinatorRequest) kmsg.Response {
	a := kmsg.NewPtrFindCoordinatorResponse()
	nodes := c.l.online()
	find := func(name string) (node, int16, *string) {
		switch {
		case r.CoordinatorType != ofGroup:
			c.log(slog.LevelWarn, "transaction refused; remove the client's transactional id")
			return node{id: -1}, unsupportedVersion, &noTransactions
		case !c.allowed(samsa.OpDescribe, "", name):
			return node{id: -1}, groupDenied, nil
		}
		t, _ := c.l.router.View.Topic(control.OffsetsTopic) // the first group creates it
		if len(t.Partitions) == 0 {
			return c.l.at(nodes, c.l.self), 0, nil
		}
		return c.l.at(nodes, t.Partitions[group.PartitionOf(name, len(t.Partitions))].Leader), 0, nil
	}
	for _, key := range distinct(r.CoordinatorKeys, itself) {
		x := kmsg.NewFindCoordinatorResponseCoordinator()
		n, code, text := find(key)
		x.Key, x.NodeID, x.Host, x.Port, x.ErrorCode, x.ErrorMessage = key, int32(n.id), n.host, n.port, code, text
		a.Coordinators = append(a.Coordinators, x)
	}
	if r.Version < 4 {
		n, code, text := find(r.CoordinatorKey)
		a.NodeID, a.Host, a.Port, a.ErrorCode, a.ErrorMessage = int32(n.id), n.host, n.port, code, text
	}
	return a
}

// initProducer gives an idempotent producer its identity. Each one is new, so the epoch is always 0.
func initProducer(r *kmsg.InitProducerIDRequest) kmsg.Response {
	a := kmsg.NewPtrInitProducerIDResponse()
	if r.TransactionalID != nil {
		a.ErrorCode, a.ProducerID, a.ProducerEpoch = unsupportedVersion, -1, -1
		return a
	}
	a.ProducerID = rand.Int64()
	return a
}

// failed returns the code of a call that has failed before there was an answer.
func failed(err error) partition.Code {
	if code, ok := errors.AsType[partition.Code](err); ok {
		return code
	}
	return partition.TimedOut
}
