package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeClientQuotas, versions 0 to 1. AlterClientQuotas, versions 0 to 1.
//
// There are no quotas: the list is always empty, removing a quota succeeds, and setting one fails
// with INVALID_REQUEST. Both requests require OpOperate.

const msgNoQuotas = "quotas are not offered"

func (c *conn) handleDescribeClientQuotas(_ context.Context, _ *kmsg.DescribeClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	resp.ErrorCode, resp.ErrorMessage = c.authorizeOnCluster(acl.DescribeConfigs, samsa.OpOperate)
	return resp
}

func (c *conn) handleAlterClientQuotas(_ context.Context, req *kmsg.AlterClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	resp.Entries = make([]kmsg.AlterClientQuotasResponseEntry, len(req.Entries))
	needed := onCluster(acl.AlterConfigs)
	allowed := c.authorize(needed) == 0
	code, text := errcode.WithMessage(errcode.InvalidRequest, msgNoQuotas)
	for i, entry := range req.Entries {
		result := &resp.Entries[i]
		result.Entity = make([]kmsg.AlterClientQuotasResponseEntryEntity, len(entry.Entity))
		for k, e := range entry.Entity {
			result.Entity[k].Type, result.Entity[k].Name = e.Type, e.Name
		}
		switch {
		case !allowed:
			result.ErrorCode, result.ErrorMessage = c.deny(needed)
		case slices.ContainsFunc(entry.Ops, func(o kmsg.AlterClientQuotasRequestEntryOp) bool { return !o.Remove }):
			result.ErrorCode, result.ErrorMessage = code, text
		}
	}
	return resp
}
