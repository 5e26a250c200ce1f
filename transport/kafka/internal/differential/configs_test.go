package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicResource  = kmsg.ConfigResourceTypeTopic
	brokerResource = kmsg.ConfigResourceTypeBroker
	groupResource  = kmsg.ConfigResourceTypeGroupConfig
)

func describeConfigsRequest(kind kmsg.ConfigResourceType, resource string, names ...string) *kmsg.DescribeConfigsRequest {
	return &kmsg.DescribeConfigsRequest{
		Resources:       []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: resource, ConfigNames: names}},
		IncludeSynonyms: true, IncludeDocumentation: true,
	}
}

// splitConfig splits "name=value". A name alone has a null value.
func splitConfig(config string) (string, *string) {
	if name, value, ok := strings.Cut(config, "="); ok {
		return name, &value
	}
	return config, nil
}

func alterConfigsRequest(kind kmsg.ConfigResourceType, resource string, configs ...string) *kmsg.AlterConfigsRequest {
	r := kmsg.AlterConfigsRequestResource{ResourceType: kind, ResourceName: resource}
	for _, config := range configs {
		name, value := splitConfig(config)
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: value})
	}
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}}
}

// incrementalAlterRequest takes operations such as "set name=value" and "delete name".
func incrementalAlterRequest(kind kmsg.ConfigResourceType, resource string, ops ...string) *kmsg.IncrementalAlterConfigsRequest {
	kinds := map[string]kmsg.IncrementalAlterConfigOp{"set": 0, "delete": 1, "append": 2, "subtract": 3}
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: resource}
	for _, op := range ops {
		verb, config, _ := strings.Cut(op, " ")
		name, value := splitConfig(config)
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Op: kinds[verb], Name: name, Value: value})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
}

func createWithConfigsRequest(topic string, configs ...string) *kmsg.CreateTopicsRequest {
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}
	for _, config := range configs {
		name, value := splitConfig(config)
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value})
	}
	return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: adminTimeoutMillis}
}

// noteSetConfigs records the configs that are set on a topic.
func (c *client) noteSetConfigs(label, topic string) {
	var set []string
	for _, config := range send(c.unrecorded(), "", 4, describeConfigsRequest(topicResource, topic)).Resources[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			set = append(set, config.Name+"="+deref(config.Value))
		}
	}
	slices.Sort(set)
	c.note(label, set)
}

// kafkaConfigRanges has, for each of Kafka's topic configs, its default, another valid value, and
// values that are out of range.
var kafkaConfigRanges = [][]string{
	{"cleanup.policy", "delete", "delete,compact", "Compact", "compact,"},
	{"compression.gzip.level", "-1", "9", "0", "10", "-2"},
	{"compression.lz4.level", "9", "17", "0", "18"},
	{"compression.type", "producer", "lz4", "none", "LZ4"},
	{"compression.zstd.level", "3", "-131072", "-131073", "23"},
	{"delete.retention.ms", "86400000", "0", "-1"},
	{"errors.deadletterqueue.group.enable", "false", "true", "1"},
	{"file.delete.delay.ms", "60000", "0", "-1"},
	{"flush.messages", "9223372036854775807", "1", "0", "9223372036854775808"},
	{"flush.ms", "9223372036854775807", "0", "-1"},
	{"follower.replication.throttled.replicas", "", "0:1, 1:2", "0:1,*", "0"},
	{"index.interval.bytes", "4096", "0", "-1", "2147483648"},
	{"leader.replication.throttled.replicas", "", "*", "all"},
	{"local.retention.bytes", "-2", "5", "-3"},
	{"local.retention.ms", "-2", "5", "-3"},
	{"max.compaction.lag.ms", "9223372036854775807", "9223372036854775806", "0"},
	{"max.decompressed.message.bytes", "2147483639", "100000000", "0", "2147483640"},
	{"max.message.bytes", "1048588", "1000", "-1"},
	{"message.timestamp.after.max.ms", "3600000", "0", "-1"},
	{"message.timestamp.before.max.ms", "9223372036854775807", "0", "-1"},
	{"message.timestamp.type", "CreateTime", "LogAppendTime", "createtime"},
	{"min.cleanable.dirty.ratio", "0.5", ".00001", "1.1", "-0.1", "half"},
	{"min.compaction.lag.ms", "0", "172800000", "-1"},
	{"min.insync.replicas", "1", "5", "0"},
	{"preallocate", "false", "TRUE", "yes"},
	{"remote.copy.lag.bytes", "-1", "0", "-2"},
	{"remote.copy.lag.ms", "0", "-1", "-2"},
	{"remote.log.copy.disable", "false", "true", ""},
	{"remote.log.delete.on.disable", "false", "true", "0"},
	{"remote.storage.enable", "false", "False", "true"},
	{"retention.bytes", "-1", "-7", "1.5"},
	{"retention.ms", "604800000", " +00 ", "-2", "1e3", ""},
	{"segment.bytes", "1073741824", "2147483647", "1023", "2147483648"},
	{"segment.index.bytes", "10485760", "4", "3"},
	{"segment.jitter.ms", "0", "99999999999", "-1"},
	{"segment.ms", "604800000", "1", "0"},
	{"unclean.leader.election.enable", "false", "FALSE", "no"},
}

