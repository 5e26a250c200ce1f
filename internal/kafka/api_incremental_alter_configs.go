package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// IncrementalAlterConfigs, versions 0 to 1.
//
// Sets or resets individual configs of topics, and requires OpAlter on each. The operations APPEND
// and SUBTRACT are rejected, and so are changes to broker configs.

func (c *conn) handleIncrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, resource := range req.Resources {
		result := kmsg.NewIncrementalAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = resource.ResourceType, resource.ResourceName
		result.ErrorCode, result.ErrorMessage = c.alterResourceConfigs(ctx, resource, req.ValidateOnly)
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

// replicationThrottleConfigs lists the replication throttles. They are not supported, but deleting
// them must succeed, because kafka-reassign-partitions.sh does so after every reassignment.
var replicationThrottleConfigs = []string{
	"leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second",
	"leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
}

// alterResourceConfigs validates the config changes for one resource, and applies them unless
// validateOnly is set.
func (c *conn) alterResourceConfigs(ctx context.Context, resource kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) (int16, *string) {
	resource.Configs = slices.DeleteFunc(resource.Configs, func(s kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		return s.Op == kmsg.IncrementalAlterConfigOpDelete && slices.Contains(replicationThrottleConfigs, s.Name)
	})
	switch {
	case resource.ResourceType == kmsg.ConfigResourceTypeBroker && len(resource.Configs) == 0:
		return 0, nil // nothing to change
	case resource.ResourceType != kmsg.ConfigResourceTypeTopic:
		return errcode.WithMessage(errcode.InvalidRequest, "only the configurations of topics can be changed; those of brokers are in samsa.Config")
	}
	t, code := c.authorizedTopic(ctx, samsa.OpAlter, resource.ResourceName)
	if code != 0 {
		return code, nil
	}
	change, err := topicConfigChange(t.Config, resource.Configs)
	if err != nil {
		return errcode.WithMessage(errcode.InvalidConfig, err.Error())
	}
	change = c.adaptConfigToMetadataLevel(ctx, t.Config, change)
	if validateOnly {
		next, err := t.Config.With(change)
		return configError(cmp.Or(err, next.Validate()))
	}
	return configError(c.listener.cfg.Client.AlterTopic(ctx, change))
}

// topicConfigChange translates config operations into the argument of Client.AlterTopic.
func topicConfigChange(current samsa.TopicConfig, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig) (samsa.TopicConfig, error) {
	change, resetMaxLag := samsa.TopicConfig{Name: current.Name}, false
	for _, s := range configs {
		if s.Op == kmsg.IncrementalAlterConfigOpDelete {
			s.Value = nil
		} else if s.Op != kmsg.IncrementalAlterConfigOpSet || s.Value == nil {
			return change, errors.New(s.Name + " can only be set or deleted")
		}
		if err := applySetting(&change, current.Replicas, s.Name, s.Value); err != nil {
			return change, err
		}
		switch {
		case s.Name == configMaxCompactionLagMs:
			resetMaxLag = s.Value == nil
		case s.Name != "cleanup.policy":
		case current.Compact && !change.Compact:
			return change, errors.New("cleanup.policy stays compact: copy the records to another topic")
		case current.CompactAndDelete && !change.CompactAndDelete:
			return change, errors.New("cleanup.policy stays compact,delete: to stop the deletion, set retention.ms and retention.bytes to -1")
		}
	}
	if resetMaxLag {
		change.MaxCompactionLag = defaultMaxCompactionLag(cmp.Or(change.MinCompactionLag, current.MinCompactionLag))
	}
	return change, nil
}
