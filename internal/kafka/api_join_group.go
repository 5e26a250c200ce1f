package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinGroup, versions 2 to 7.
//
// Joins a group with the classic protocol, and requires OpJoin on the group. If the Samsa
// coordinator has one of the client's assignors, the response comes as soon as the coordinator
// accepts the member, and never makes the client the leader. Otherwise the group is client-assigned
// and rebalances as in Kafka. Package groups explains both paths.

func (c *conn) handleJoinGroup(ctx context.Context, req *kmsg.JoinGroupRequest) kmsg.Response {
	return c.listener.groups.JoinGroup(ctx, groupClient{c}, req)
}