// configsFromColumn returns "name=value" for every config, with the value from a column of
// kafkaConfigRanges.
func configsFromColumn(prefix string, column int) (all []string) {
	for _, row := range kafkaConfigRanges {
		all = append(all, prefix+row[0]+"="+row[column])
	}
	return all
}

func TestDescribeConfigs(t *testing.T) {
	run(t, func(c *client) {
		plain := c.createTopic("plain", 1)
		tuned := c.createTopic("tuned", 1, "retention.ms=604800000", "retention.bytes=5", "flush.ms=7")
		send(c, "all defaults", 4, describeConfigsRequest(topicResource, plain))
		for _, v := range []int16{1, 4} {
			some := describeConfigsRequest(topicResource, tuned, "retention.ms", "retention.bytes", "flush.ms", "preallocate", "unknown")
			send(c, "some names", v, some)
			some.IncludeSynonyms = false
			send(c, "without synonyms", v, some)
			send(c, "a missing topic", v, describeConfigsRequest(topicResource, c.name("missing")))
			send(c, "an invalid topic name", v, describeConfigsRequest(topicResource, "a b"))
			send(c, "an empty topic name", v, describeConfigsRequest(topicResource, ""))
			send(c, "a broker", v, describeConfigsRequest(brokerResource, "1",
				"auto.create.topics.enable", "delete.topic.enable", "num.partitions", "log.retention.hours", "log.cleaner.enable",
				"socket.request.max.bytes", "connections.max.idle.ms", "log.cleanup.policy", "log.message.timestamp.type"))
			send(c, "input of earlier releases: a missing broker", v, describeConfigsRequest(brokerResource, "9", "num.partitions"))
			send(c, "input of earlier releases: an invalid broker ID", v, describeConfigsRequest(brokerResource, "one", "num.partitions"))
			send(c, "the default broker", v, describeConfigsRequest(brokerResource, "", "log.retention.ms"))
			send(c, "an unknown resource type", v, describeConfigsRequest(0, plain))
		}
		send(c, "a broker's other configs", 4, describeConfigsRequest(brokerResource, "1", "num.io.threads"))
		send(c, "a group", 4, describeConfigsRequest(groupResource, c.name("g"), "consumer.session.timeout.ms"))
		send(c, "a group without a name", 4, describeConfigsRequest(groupResource, ""))
	})
}

