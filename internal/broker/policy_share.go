package broker

import (
	"cmp"
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// These policies apply to a Kafka listener whose client is from samsa.Dial. They require what the listener requires
// of its own clients.

func authorizeShareGroup(_ context.Context, a *authorizer, req share.Request) authorizationDecision[share.Response] {
	callbackOp, aclOp := opJoin, acl.Read
	switch req.Op {
	case share.DescribeSettings:
		callbackOp, aclOp = opDescribe, acl.DescribeConfigs
	case share.DescribeLeaseHolders:
		callbackOp, aclOp = opDescribe, acl.Describe
	case share.ChangeSettings:
		aclOp = acl.AlterConfigs
	case share.DeleteOffsets:
		aclOp = acl.Delete
	default:
	}
	code, _ := a.checkCallback(callbackOp, "", req.Group)
	if code == partition.OK {
		code, _ = a.checkACL(aclOp, groupResource(req.Group))
	}
	for i := 0; code == partition.OK && i < len(req.Member.Topics); i++ {
		code, _ = a.checkACL(acl.Describe, topicResource(req.Member.Topics[i]))
	}
	for _, o := range req.Offsets {
		code = cmp.Or(code, a.checkTopicACL(acl.Read, o.ID.Topic))
	}
	return allowOrReject(code, share.Response{Code: code, Reason: string(a.denial)})
}

func authorizeShareFetch(_ context.Context, a *authorizer, req share.FetchRequest) authorizationDecision[share.FetchResponse] {
	code, _ := a.checkPermission(opJoin, "", req.Group)
	checked := make(readPermissionCache)
	for i := 0; code == partition.OK && i < len(req.Partitions); i++ {
		code = checked.checkTopic(a, req.Partitions[i].ID.Topic).code
	}
	return allowOrReject(code, share.FetchResponse{Code: code})
}

// filterShareFetch removes the records of topics whose ACLs were revoked while the fetch waited.
func filterShareFetch(a *authorizer, req share.FetchRequest, resp share.FetchResponse, data [][]byte) (share.FetchResponse, [][]byte) {
	for i := 0; a.aclsChanged && i < len(resp.Partitions); i++ {
		if code := a.checkTopicACL(acl.Read, req.Partitions[i].ID.Topic); code != partition.OK {
			resp.Partitions[i].Code, resp.Partitions[i].Acquired, data[i] = code, nil, nil
		}
	}
	return resp, data
}
