package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeGroups, versions 0 to 6.
//
// Describes groups in the terms of the classic protocol, whichever protocol their members use, and
// requires OpDescribe on each. The host of a member of the consumer protocol is known only if this
// listener serves its client.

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
		if info.Share {
			code = errcode.GroupIDNotFound
		}
		switch code {
		case 0:
			c.listener.groups.DescribeClassicGroup(info, out)
		case errcode.GroupIDNotFound:
			out.State = "Dead" // Kafka's state for a group that does not exist
			if req.Version >= 6 {
				out.ErrorCode, out.ErrorMessage = errcode.WithMessage(code, "the consumer group does not exist") // KIP-1043
			}
		default:
			out.ErrorCode, out.ErrorMessage = code, c.denialMessage(onGroup(acl.Describe, out.Group))
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == 0 {
			out.AuthorizedOperations = c.authorizedOperations(acl.Group, out.Group)
		}
	})
	return resp
}