func TestCreateTopicsWithConfigs(t *testing.T) {
	run(t, func(c *client) {
		send(c, "Kafka's defaults", 2, createWithConfigsRequest(c.name("defaults"), configsFromColumn("", 1)...))
		c.noteSetConfigs("Kafka's defaults", c.name("defaults"))
		send(c, "other values", 7, createWithConfigsRequest(c.name("other"), configsFromColumn("", 2)...))
		send(c, "other values", 4, describeConfigsRequest(topicResource, c.name("other")))
		for _, v := range []int16{2, 7} {
			send(c, "an unknown name", v, createWithConfigsRequest(c.name("a"), "retention.ms=5", "retention.days=5"))
			send(c, "an invalid value", v, createWithConfigsRequest(c.name("a"), "retention.ms=long"))
			send(c, "lags in the wrong order", v, createWithConfigsRequest(c.name("a"), "min.compaction.lag.ms=2", "max.compaction.lag.ms=1"))
		}
		send(c, "a repeated name", 2, createWithConfigsRequest(c.name("repeated"), "retention.ms=5", "retention.ms=6"))
		c.noteSetConfigs("a repeated name", c.name("repeated"))
		send(c, "input of earlier releases: null", 2, createWithConfigsRequest(c.name("null"), "retention.ms"))
		for i, config := range []string{"segment.ms=0", "flush.messages=0", "flush.ms=1.5", "preallocate=1", "segment.index.bytes=1e10"} {
			send(c, "input of earlier releases: "+config, 2, createWithConfigsRequest(c.name(fmt.Sprint("ignored", i)), config))
		}
	})
}

func TestAlterConfigs(t *testing.T) {
	run(t, func(c *client) {
		for _, v := range []int16{0, 2} {
			topic := c.createTopic(fmt.Sprint("a", v), 1, "min.compaction.lag.ms=5", "retention.bytes=2000000", "flush.ms=7")
			dryRun := alterConfigsRequest(topicResource, topic, "retention.ms=5")
			dryRun.ValidateOnly = true
			send(c, "a dry run", v, dryRun)
			send(c, "an unknown name", v, alterConfigsRequest(topicResource, topic, "retention.ms=5", "retention.days=5"))
			send(c, "an invalid value", v, alterConfigsRequest(topicResource, topic, "retention.ms=long"))
			c.noteSetConfigs("unchanged", topic)

			send(c, "other names", v, alterConfigsRequest(topicResource, topic, "retention.ms=5", "compression.type=zstd"))
			c.noteSetConfigs("omitted names are reset", topic)
			send(c, "no names", v, alterConfigsRequest(topicResource, topic))
			c.noteSetConfigs("all names are reset", topic)
			send(c, "input of earlier releases: null", v, alterConfigsRequest(topicResource, topic, "retention.ms"))
			send(c, "input of earlier releases: a repeated name", v, alterConfigsRequest(topicResource, topic, "retention.ms=5", "retention.ms=6"))

			compacted := c.createTopic(fmt.Sprint("compacted", v), 1, "cleanup.policy=compact", "max.message.bytes=2000000", "segment.bytes=2000000")
			send(c, "the retention of a compacted topic", v, alterConfigsRequest(topicResource, compacted, "retention.ms=5"))
			c.noteSetConfigs("three omitted names stay", compacted)

			send(c, "a missing topic", v, alterConfigsRequest(topicResource, c.name("missing"), "retention.ms=5"))
			send(c, "an invalid topic name", v, alterConfigsRequest(topicResource, "a b", "retention.ms=5"))
			send(c, "an empty topic name", v, alterConfigsRequest(topicResource, "", "retention.ms=5"))
			send(c, "an unknown resource type", v, alterConfigsRequest(0, topic))
			send(c, "input of earlier releases: an invalid broker ID", v, alterConfigsRequest(brokerResource, "one"))
		}
	})
}

