package kafka

import (
	"context"
	"slices"
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeConfigs, versions 1 to 4.
//
// Returns the configs of topics, which requires OpDescribe, and two read-only broker configs. A
// topic config counts as a default if its value equals the default, even if it was set explicitly.

func (c *conn) handleDescribeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	type resourceKey struct {
		kind kmsg.ConfigResourceType
		name string
	}
	for _, resource := range distinctBy(req.Resources, func(resource kmsg.DescribeConfigsRequestResource) resourceKey {
		return resourceKey{resource.ResourceType, resource.ResourceName}
	}) {
		result := kmsg.NewDescribeConfigsResponseResource()
		result.ResourceType, result.ResourceName = resource.ResourceType, resource.ResourceName
		var all []configEntry
		switch resource.ResourceType {
		case kmsg.ConfigResourceTypeTopic:
			var t partition.Topic
			if t, result.ErrorCode = c.authorizedTopic(ctx, samsa.OpDescribe, resource.ResourceName); result.ErrorCode == 0 {
				all = topicConfigEntries(t.Config)
			}
		case kmsg.ConfigResourceTypeBroker:
			all = c.listener.brokerConfigEntries()
		default:
			result.ErrorCode, result.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "only topics and brokers have configurations")
		}
		for _, s := range all {
			if resource.ConfigNames == nil || slices.Contains(resource.ConfigNames, s.name) {
				result.Configs = append(result.Configs, s.toResponse(req))
			}
		}
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

// A configEntry is one config of a topic or broker, as DescribeConfigs reports it.
type configEntry struct {
	name, value   string
	defaultValue  string
	configType    kmsg.ConfigType
	readOnly      bool
	documentation string
}

// toResponse converts the entry, and adds documentation and synonyms if req asks for them.
func (s configEntry) toResponse(req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	config := kmsg.NewDescribeConfigsResponseResourceConfig()
	config.Name = s.name
	config.Value = &s.value
	config.ConfigType = s.configType
	config.IsDefault = s.value == s.defaultValue
	config.ReadOnly = s.readOnly
	if config.Source = kmsg.ConfigSourceDynamicTopicConfig; config.IsDefault {
		config.Source = kmsg.ConfigSourceDefaultConfig
	}
	if req.IncludeDocumentation {
		config.Documentation = &s.documentation
	}
	if req.IncludeSynonyms { // the override, if any, and then the default
		add := func(value string, source kmsg.ConfigSource) {
			config.ConfigSynonyms = append(config.ConfigSynonyms, kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: s.name, Value: &value, Source: source})
		}
		if !config.IsDefault {
			add(s.value, config.Source)
		}
		add(s.defaultValue, kmsg.ConfigSourceDefaultConfig)
	}
	return config
}

// brokerConfigEntries returns the few broker configs that tools look for, such as the Kafka
// release.
func (l *Listener) brokerConfigEntries() []configEntry {
	auto := strconv.FormatBool(l.cfg.AutoCreate)
	return []configEntry{
		{"inter.broker.protocol.version", "4.0", "4.0", kmsg.ConfigTypeString, true, "The release of Kafka whose requests are served."},
		{"auto.create.topics.enable", auto, auto, kmsg.ConfigTypeBoolean, true, "Whether a topic is created when a client first asks for it."},
	}
}

// topicConfigEntries returns all configs of a topic.
func topicConfigEntries(c samsa.TopicConfig) (all []configEntry) {
	for _, s := range topicSettings {
		readOnly := s.name == "compression.type" || s.name == "message.timestamp.type"
		all = append(all, configEntry{s.name, s.format(c), s.format(defaultTopicConfig(c.Replicas)), s.configType, readOnly, s.documentation})
	}
	return all
}
