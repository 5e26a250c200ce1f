package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs, versions 0 to 2.
//
// Replaces the configs of topics, and requires OpAlter on each. Configs that the request omits are
// reset to their defaults, provided that they can be changed freely. The request is converted to
// IncrementalAlterConfigs.

func (c *conn) handleAlterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, resource := range req.Resources {
		change := kmsg.NewIncrementalAlterConfigsRequestResource()
		change.ResourceType, change.ResourceName = resource.ResourceType, resource.ResourceName
		add := func(name string, value *string) {
			s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			if s.Name, s.Value = name, value; value == nil {
				s.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			change.Configs = append(change.Configs, s)
		}
		for _, name := range []string{
			"min.insync.replicas", "retention.bytes", "retention.ms",
			configSegmentMs, configMinCompactionLagMs, configMaxCompactionLagMs, configDeleteRetentionMs,
		} {
			if !slices.ContainsFunc(resource.Configs, func(s kmsg.AlterConfigsRequestResourceConfig) bool { return s.Name == name }) {
				add(name, nil)
			}
		}
		for _, s := range resource.Configs {
			add(s.Name, s.Value)
		}
		result := kmsg.NewAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName = resource.ResourceType, resource.ResourceName
		result.ErrorCode, result.ErrorMessage = c.alterResourceConfigs(ctx, change, req.ValidateOnly)
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}
