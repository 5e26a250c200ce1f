package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata, versions 0 to 13.
//
// Describes the open listeners as brokers, and the requested topics or all of them. Only ACLs
// restrict it. A broker without a listener appears among the replicas, but never as a leader or as
// the controller: this listener takes its place. With Config.AutoCreate, a missing topic is created
// if the request allows it and the client has OpCreate.
//
// A topic that is being restored has no partitions and a retriable error, and the list of all topics
// omits it. So a group whose clients assign partitions keeps consuming its other topics, and
// rebalances when the restore has finished.

func (c *conn) handleMetadata(ctx context.Context, req *kmsg.MetadataRequest) kmsg.Response {
	resp := kmsg.NewPtrMetadataResponse()
	nodes := c.listener.advertisedBrokers()
	for _, n := range nodes {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(n.id), n.host, n.port, n.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	view := c.listener.router.View
	resp.ControllerID = int32(c.listener.advertisedBrokerFor(nodes, view.Controller()).id)
	cluster := view.Cluster().String()
	resp.ClusterID = &cluster
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = c.authorizedOperations(acl.Cluster, acl.ClusterName)
	}
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		c.listener.refreshMetadata(ctx)
		for _, t := range view.Topics() {
			if !c.listener.isRestoring(t) && c.aclAllows(onTopic(acl.Describe, t.Config.Name)) {
				resp.Topics = append(resp.Topics, c.listener.topicMetadata(nodes, t))
			}
		}
	}
	for _, ref := range distinctBy(topicRefsOf(req.Topics), func(ref topicRef) topicRef { return ref }) {
		t, code := c.findOrCreateTopic(ctx, ref, req.AllowAutoTopicCreation || req.Version < 4)
		if code == 0 && c.listener.isRestoring(t) {
			t, code = partition.Topic{}, errcode.LeaderNotAvailable
		}
		topic := c.listener.topicMetadata(nodes, t)
		if topic.ErrorCode = code; code != 0 && ref.byID {
			topic.Topic, topic.TopicID = nil, ref.id
		} else if code != 0 {
			topic.Topic = &ref.name
		}
		resp.Topics = append(resp.Topics, topic)
	}
	for i, topic := range resp.Topics {
		if req.IncludeTopicAuthorizedOperations && topic.Topic != nil && topic.ErrorCode != errcode.TopicAuthorizationFailed {
			resp.Topics[i].AuthorizedOperations = c.authorizedOperations(acl.Topic, *topic.Topic)
		}
	}
	return resp
}

// topicRefsOf returns the topics that a Metadata request names. An ID takes precedence, because the
// Java client sends an empty name with it.
func topicRefsOf(reqTopics []kmsg.MetadataRequestTopic) []topicRef {
	refs := make([]topicRef, len(reqTopics))
	for i, t := range reqTopics {
		if t.Topic == nil || t.TopicID != [16]byte{} {
			refs[i] = topicRef{byID: true, id: t.TopicID}
		} else {
			refs[i] = topicRef{name: *t.Topic}
		}
	}
	return refs
}

func (c *conn) findOrCreateTopic(ctx context.Context, ref topicRef, mayCreate bool) (partition.Topic, int16) {
	if ref.byID {
		t, code := c.listener.topicByID(ctx, ref.id)
		if code == 0 && c.checkACL(onTopic(acl.Describe, t.Config.Name)) != 0 {
			return partition.Topic{}, errcode.TopicAuthorizationFailed
		}
		return t, code
	}
	if code := c.checkACL(onTopic(acl.Describe, ref.name)); code != 0 {
		return partition.Topic{}, code
	}
	t, code := c.listener.topicByName(ctx, ref.name)
	if code == errcode.UnknownTopicOrPartition && c.listener.cfg.AutoCreate && mayCreate {
		if c.loadPolicy(ctx, kmsg.CreateTopics) != nil { // a change needs current ACLs
			return partition.Topic{}, errcode.LeaderNotAvailable
		}
		return c.autoCreateTopic(ctx, ref.name)
	}
	return t, code
}

// topicMetadata converts a topic for a Metadata response. It names a listener from nodes as each
// partition's leader.
func (l *Listener) topicMetadata(nodes []advertisedBroker, t partition.Topic) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Config.Name, t.ID, topics.IsInternal(t.Config.Name)
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, st := range t.Partitions {
		p := &out.Partitions[i]
		p.Default()
		p.Partition, p.LeaderEpoch = int32(i), int32(st.Epoch)
		p.Leader = int32(l.advertisedBrokerFor(nodes, st.Leader).id) // without a leader this listener, which waits for one
		p.Replicas, p.ISR = toInt32s(st.Replicas), toInt32s(st.ISR)
		for _, id := range st.Replicas {
			if b, known := l.router.View.Broker(id); !known || b.Fenced {
				p.OfflineReplicas = append(p.OfflineReplicas, int32(id))
			}
		}
	}
	return out
}
