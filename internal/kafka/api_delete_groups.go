package kafka

import (
	"context"

	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteGroups, versions 0 to 2.
//
// Deletes groups that have no members, with their commits, and requires OpJoin on each.

func (c *conn) handleDeleteGroups(ctx context.Context, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDeleteGroupsResponse()
	for _, name := range distinctBy(req.Groups, stringAsKey) {
		result := kmsg.NewDeleteGroupsResponseGroup()
		if result.Group, result.ErrorCode = name, c.authorize(onGroup(acl.Delete, name)); result.ErrorCode == 0 {
			result.ErrorCode = groupError(c.listener.router.Groups().Delete(ctx, name))
		}
		resp.Groups = append(resp.Groups, result)
	}
	return resp
}
