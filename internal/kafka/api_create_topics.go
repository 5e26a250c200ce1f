package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopics, versions 2 to 7.
//
// Creates topics with Kafka's key hash, and requires OpCreate on each. Package topicconfig has the
// supported configs. A manual replica assignment also requires OpOperate, and is carried out by
// creating the topic and then reassigning its partitions.

func (c *conn) handleCreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	taken := sync.OnceValue(func() topicNames { // only a permitted topic needs them
		c.listener.refreshMetadata(ctx)
		return indexTopicNames(c.listener.router.View.Topics())
	})
	reqTopics, repeated := withoutRepeats(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	resp := kmsg.NewPtrCreateTopicsResponse()
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(reqTopics))
	forEachParallel(len(reqTopics), func(i int) {
		reqTopic, respTopic := &reqTopics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		var t partition.Topic
		var code int16
		var text *string
		if repeated[reqTopic.Topic] {
			code, text = repeatedTopicError(reqTopic.Topic)
		} else if !c.mayCreateTopic(reqTopic.Topic) {
			code, text = c.deny(onTopic(acl.Create, reqTopic.Topic))
		} else if code, text = taken().checkNew(reqTopic.Topic); code == 0 {
			t, code, text = c.createTopic(ctx, reqTopic, req.ValidateOnly)
		}
		switch respTopic.ErrorCode, respTopic.ErrorMessage = code, text; {
		case code != 0:
		case !c.aclAllows(onTopic(acl.DescribeConfigs, reqTopic.Topic)):
			respTopic.TopicID, respTopic.ConfigErrorCode = t.ID, errcode.TopicAuthorizationFailed
		default:
			respTopic.TopicID, respTopic.Configs = t.ID, c.listener.createdTopicConfigs(t)
			respTopic.NumPartitions, respTopic.ReplicationFactor = int32(t.Config.Partitions), int16(t.Config.Replicas)
		}
	})
	if req.ValidateOnly {
		c.listener.forecastCreateTopics(ctx, resp.Topics)
	}
	return resp
}

func (c *conn) mayCreateTopic(name string) bool {
	needed := onTopic(acl.Create, name)
	return c.checkACL(needed, onCluster(acl.Create)) == 0 && c.callbackAllows(needed)
}

// createTopic validates a topic whose name is available, and creates it unless validateOnly is set. It
// returns the topic as it is, or would be. The checks are in Kafka's order.
func (c *conn) createTopic(ctx context.Context, topic *kmsg.CreateTopicsRequestTopic, validateOnly bool) (t partition.Topic, code int16, text *string) {
	l, brokers := c.listener, c.listener.countDataBrokers()
	cfg := newTopicConfig(topic.Topic)
	if n := len(topic.ReplicaAssignment); n > 0 {
		cfg.Partitions, cfg.Replicas = n, len(topic.ReplicaAssignment[0].Replicas)
	} else {
		cfg.Partitions, cfg.Replicas = cmp.Or(int(max(topic.NumPartitions, 0)), l.cfg.DefaultPartitions), int(max(topic.ReplicationFactor, 0))
	}
	size := cfg.WithDefaults(brokers, false)
	req, err := c.newTopicRequest(ctx, cfg, topic.Configs)
	if err != nil && size.Validate() == nil {
		code, text = errcode.WithMessage(errcode.InvalidConfig, err.Error())
		return t, code, text
	}
	var assignment [][]int32
	if len(topic.ReplicaAssignment) > 0 {
		assignment, code, text = c.manualReplicaAssignment(topic)
	} else {
		code, text = checkTopicSize(topic.NumPartitions, topic.ReplicationFactor, brokers)
	}
	if err := size.Validate(); code == 0 && err != nil { // beyond a limit of Samsa
		code, text = errcode.WithMessage(errcode.PolicyViolation, err.Error())
	}
	if code != 0 {
		return t, code, text
	}

	t = partition.Topic{Config: req.Config.WithDefaults(brokers, false), KafkaConfigs: req.KafkaConfigs}
	if validateOnly {
		_, _ = rand.Read(t.ID[:]) // Kafka also reports an ID that no topic will have
		code, text = configError(t.Config.Validate())
		return t, code, text
	}
	if code, text = configError(l.router.TopicAdmin().CreateUserTopicFrom(ctx, req)); code == 0 && assignment != nil {
		code, text = l.applyReplicaAssignment(ctx, topic.Topic, 0, assignment)
	}
	if created, ok := l.router.View.Topic(topic.Topic); ok { // unless it has been deleted already
		t = created
	}
	return t, code, text
}

// checkTopicSize validates the numbers of a new topic, each of which may be -1 for the default.
func checkTopicSize(partitions int32, replicas int16, brokers int) (int16, *string) {
	switch {
	case replicas == 0 || replicas < -1:
		return errcode.WithMessage(errcode.InvalidReplicationFactor, fmt.Sprintf("the replication factor is %d; it may be 1 or more, or -1 for the default", replicas))
	case partitions == 0 || partitions < -1:
		return errcode.WithMessage(errcode.InvalidPartitions, fmt.Sprintf("the topic has %d partitions; it may have 1 or more, or -1 for the default", partitions))
	case int(replicas) > brokers:
		return errcode.WithMessage(errcode.InvalidReplicationFactor,
			fmt.Sprintf("the replication factor is %d, but the number of brokers that can store replicas is %d; lower it, or give -1 for the default", replicas, brokers))
	}
	return 0, nil
}

// countDataBrokers returns how many brokers can get new replicas. Voters that have not registered yet
// count, so that creation waits for a cluster that is starting.
func (l *Listener) countDataBrokers() (n int) {
	drained := l.router.Resize().Drained
	for _, b := range l.router.View.Brokers() {
		if !b.VoterOnly && !slices.Contains(drained, b.ID) {
			n++
		}
	}
	for _, id := range l.router.View.Voters() {
		if _, registered := l.router.View.Broker(id); !registered {
			n++
		}
	}
	return n
}

// manualReplicaAssignment validates the replica assignment of a new topic, and returns the brokers
// of each partition.
func (c *conn) manualReplicaAssignment(topic *kmsg.CreateTopicsRequestTopic) ([][]int32, int16, *string) {
	if topic.NumPartitions != -1 || topic.ReplicationFactor != -1 {
		code, text := errcode.WithMessage(errcode.InvalidRequest, "the request names the brokers of each partition: set the number of partitions and the replication factor to -1")
		return nil, code, text
	}
	slices.SortFunc(topic.ReplicaAssignment, func(entry, b kmsg.CreateTopicsRequestTopicReplicaAssignment) int {
		return cmp.Compare(entry.Partition, b.Partition)
	})
	all := make([][]int32, len(topic.ReplicaAssignment))
	for i, entry := range topic.ReplicaAssignment {
		if int(entry.Partition) != i {
			code, text := errcode.WithMessage(errcode.InvalidReplicaAssignment, fmt.Sprintf("the request has %d partitions, and they need the numbers 0 to %d, each once", len(all), len(all)-1))
			return nil, code, text
		}
		all[i] = entry.Replicas
	}
	code, text := c.checkReplicaAssignment(topic.Topic, all, 0)
	return all, code, text
}

// CheckDefaultPartitions returns an error if n is not a valid Config.DefaultPartitions.
func CheckDefaultPartitions(n int) error {
	return samsa.TopicConfig{Name: "any", Partitions: n}.WithDefaults(1, false).Validate()
}
