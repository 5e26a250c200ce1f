package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupDescribe, versions 0 to 1.
//
// Describes groups in the terms of the consumer protocol (KIP-848), with each member's current and
// target assignment, and requires OpDescribe on each. It covers members of every protocol. A
// client-assigned group gets GROUP_ID_NOT_FOUND.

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
		if out.ErrorCode = code; code == 0 {
			c.listener.groups.DescribeConsumerGroup(info, out)
		}
	})
	return resp
}
