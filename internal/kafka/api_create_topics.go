package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// within returns how long a change may take, as the client says.
func within(ms int32) time.Duration {
	return min(max(time.Duration(ms)*time.Millisecond, time.Second), time.Minute)
}

// explain returns Kafka's number and a text for the error of a change.
func explain(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	if code, ok := errors.AsType[partition.Code](err); ok {
		return refuse(number(code), err.Error())
	}
	return refuse(requestTimedOut, err.Error())
}

func refuse(code int16, text string) (int16, *string) { return code, &text }

// createTopics creates topics.
func (c *conn) createTopics(ctx context.Context, r *kmsg.CreateTopicsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	a := kmsg.NewPtrCreateTopicsResponse()
	times := make(map[string]int)
	for _, q := range r.Topics {
		times[q.Topic]++
	}
	r.Topics = distinct(r.Topics, func(q kmsg.CreateTopicsRequestTopic) string { return q.Topic })
	a.Topics = make([]kmsg.CreateTopicsResponseTopic, len(r.Topics))
	each(len(r.Topics), func(i int) {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.NumPartitions, x.ReplicationFactor = q.Topic, -1, -1
		if times[q.Topic] > 1 {
			x.ErrorCode, x.ErrorMessage = refuse(invalidRequest, fmt.Sprintf("the request names topic %q %d times", q.Topic, times[q.Topic]))
			return
		}
		x.ErrorCode, x.ErrorMessage = c.createTopic(ctx, q, r.ValidateOnly)
		if t, ok := c.l.router.View.Topic(q.Topic); ok && x.ErrorCode == 0 {
			x.TopicID, x.NumPartitions, x.ReplicationFactor = t.ID, int32(t.Config.Partitions), int16(t.Config.Replicas)
			for _, s := range settings {
				y, value := kmsg.NewCreateTopicsResponseTopicConfig(), s.show(t.Config)
				y.Name, y.Value, y.Source = s.name, &value, int8(kmsg.ConfigSourceDynamicTopicConfig)
				x.Configs = append(x.Configs, y)
			}
		}
	})
	return a
}

func (c *conn) createTopic(ctx context.Context, q *kmsg.CreateTopicsRequestTopic, dry bool) (int16, *string) {
	if !c.allowed(samsa.OpCreate, q.Topic, "") {
		return topicDenied, nil
	}
	if _, code := c.l.find(ctx, q.Topic); code == 0 {
		return refuse(topicExists, fmt.Sprintf("topic %q exists", q.Topic))
	}
	var places [][]int32
	if len(q.ReplicaAssignment) > 0 {
		var code int16
		var text *string
		if places, code, text = c.chosen(q); code != 0 {
			return code, text
		}
		q.NumPartitions, q.ReplicationFactor = int32(len(places)), int16(len(places[0]))
	}
	if q.NumPartitions == 0 || q.NumPartitions < -1 {
		return refuse(invalidPartitions, fmt.Sprintf("the topic has %d partitions; it may have 1 or more, or -1 for the default", q.NumPartitions))
	}
	if q.ReplicationFactor == 0 || q.ReplicationFactor < -1 {
		return refuse(invalidReplication, fmt.Sprintf("the replication factor is %d; it may be 1 or more, or -1 for the default", q.ReplicationFactor))
	}
	cfg := newTopic(q.Topic)
	cfg.Partitions, cfg.Replicas = int(max(q.NumPartitions, 0)), int(max(q.ReplicationFactor, 0))
	for _, s := range q.Configs {
		known, err := hint(s.Name, s.Value)
		if err != nil {
			return refuse(invalidConfig, err.Error())
		} else if known || s.Name == maxCompactionLag && s.Value == nil { // its default depends on the minimum
			continue
		}
		if err := configure(&cfg, cfg.Replicas, s.Name, s.Value); err != nil {
			return refuse(invalidConfig, err.Error())
		}
	}
	cfg = c.withinLevel(ctx, samsa.TopicConfig{}, cfg)
	brokers := len(c.l.router.View.Brokers())
	explain := explain
	if newTopic(q.Topic).WithDefaults(brokers, false).Validate() == nil { // the name is valid
		explain = configError
	}
	if dry {
		return explain(cfg.WithDefaults(brokers, false).Validate())
	}
	if code, text := explain(c.l.cfg.Client.CreateTopic(ctx, cfg)); code != 0 || places == nil {
		return code, text
	}
	return c.l.settle(ctx, q.Topic, 0, places)
}

