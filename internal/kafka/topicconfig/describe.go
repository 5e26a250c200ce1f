package topicconfig

import (
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Entry is one config of a topic or broker, as DescribeConfigs reports it.
type Entry struct {
	Name, Value   string
	Source        kmsg.ConfigSource
	Type          kmsg.ConfigType
	ReadOnly      bool
	Documentation string

	// DefaultName is the broker config that supplies the value if the config is not set, and
	// DefaultValue is its value. DefaultName is empty if there is no such config.
	DefaultName, DefaultValue string
}

// Describe returns all configs of a topic. A value that was set through Samsa's API counts as set on
// the topic, unless it behaves like the default.
//
// Programs that copy topics, such as MirrorMaker, pass on the configs that are set and writable.
// Kafka would reject the whole topic for a name or value of Samsa's own, so those are read-only.
func (cl Cluster) Describe(t partition.Topic) []Entry {
	set, actual := cl.overridesOf(t), cl.Effective(t.Config)
	defaults := cl.Effective(partition.TopicConfig{Replicas: actual.Replicas, KeyHash: partition.Murmur2})
	defaults.MaxCompactionLag = cl.Effective(partition.TopicConfig{MinCompactionLag: actual.MinCompactionLag}).MaxCompactionLag

	all := make([]Entry, 0, len(definitions)+len(fixedDefinitions))
	for _, d := range definitions {
		e := d.defaultEntry(defaults)
		if value, ok := set[d.name]; ok {
			e.Value, e.Source = value, kmsg.ConfigSourceDynamicTopicConfig
			e.ReadOnly = d.name == SegmentBytes && number(value) < kafkaMinSegmentBytes
		}
		all = append(all, e)
	}
	for _, d := range fixedDefinitions {
		e := d.defaultEntry(defaults)
		if e.ReadOnly = true; e.Value != d.get(actual) {
			e.Value, e.Source = d.get(actual), kmsg.ConfigSourceStaticBrokerConfig
		}
		all = append(all, e)
	}
	return all
}

// BrokerDefaults returns the defaults of a new topic, under the names of Kafka's broker configs.
func (cl Cluster) BrokerDefaults() (all []Entry) {
	defaults := cl.Effective(partition.TopicConfig{})
	for _, d := range definitions {
		if e := d.defaultEntry(defaults); d.brokerName != "" {
			e.Name, e.ReadOnly = d.brokerName, true
			all = append(all, e)
		}
	}
	return all
}

func (d definition) defaultEntry(defaults partition.TopicConfig) Entry {
	value := d.get(defaults)
	return Entry{
		Name: d.name, Value: value, Source: kmsg.ConfigSourceDefaultConfig, Type: d.valueType.kind, Documentation: d.documentation,
		DefaultName: d.brokerName, DefaultValue: value,
	}
}
