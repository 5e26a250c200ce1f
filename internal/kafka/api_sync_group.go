package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SyncGroup, versions 0 to 5.
//
// Returns the assignment of a member of the classic protocol, and requires OpJoin on the group. The
// leader's request carries all assignments, and the other members wait for it.

func (c *conn) handleSyncGroup(ctx context.Context, req *kmsg.SyncGroupRequest) kmsg.Response {
	return c.listener.groups.SyncGroup(ctx, groupClient{c}, req)
}
