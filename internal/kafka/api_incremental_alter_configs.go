package kafka

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// IncrementalAlterConfigs, versions 0 to 1.
//
// Sets, resets, appends to or subtracts from individual configs of topics, and requires OpAlter on
// each. The operations on one topic take effect together or not at all. For groups, see group_config.go.

func (c *conn) handleIncrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	changes := make([]configChange, len(req.Resources))
	for i, resource := range req.Resources {
		changes[i] = incrementalConfigChange(resource)
	}
	c.applyConfigChanges(ctx, changes, req.ValidateOnly)

	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, change := range changes {
		result := kmsg.NewIncrementalAlterConfigsResponseResource()
		result.ResourceType, result.ResourceName, result.ErrorCode, result.ErrorMessage = change.kind, change.name, change.code, change.text
		resp.Resources = append(resp.Resources, result)
	}
	return resp
}

func incrementalConfigChange(resource kmsg.IncrementalAlterConfigsRequestResource) configChange {
	change := configChange{configResource: configResource{resource.ResourceType, resource.ResourceName}}
	for _, config := range resource.Configs {
		op := topicconfig.Op{Kind: config.Op, Name: config.Name}
		switch {
		case op.Kind < kmsg.IncrementalAlterConfigOpSet || op.Kind > kmsg.IncrementalAlterConfigOpSubtract:
			change.code, change.text = errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("the operation on %.200q has the unknown type %d", op.Name, op.Kind))
		case config.Value != nil:
			op.Value = *config.Value
		case op.Kind != kmsg.IncrementalAlterConfigOpDelete:
			change.code, change.text = errcode.WithMessage(errcode.InvalidRequest, fmt.Sprintf("the value of %.200q is null; to reset a config, delete it", op.Name))
		}
		change.ops = append(change.ops, op)
	}
	return change
}
