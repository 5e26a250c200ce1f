package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const adminTimeoutMillis = 30_000

// unknownTopicID belongs to no topic.
var unknownTopicID = [16]byte{15: 9}

type newTopic = kmsg.CreateTopicsRequestTopic

func createTopics(topics ...newTopic) *kmsg.CreateTopicsRequest {
	return &kmsg.CreateTopicsRequest{Topics: topics, TimeoutMillis: adminTimeoutMillis}
}

func sizedTopic(name string, partitions int32, replicas int16) newTopic {
	return newTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
}

// placedTopic returns a topic whose partitions have the given replicas.
func placedTopic(name string, replicas ...[]int32) newTopic {
	topic := sizedTopic(name, -1, -1)
	for i, brokers := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: brokers})
	}
	return topic
}

func metadataOf(topics ...string) *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return req
}

// invalidTopicNames returns names that both systems reject.
func invalidTopicNames(c *client) []string {
	return []string{"", ".", "..", c.name("a b"), c.name("a/b"), c.name("é"), c.name(strings.Repeat("x", 250-len(c.prefix)))}
}

func TestCreateTopics(t *testing.T) {
	run(t, func(c *client) {
		send(c, "valid", 2, createTopics(sizedTopic(c.name("orders"), 2, 1), sizedTopic(c.name(strings.Repeat("x", 249-len(c.prefix))), 1, 1)))
		send(c, "default partitions", 4, createTopics(sizedTopic(c.name("default"), -1, 1)))
		send(c, "valid", 7, createTopics(sizedTopic(c.name("a.b"), 3, 1)))
		send(c, "no topics", 7, createTopics())
		send(c, "names that differ by case", 4, createTopics(sizedTopic(c.name("Orders"), 1, 1)))
		send(c.unrecorded(), "", 6, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(c.name("Orders"))}}, TimeoutMillis: adminTimeoutMillis})

		invalid := createTopics(
			sizedTopic(c.name("orders"), 2, 1), sizedTopic(c.name("default"), 0, 0),
			sizedTopic(c.name("twice"), 1, 1), sizedTopic(c.name("twice"), 2, 1),
			sizedTopic(c.name("no-partitions"), 0, 1), sizedTopic(c.name("negative-partitions"), -2, 1),
			sizedTopic(c.name("no-replicas"), 1, 0), sizedTopic(c.name("negative-replicas"), 1, -2), sizedTopic(c.name("neither"), 0, 0),
			sizedTopic(c.name("four-replicas"), 1, 4), sizedTopic(c.name("many-replicas"), 1, 30_000),
		)
		for _, name := range invalidTopicNames(c) {
			invalid.Topics = append(invalid.Topics, sizedTopic(name, 1, 1))
		}
		send(c, "invalid", 2, invalid)
		invalid.ValidateOnly = true
		send(c, "invalid, validate only", 7, invalid)
		send(c, "too many partitions", 7, createTopics(sizedTopic(c.name("huge"), 1<<30, 1)))

		dry := createTopics(sizedTopic(c.name("dry"), 2, 1))
		dry.ValidateOnly = true
		send(c, "validate only", 7, dry)
		reserved := createTopics(sizedTopic(c.name("a_b"), 1, 1), sizedTopic("__cluster_metadata", 1, 1))
		reserved.ValidateOnly = true
		send(c, "input of earlier releases: names", 4, reserved)
		send(c, "result", 12, &kmsg.MetadataRequest{})
	})
}

func TestCreateTopicsConcurrently(t *testing.T) {
	run(t, func(c *client) {
		req := createTopics(sizedTopic(c.name("orders"), 1, 1))
		req.Version = 7
		var responses []func() kmsg.Response
		for i := range int32(6) {
			responses = append(responses, c.begin(c.addrOf(i%3+1), req))
		}
		codes := make(map[int16]int)
		for _, receive := range responses {
			codes[receive().(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode]++
		}
		c.note("responses by error code", codes)
	})
}

func TestMetadata(t *testing.T) {
	run(t, func(c *client) {
		orders, mail := c.createTopic("orders", 2), c.createTopic("mail", 1)
		send(c, "an empty list means all topics", 0, metadataOf())
		send(c, "an empty list means no topics", 1, metadataOf())
		send(c, "all topics", 1, &kmsg.MetadataRequest{})
		for _, version := range []int16{4, 12} {
			send(c, "repeated and unknown names", version, metadataOf(orders, orders, c.name("unknown")))
			send(c, "invalid names", version, metadataOf(invalidTopicNames(c)...))
		}

		byID := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: c.topicID(orders)}, {TopicID: unknownTopicID}}}
		send(c, "by ID", 12, byID)
		send(c, "by ID, with an empty name", 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(""), TopicID: c.topicID(orders)}}})
		send(c, "an ID overrides a name", 12, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &mail, TopicID: c.topicID(orders)}}})

		withOperations := metadataOf(mail, c.name("unknown"))
		withOperations.IncludeClusterAuthorizedOperations, withOperations.IncludeTopicAuthorizedOperations = true, true
		send(c, "authorized operations", 8, withOperations)
		send(c, "authorized operations", 12, withOperations)
	})
}

