package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupDescribe, versions 0 to 1.
//
// Describes groups in the terms of the consumer protocol (KIP-848), with each member's current and
// target assignment, and requires OpDescribe on each. A group of the classic protocol gets
// GROUP_ID_NOT_FOUND, which makes clients fall back to DescribeGroups.

func (c *conn) handleConsumerGroupDescribe(ctx context.Context, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	req.Groups = distinctBy(req.Groups, stringAsKey)
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(req.Groups))
	forEachParallel(len(req.Groups), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.Group = req.Groups[i]
		info, code := c.authorizedGroup(ctx, out.Group)
		switch {
		case code == errcode.GroupIDNotFound && out.Group == "":
			out.ErrorCode = errcode.InvalidGroupID
		case code != 0:
			out.ErrorCode = code
		default:
			c.listener.groups.DescribeConsumerGroup(info, out)
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == 0 {
			out.AuthorizedOperations = c.authorizedOperations(groupOperations, "", out.Group)
		}
	})
	return resp
}
