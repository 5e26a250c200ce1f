package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeGroups, versions 0 to 5.
//
// Describes groups in the terms of the classic protocol, whichever protocol their members use, and
// requires OpDescribe on each. A member's host is known only if this listener serves its client.

func (c *conn) handleDescribeGroups(ctx context.Context, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeGroupsResponse()
	req.Groups = distinctBy(req.Groups, stringAsKey)
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(req.Groups))
	forEachParallel(len(req.Groups), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.Group = req.Groups[i]
		info, code := c.authorizedGroup(ctx, out.Group)
		switch code {
		case 0:
			c.listener.groups.DescribeClassicGroup(info, out)
		case errcode.GroupIDNotFound:
			out.State = "Dead" // Kafka's state for a group that does not exist
		default:
			out.ErrorCode = code
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == 0 {
			out.AuthorizedOperations = c.groupOperations(out.Group)
		}
	})
	return resp
}

// groupOperations returns the operations that the client may perform on a group that it may describe,
// as a set of bits.
func (c *conn) groupOperations(name string) int32 {
	operations := int32(1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationDescribeConfigs)
	if c.isAuthorized(samsa.OpJoin, "", name) {
		operations |= 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationAlterConfigs
	}
	return operations
}
