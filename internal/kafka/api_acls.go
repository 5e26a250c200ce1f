package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeAcls, versions 1 to 3. CreateAcls, versions 1 to 3. DeleteAcls, versions 1 to 3.
//
// All three fail with SECURITY_DISABLED, as on a Kafka broker without an authorizer. Authorization
// is up to the host program.

const msgNoACLs = "there are no ACLs: the program that runs the listener decides with Config.Authorize"

func (*conn) handleDescribeACLs(_ context.Context, _ *kmsg.DescribeACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeACLsResponse()
	resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.SecurityDisabled, msgNoACLs)
	return resp
}

func (*conn) handleCreateACLs(_ context.Context, req *kmsg.CreateACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrCreateACLsResponse()
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	code, text := errcode.WithMessage(errcode.SecurityDisabled, msgNoACLs)
	for i := range resp.Results {
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = code, text
	}
	return resp
}

func (*conn) handleDeleteACLs(_ context.Context, req *kmsg.DeleteACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteACLsResponse()
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	code, text := errcode.WithMessage(errcode.SecurityDisabled, msgNoACLs)
	for i := range resp.Results {
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = code, text
	}
	return resp
}
