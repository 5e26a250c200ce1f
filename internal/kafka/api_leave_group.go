package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LeaveGroup, versions 0 to 5.
//
// Removes members of the classic protocol from their group, and requires OpJoin on the group.
// Version 3 takes a list of members, which may be identified by instance ID alone.

func (c *conn) handleLeaveGroup(ctx context.Context, req *kmsg.LeaveGroupRequest) kmsg.Response {
	return c.listener.groups.LeaveGroup(ctx, groupClient{c}, req)
}