func TestIncrementalAlterConfigs(t *testing.T) {
	run(t, func(c *client) {
		for _, v := range []int16{0, 1} {
			topic := c.createTopic(fmt.Sprint("a", v), 1, "flush.ms=7")
			for _, ops := range [][]string{
				{"set retention.ms=5", "delete segment.ms", "delete no.such.name"},
				{"set segment.ms=9", "set retention.ms=long"},
				{"append cleanup.policy=compact"},
				{"append cleanup.policy=delete,compact"},
				{"subtract cleanup.policy=delete,other"},
				{"subtract cleanup.policy=compact"},
				{"append cleanup.policy=other"},
				{"delete cleanup.policy", "delete retention.ms=ignored"},
				{"append leader.replication.throttled.replicas=0:1,1:1"},
				{"subtract leader.replication.throttled.replicas=0:1", "delete flush.ms"},
				{"append retention.ms=5"},
				{"subtract no.such.name=5"},
				{"set no.such.name=5"},
				{"set retention.ms"},
				{"set max.compaction.lag.ms=5"},
				{"set min.compaction.lag.ms=6"},
				{"set min.compaction.lag.ms=9223372036854775807", "delete max.compaction.lag.ms"},
				{},
			} {
				label := strings.Join(ops, "; ")
				send(c, label, v, incrementalAlterRequest(topicResource, topic, ops...))
				c.noteSetConfigs(label, topic)
			}
			dryRun := incrementalAlterRequest(topicResource, topic, "set retention.ms=5")
			dryRun.ValidateOnly = true
			send(c, "a dry run", v, dryRun)
			c.noteSetConfigs("a dry run", topic)
			send(c, "input of earlier releases: a repeated name", v, incrementalAlterRequest(topicResource, topic, "set retention.ms=5", "delete retention.ms"))

			send(c, "a missing topic", v, incrementalAlterRequest(topicResource, c.name("missing"), "set retention.ms=5"))
			send(c, "an invalid topic name", v, incrementalAlterRequest(topicResource, "a b", "set retention.ms=5"))
			send(c, "an empty topic name", v, incrementalAlterRequest(topicResource, "", "set retention.ms=5"))
			send(c, "an unknown resource type", v, incrementalAlterRequest(0, topic))
			send(c, "input of earlier releases: an invalid broker ID", v, incrementalAlterRequest(brokerResource, "one", "delete log.retention.ms"))
			send(c, "resetting a broker's throttle", v, incrementalAlterRequest(brokerResource, "", "delete leader.replication.throttled.rate"))
		}
		for _, resource := range []struct {
			kind     kmsg.ConfigResourceType
			name, op string
		}{
			{brokerResource, "", "set leader.replication.throttled.rate=5"},
			{groupResource, c.name("g"), "set consumer.session.timeout.ms=50000"},
		} {
			req := incrementalAlterRequest(resource.kind, resource.name, resource.op)
			req.ValidateOnly = true
			send(c, "not a topic: "+resource.op, 1, req)
		}
	})
}

func TestConfigRanges(t *testing.T) {
	run(t, func(c *client) {
		topic := c.createTopic("a", 1)
		validate := func(label, config string) {
			req := incrementalAlterRequest(topicResource, topic, "set "+config)
			req.ValidateOnly = true
			send(c, label+config, 1, req)
		}
		var deleteAll []string
		for _, row := range kafkaConfigRanges {
			for _, value := range row[3:] {
				validate("", row[0]+"="+value)
			}
			deleteAll = append(deleteAll, "delete "+row[0])
		}
		for _, config := range []string{"segment.bytes=1024", "segment.ms=6e5"} {
			validate("input of earlier releases: ", config)
		}
		for _, config := range []string{"unclean.leader.election.enable=true", "max.message.bytes=255", "max.message.bytes=67108865", "max.decompressed.message.bytes=5"} {
			validate("unsupported: ", config)
		}
		send(c, "other values", 1, incrementalAlterRequest(topicResource, topic, configsFromColumn("set ", 2)...))
		c.noteSetConfigs("other values", topic)
		send(c, "Kafka's defaults", 1, incrementalAlterRequest(topicResource, topic, configsFromColumn("set ", 1)...))
		c.noteSetConfigs("Kafka's defaults", topic)
		send(c, "reset", 1, incrementalAlterRequest(topicResource, topic, deleteAll...))
		c.noteSetConfigs("reset", topic)
	})
}
