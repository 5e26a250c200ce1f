package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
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
			out.ErrorCode, out.ErrorMessage = code, c.denialMessage(onGroup(acl.Describe, out.Group))
		default:
			c.listener.groups.DescribeConsumerGroup(info, out)
			c.denyIfTopicsHidden(out)
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == 0 {
			out.AuthorizedOperations = c.authorizedOperations(acl.Group, out.Group)
		}
	})
	return resp
}

// denyIfTopicsHidden replaces a group's description with an error if it assigns a topic that the client
// may not describe. Only the log names that topic.
func (c *conn) denyIfTopicsHidden(g *kmsg.ConsumerGroupDescribeResponseGroup) {
	isHidden := func(t kmsg.AssignmentTopicPartition) bool { return c.checkACL(onTopic(acl.Describe, t.Topic)) != 0 }
	for _, m := range g.Members {
		if slices.ContainsFunc(m.Assignment.TopicPartitions, isHidden) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, isHidden) {
			*g = kmsg.ConsumerGroupDescribeResponseGroup{Group: g.Group}
			g.Default()
			g.ErrorCode, g.ErrorMessage = c.denyHiddenTopic()
			return
		}
	}
}

func (c *conn) denyHiddenTopic() (int16, *string) {
	return errcode.WithMessage(errcode.TopicAuthorizationFailed, c.caller.Principal+" lacks the permission Describe on a topic of the group")
}
