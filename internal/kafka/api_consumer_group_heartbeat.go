package kafka

import (
	"context"

	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat, versions 0 to 1.
//
// Joins, stays in or leaves a group with the consumer protocol (KIP-848), and requires OpJoin on
// the group. The listener evaluates subscription patterns itself, with Go's regular expressions. A
// member that fails over from another listener keeps its epoch and its partitions. A group whose
// classic clients must assign, such as one of Kafka Streams, cannot be joined in this way.

func (c *conn) handleConsumerGroupHeartbeat(ctx context.Context, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	needed := onGroup(acl.Read, req.Group)
	code := c.checkACL(needed)
	for i := 0; code == 0 && i < len(req.SubscribedTopicNames); i++ {
		needed = onTopic(acl.Describe, req.SubscribedTopicNames[i])
		code = c.checkACL(needed)
	}
	if code != 0 {
		resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		resp.ErrorCode, resp.ErrorMessage = c.deny(needed)
		return resp
	}
	return c.listener.groups.ConsumerGroupHeartbeat(ctx, groupClient{c}, req)
}
