package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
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
	resp := kmsg.NewPtrCreateTopicsResponse()
	occurrences := make(map[string]int)
	for _, reqTopic := range req.Topics {
		occurrences[reqTopic.Topic]++
	}
	req.Topics = distinctBy(req.Topics, func(reqTopic kmsg.CreateTopicsRequestTopic) string { return reqTopic.Topic })
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(req.Topics))
	forEachParallel(len(req.Topics), func(i int) {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic, respTopic.NumPartitions, respTopic.ReplicationFactor = reqTopic.Topic, -1, -1
		if occurrences[reqTopic.Topic] > 1 {
			respTopic.ErrorCode, respTopic.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("the request names topic %q %d times", reqTopic.Topic, occurrences[reqTopic.Topic]))
			return
		}
		respTopic.ErrorCode, respTopic.ErrorMessage = c.createTopic(ctx, reqTopic, req.ValidateOnly)
		if t, ok := c.listener.router.View.Topic(reqTopic.Topic); ok && respTopic.ErrorCode == 0 {
			respTopic.TopicID = t.ID
			respTopic.NumPartitions = int32(t.Config.Partitions)
			respTopic.ReplicationFactor = int16(t.Config.Replicas)
			respTopic.Configs = c.listener.createdTopicConfigs(t)
		}
	})
	return resp
}

// createTopic validates one topic of a CreateTopics request, and creates it unless validateOnly is
// set.
func (c *conn) createTopic(ctx context.Context, topic *kmsg.CreateTopicsRequestTopic, validateOnly bool) (int16, *string) {
	if !c.isAuthorized(samsa.OpCreate, topic.Topic, "") {
		return errcode.TopicAuthorizationFailed, nil
	}
	if _, code := c.listener.topicByName(ctx, topic.Topic); code == 0 {
		return errcode.WithMessage(errcode.TopicAlreadyExists, fmt.Sprintf("topic %q exists", topic.Topic))
	}
	if err := partition.CheckName(topic.Topic); err != nil {
		return adminError(err)
	}
	var assignment [][]int32
	if len(topic.ReplicaAssignment) > 0 {
		var code int16
		var text *string
		if assignment, code, text = c.manualReplicaAssignment(topic); code != 0 {
			return code, text
		}
		topic.NumPartitions, topic.ReplicationFactor = int32(len(assignment)), int16(len(assignment[0]))
	}
	if topic.NumPartitions == 0 || topic.NumPartitions < -1 {
		return errcode.WithMessage(errcode.InvalidPartitions, fmt.Sprintf("the topic has %d partitions; it may have 1 or more, or -1 for the default", topic.NumPartitions))
	}
	if topic.ReplicationFactor == 0 || topic.ReplicationFactor < -1 {
		return errcode.WithMessage(errcode.InvalidReplicationFactor, fmt.Sprintf("the replication factor is %d; it may be 1 or more, or -1 for the default", topic.ReplicationFactor))
	}
	cfg := newTopicConfig(topic.Topic)
	cfg.Partitions, cfg.Replicas = cmp.Or(int(max(topic.NumPartitions, 0)), c.listener.cfg.DefaultPartitions), int(max(topic.ReplicationFactor, 0))
	req, err := c.newTopicRequest(ctx, cfg, topic.Configs)
	if err != nil {
		return errcode.WithMessage(errcode.InvalidConfig, err.Error())
	}
	brokers := len(c.listener.router.View.Brokers())
	toError := adminError
	if newTopicConfig(topic.Topic).WithDefaults(brokers, false).Validate() == nil { // the name is valid, so blame the config
		toError = configError
	}
	if validateOnly {
		return toError(req.Config.WithDefaults(brokers, false).Validate())
	}
	if code, text := toError(c.listener.router.CreateUserTopicFrom(ctx, req)); code != 0 || assignment == nil {
		return code, text
	}
	return c.listener.applyReplicaAssignment(ctx, topic.Topic, 0, assignment)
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
