package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeConfigs, versions 1 to 4.
//
// Returns the configs of topics and groups, which requires OpDescribe, and those of brokers.

func (c *conn) handleDescribeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) kmsg.Response {
	c.listener.refreshMetadata(ctx) // the client may have just changed a config through another listener
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, resource := range distinctBy(req.Resources, func(resource kmsg.DescribeConfigsRequestResource) configResource {
		return configResource{resource.ResourceType, resource.ResourceName}
	}) {
		result := kmsg.NewDescribeConfigsResponseResource()
		result.ResourceType, result.ResourceName = resource.ResourceType, resource.ResourceName
		var all []topicconfig.Entry
		all, result.ErrorCode, result.ErrorMessage = c.describeConfigs(ctx, configResource{resource.ResourceType, resource.ResourceName})
		for _, e := range all {
			if len(resource.ConfigNames) == 0 || slices.Contains(resource.ConfigNames, e.Name) {
				result.Configs = append(result.Configs, describedConfig(e, req))
			}
		}
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

func (c *conn) describeConfigs(ctx context.Context, resource configResource) (all []topicconfig.Entry, code int16, text *string) {
	needed := resource.permission(acl.DescribeConfigs)
	if c.checkACL(needed) != 0 {
		return nil, needed.denialCode(), c.denialMessage(needed)
	}
	switch resource.kind {
	case kmsg.ConfigResourceTypeTopic:
		t, code := c.authorizedTopic(ctx, needed)
		if code != 0 {
			return nil, code, nil
		}
		return c.listener.topicConfigs().Describe(t), 0, nil
	case kmsg.ConfigResourceTypeBroker:
		return c.listener.describeBrokerConfigs(resource.name), 0, nil
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.describeGroupConfigs(ctx, resource.name)
	default:
		code, text = errcode.WithMessage(errcode.InvalidRequest, "in Samsa, only topics, groups and brokers have configs")
		return nil, code, text
	}
}

// describedConfig converts an entry, and adds documentation and synonyms if req asks for them.
func describedConfig(e topicconfig.Entry, req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	config := kmsg.NewDescribeConfigsResponseResourceConfig()
	config.Name, config.Value, config.Source, config.ConfigType, config.ReadOnly = e.Name, &e.Value, e.Source, e.Type, e.ReadOnly
	config.IsDefault = e.Source == kmsg.ConfigSourceDefaultConfig
	if req.IncludeDocumentation {
		config.Documentation = &e.Documentation
	}
	type synonym = kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	if req.IncludeSynonyms && !config.IsDefault {
		config.ConfigSynonyms = append(config.ConfigSynonyms, synonym{Name: e.Name, Value: &e.Value, Source: e.Source})
	}
	if req.IncludeSynonyms && e.DefaultName != "" {
		config.ConfigSynonyms = append(config.ConfigSynonyms, synonym{Name: e.DefaultName, Value: &e.DefaultValue, Source: kmsg.ConfigSourceDefaultConfig})
	}
	return config
}
