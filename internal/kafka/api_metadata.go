package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata, versions 0 to 12.
//
// Describes the open listeners as brokers, and the requested topics or all of them. It needs no
// permission. A broker without a listener appears among the replicas, but never as a leader or as
// the controller: this listener takes its place. With Config.AutoCreate, a missing topic is created
// if the request allows it and the client has OpCreate.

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
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		c.listener.refreshMetadata(ctx)
		for _, t := range view.Topics() {
			resp.Topics = append(resp.Topics, c.listener.topicMetadata(nodes, t))
		}
		return resp
	}
	name := func(reqTopic kmsg.MetadataRequestTopic) string {
		if reqTopic.Topic == nil {
			return string(reqTopic.TopicID[:])
		}
		return *reqTopic.Topic
	}
	for _, reqTopic := range distinctBy(req.Topics, name) {
		var t partition.Topic
		var code int16
		if reqTopic.Topic != nil {
			t, code = c.listener.topicByName(ctx, *reqTopic.Topic)
			if code == errcode.UnknownTopicOrPartition && c.listener.cfg.AutoCreate && (req.AllowAutoTopicCreation || req.Version < 4) {
				t, code = c.autoCreateTopic(ctx, *reqTopic.Topic)
			}
			t.Config.Name = *reqTopic.Topic
		} else if t, code = c.listener.topicByID(ctx, reqTopic.TopicID); code != 0 {
			t.ID = reqTopic.TopicID
		}
		topic := c.listener.topicMetadata(nodes, t)
		topic.ErrorCode = code
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// topicMetadata converts a topic for a Metadata response. It names a listener from nodes as each
// partition's leader.
func (l *Listener) topicMetadata(nodes []advertisedBroker, t partition.Topic) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	if t.Config.Name != "" {
		out.Topic = &t.Config.Name
	}
	out.TopicID, out.IsInternal = t.ID, topics.IsInternal(t.Config.Name)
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