// deleteTopics deletes topics.
func (c *conn) deleteTopics(ctx context.Context, r *kmsg.DeleteTopicsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	for i := range r.TopicNames { // of older versions
		r.Topics = append(r.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &r.TopicNames[i]})
	}
	a := kmsg.NewPtrDeleteTopicsResponse()
	a.Topics = make([]kmsg.DeleteTopicsResponseTopic, len(r.Topics))
	each(len(r.Topics), func(i int) {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.TopicID = q.Topic, q.TopicID
		var t partition.Topic
		if q.Topic != nil {
			t, x.ErrorCode = c.l.find(ctx, *q.Topic)
		} else if t, x.ErrorCode = c.l.findID(ctx, q.TopicID); x.ErrorCode == 0 {
			x.Topic = &t.Config.Name
		}
		switch {
		case x.ErrorCode != 0:
		case !c.allowed(samsa.OpDelete, t.Config.Name, ""):
			x.ErrorCode = topicDenied
		default:
			x.TopicID = t.ID
			x.ErrorCode, x.ErrorMessage = explain(c.l.cfg.Client.DeleteTopic(ctx, t.Config.Name))
		}
	})
	return a
}

// createPartitions gives topics more partitions.
func (c *conn) createPartitions(ctx context.Context, r *kmsg.CreatePartitionsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	a := kmsg.NewPtrCreatePartitionsResponse()
	a.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(r.Topics))
	each(len(r.Topics), func(i int) {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic = q.Topic
		x.ErrorCode, x.ErrorMessage = c.addPartitions(ctx, q, r.ValidateOnly)
	})
	return a
}

func (c *conn) addPartitions(ctx context.Context, q *kmsg.CreatePartitionsRequestTopic, dry bool) (int16, *string) {
	t, code := c.topicFor(ctx, samsa.OpAlter, q.Topic)
	if code != 0 {
		return code, nil
	}
	had := len(t.Partitions)
	if int(q.Count) <= had {
		return refuse(invalidPartitions, fmt.Sprintf("topic %q has %d partitions; ask for more", q.Topic, had))
	}
	wanted := t.Config
	wanted.Partitions = int(q.Count)
	if err := wanted.Validate(); err != nil {
		return refuse(invalidPartitions, err.Error())
	}
	var places [][]int32
	for _, a := range q.Assignment {
		places = append(places, a.Replicas)
	}
	if places != nil {
		if len(places) != int(q.Count)-had {
			return refuse(invalidAssignment, fmt.Sprintf("topic %q gets %d new partitions, and the request has brokers for %d", q.Topic, int(q.Count)-had, len(places)))
		}
		if code, text := c.placeable(q.Topic, places, replicasOf(t.Partitions[0])); code != 0 {
			return code, text
		}
	}
	if dry {
		return 0, nil
	}
	if code, text := explain(c.l.cfg.Client.AddPartitions(ctx, q.Topic, int(q.Count))); code != 0 || places == nil {
		return code, text
	}
	return c.l.settle(ctx, q.Topic, had, places)
}

// deleteRecords deletes the oldest records of partitions.
func (c *conn) deleteRecords(ctx context.Context, r *kmsg.DeleteRecordsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	a := kmsg.NewPtrDeleteRecordsResponse()
	a.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(r.Topics))
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.DeleteRecordsResponseTopicPartition, len(q.Partitions))
		t, code := c.topicFor(ctx, samsa.OpDelete, q.Topic)
		if code == 0 && cluster.NotOwn(q.Topic) != nil {
			code = invalidTopic
		}
		each(len(q.Partitions), func(k int) {
			p, y := &q.Partitions[k], &x.Partitions[k]
			y.Default()
			y.Partition, y.LowWatermark, y.ErrorCode = p.Partition, -1, partitionOf(t, p.Partition, code)
			if y.ErrorCode != 0 {
				return
			}
			start, err := c.l.cfg.Client.Topic(q.Topic).Partition(samsa.PartitionID(p.Partition)).DeleteBefore(ctx, samsa.Offset(p.Offset))
			if y.ErrorCode, _ = explain(err); err == nil {
				y.LowWatermark = int64(start)
			}
		})
	}
	return a
}

// describeCluster names the listeners.
func (c *conn) describeCluster() kmsg.Response {
	a := kmsg.NewPtrDescribeClusterResponse()
	nodes := c.l.online()
	a.ClusterID = c.l.router.View.Cluster().String()
	a.ControllerID = int32(c.l.at(nodes, c.l.router.View.Controller()).id)
	for _, n := range nodes {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(n.id), n.host, n.port, n.rack
		a.Brokers = append(a.Brokers, b)
	}
	return a
}
