package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreatePartitions, versions 0 to 3.
//
// Raises the partition count of topics, and requires OpAlter on each. A manual replica assignment
// also requires OpOperate, and is carried out by adding the partitions and then reassigning them.
// If the request names a topic more than once, the highest count applies.

func (c *conn) handleCreatePartitions(ctx context.Context, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrCreatePartitionsResponse()
	mayAlter := func(t kmsg.CreatePartitionsRequestTopic) bool { return c.aclAllows(onTopic(acl.Alter, t.Topic)) }
	if slices.ContainsFunc(req.Topics, mayAlter) {
		c.listener.refreshMetadata(ctx)
	}
	reqTopics := highestCounts(req.Topics)
	resp.Topics = make([]kmsg.CreatePartitionsResponseTopic, len(reqTopics))
	forEachParallel(len(reqTopics), func(i int) {
		reqTopic, respTopic := &reqTopics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.ErrorCode, respTopic.ErrorMessage = c.addPartitions(ctx, reqTopic, req.ValidateOnly)
	})
	if req.ValidateOnly {
		c.listener.forecastCreatePartitions(ctx, reqTopics, resp.Topics)
	}
	return resp
}

// highestCounts returns the entry with the highest count for each topic, in the order of the request.
func highestCounts(all []kmsg.CreatePartitionsRequestTopic) (highest []kmsg.CreatePartitionsRequestTopic) {
	index := make(map[string]int)
	for _, t := range all {
		if i, seen := index[t.Topic]; !seen {
			index[t.Topic], highest = len(highest), append(highest, t)
		} else if t.Count > highest[i].Count {
			highest[i] = t
		}
	}
	return highest
}

// addPartitions validates one topic of a CreatePartitions request, and adds the partitions unless
// validateOnly is set.
func (c *conn) addPartitions(ctx context.Context, topic *kmsg.CreatePartitionsRequestTopic, validateOnly bool) (int16, *string) {
	needed := onTopic(acl.Alter, topic.Topic)
	t, code := unknownIfInvalid(c.authorizedTopic(ctx, needed))
	if code != 0 {
		return code, c.denialMessage(needed)
	}
	oldCount := len(t.Partitions)
	if int(topic.Count) <= oldCount {
		return errcode.WithMessage(errcode.InvalidPartitions, fmt.Sprintf("topic %q has %d partitions; ask for more", topic.Topic, oldCount))
	}
	if t.Config.KeyHistory {
		return errcode.WithMessage(errcode.InvalidPartitions, fmt.Sprintf(
			"topic %q has KeyHistory, and more partitions would separate keys from their records; copy them to a new topic", topic.Topic))
	}
	wanted := t.Config
	wanted.Partitions = int(topic.Count)
	if err := wanted.Validate(); err != nil {
		return errcode.WithMessage(errcode.InvalidPartitions, err.Error())
	}
	var assignment [][]int32
	for _, entry := range topic.Assignment {
		assignment = append(assignment, entry.Replicas)
	}
	if assignment != nil {
		if len(assignment) != int(topic.Count)-oldCount {
			return errcode.WithMessage(errcode.InvalidReplicaAssignment, fmt.Sprintf("topic %q gets %d new partitions, and the request has brokers for %d", topic.Topic, int(topic.Count)-oldCount, len(assignment)))
		}
		if code, text := c.checkReplicaAssignment(topic.Topic, assignment, replicationFactor(t.Partitions[0])); code != 0 {
			return code, text
		}
	}
	if validateOnly {
		return 0, nil
	}
	// Unlike Samsa's API, Kafka also adds partitions to a compacted topic that has records.
	if code, text := adminError(c.listener.router.TopicAdmin().Grow(ctx, topic.Topic, int(topic.Count))); code != 0 {
		return code, text
	}
	c.listener.router.TopicAdmin().WarnRepartitioned(t.Config, int(topic.Count))
	if assignment == nil {
		return 0, nil
	}
	return c.listener.applyReplicaAssignment(ctx, topic.Topic, oldCount, assignment)
}