func TestAutoCreation(t *testing.T) {
	run(t, func(c *client) {
		exists := func(resp *kmsg.MetadataResponse) bool { return resp.Topics[0].ErrorCode == 0 }
		for _, version := range []int16{0, 12} {
			topic := c.name(fmt.Sprint("v", version))
			req := metadataOf(topic)
			req.AllowAutoTopicCreation = true
			send(c, "first use of a topic", version, req)
			await(c, "created with the default replication factor", version, metadataOf(topic), exists)
			send(c.unrecorded(), "", 5, &kmsg.DeleteTopicsRequest{TopicNames: []string{topic}, TimeoutMillis: adminTimeoutMillis})
			send(c, "right after its deletion", version, req)
			await(c, "created again with the default replication factor", version, metadataOf(topic), exists)
		}
		invalid := metadataOf(invalidTopicNames(c)...)
		invalid.AllowAutoTopicCreation = true
		send(c, "invalid names", 12, invalid)
	})
}

func TestDeleteTopics(t *testing.T) {
	run(t, func(c *client) {
		type topic = kmsg.DeleteTopicsRequestTopic
		byName := func(names ...string) *kmsg.DeleteTopicsRequest {
			return &kmsg.DeleteTopicsRequest{TopicNames: names, TimeoutMillis: adminTimeoutMillis}
		}
		byNameOrID := func(topics ...topic) *kmsg.DeleteTopicsRequest {
			return &kmsg.DeleteTopicsRequest{Topics: topics, TimeoutMillis: adminTimeoutMillis}
		}
		a, b, d := c.createTopic("a", 2), c.createTopic("b", 1), c.createTopic("d", 1)
		send(c, "an existing topic", 1, byName(a))
		send(c, "a deleted topic", 1, byName(a))
		send(c, "invalid names", 1, byName(invalidTopicNames(c)...))
		send(c, "by name and by ID", 6, byNameOrID(topic{Topic: &b}, topic{TopicID: c.topicID(d)}))
		send(c, "unknown", 6, byNameOrID(topic{Topic: &b}, topic{TopicID: unknownTopicID}))
		send(c, "neither name nor ID", 6, byNameOrID(topic{}))
		c.createTopic("a", 1)
		send(c, "result", 12, &kmsg.MetadataRequest{})

		e, f, g, h := c.createTopic("e", 1), c.createTopic("f", 1), c.createTopic("g", 1), c.createTopic("h", 1)
		send(c, "input of earlier releases: a repeated name", 5, byName(e, e))
		send(c, "input of earlier releases: both name and ID", 6, byNameOrID(topic{Topic: &f, TopicID: c.topicID(f)}))
		send(c, "input of earlier releases: a repeated ID", 6, byNameOrID(topic{TopicID: c.topicID(g)}, topic{TopicID: c.topicID(g)}))
		send(c, "input of earlier releases: one topic by name and by ID", 6, byNameOrID(topic{Topic: &h}, topic{TopicID: c.topicID(h)}))
	})
}

type partitionGrowth = kmsg.CreatePartitionsRequestTopic

func createPartitions(topics ...partitionGrowth) *kmsg.CreatePartitionsRequest {
	return &kmsg.CreatePartitionsRequest{Topics: topics, TimeoutMillis: adminTimeoutMillis}
}

func TestCreatePartitions(t *testing.T) {
	run(t, func(c *client) {
		a, b, twice := c.createTopic("a", 1), c.createTopic("b", 2), c.createTopic("twice", 1)
		for i, version := range []int16{0, 3} {
			send(c, "more", version, createPartitions(partitionGrowth{Topic: a, Count: int32(2 + i)}))
			send(c, "invalid", version, createPartitions(
				partitionGrowth{Topic: a, Count: 1}, partitionGrowth{Topic: b, Count: 2},
				partitionGrowth{Topic: c.name("unknown"), Count: 2}, partitionGrowth{Topic: c.name("a b"), Count: 2},
			))
		}
		send(c, "a negative count", 3, createPartitions(partitionGrowth{Topic: a, Count: -1}))
		dry := createPartitions(partitionGrowth{Topic: b, Count: 5})
		dry.ValidateOnly = true
		send(c, "validate only", 3, dry)
		send(c, "result", 12, &kmsg.MetadataRequest{})
		send(c, "input of earlier releases: a topic twice", 3, createPartitions(partitionGrowth{Topic: twice, Count: 2}, partitionGrowth{Topic: twice, Count: 3}))
		send(c, "an empty assignment", 3, createPartitions(partitionGrowth{Topic: a, Count: 4, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{}}))
	})
}

func TestDescribeTopicPartitions(t *testing.T) {
	run(t, func(c *client) {
		type cursor = kmsg.DescribeTopicPartitionsRequestCursor
		describe := func(label string, limit int32, from *cursor, topics ...string) {
			req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit, Cursor: from}
			for _, topic := range topics {
				req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: topic})
			}
			send(c, label, 0, req)
		}
		a, b := c.createTopic("a", 3), c.createTopic("b", 1)
		describe("one page", 10, nil, b, a, a)
		describe("unknown and invalid names", 10, nil, c.name("unknown"), c.name("a b"))
		describe("a page that ends within a topic", 2, nil, a, b)
		describe("a page that ends with a topic", 1, &cursor{Topic: a, Partition: 2}, a, b)
		describe("the last page", 1, &cursor{Topic: b}, a, b)
		describe("no limit", 0, nil, a)
		describe("a cursor beyond the last partition", 10, &cursor{Topic: a, Partition: 7}, a, b)
		describe("a negative cursor", 10, &cursor{Topic: a, Partition: -1}, a, b)
		describe("a cursor in another topic", 10, &cursor{Topic: a}, b)
		describe("all topics from a cursor", 2, &cursor{Topic: a})
	})
}
