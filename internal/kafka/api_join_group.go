package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinGroup, versions 0 to 9.
//
// Joins a group with the classic protocol, and requires OpJoin on the group. The group rebalances as
// in Kafka, and one client leads it. While it also has members of other protocols, the coordinator
// assigns instead, and the response comes at once.

func (c *conn) handleJoinGroup(ctx context.Context, req *kmsg.JoinGroupRequest) kmsg.Response {
	return c.listener.groups.JoinGroup(ctx, groupClient{c}, req)
}
