package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs, versions 0 to 2.
//
// Replaces the configs of topics, and requires OpAlter on each. The configs that the request omits
// are reset to their defaults, except for those in keptByAlterConfigs.

func (c *conn) handleAlterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest) kmsg.Response {
	changes := make([]configChange, len(req.Resources))
	for i, resource := range req.Resources {
		change := &changes[i]
		change.configResource, change.replace = configResource{resource.ResourceType, resource.ResourceName}, true
		for _, config := range resource.Configs {
			change.ops = append(change.ops, setOrDeleteOp(config.Name, config.Value))
		}
	}
	c.applyConfigChanges(ctx, changes, req.ValidateOnly)

	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, change := range changes {
		result := kmsg.NewAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName, result.ErrorCode, result.ErrorMessage = change.kind, change.name, change.code, change.text
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}
