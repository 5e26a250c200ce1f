package kafka

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupDescribe, version 1.
//
// Describes share groups with their members, and requires OpDescribe on each.

func (c *conn) handleShareGroupDescribe(ctx context.Context, req *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	names := distinctBy(req.GroupIDs, stringAsKey)
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(names))
	forEachParallel(len(names), func(i int) {
		out := &resp.Groups[i]
		out.Default()
		out.GroupID = names[i]
		switch info, code := c.authorizedGroup(ctx, out.GroupID); {
		case code == errcode.GroupIDNotFound && out.GroupID == "":
			out.ErrorCode = errcode.InvalidGroupID
		case code == errcode.GroupIDNotFound || code == 0 && !info.Share:
			out.ErrorCode, out.ErrorMessage = errcode.WithMessage(errcode.GroupIDNotFound, "there is no share group of that name")
		case code != 0:
			out.ErrorCode, out.ErrorMessage = code, c.denialMessage(onGroup(acl.Describe, out.GroupID))
		case c.assignsHiddenTopic(info):
			out.ErrorCode, out.ErrorMessage = c.denyHiddenTopic()
		default:
			if c.listener.groups.DescribeShareGroup(info, out); req.IncludeAuthorizedOperations {
				out.AuthorizedOperations = c.authorizedOperations(acl.Group, out.GroupID)
			}
		}
	})
	return resp
}

func (c *conn) assignsHiddenTopic(info group.Info) bool {
	for _, m := range info.Members {
		for _, name := range m.Topics {
			if _, exists := c.listener.router.View.Topic(name); exists && c.checkACL(onTopic(acl.Describe, name)) != 0 {
				return true
			}
		}
	}
	return false
}
