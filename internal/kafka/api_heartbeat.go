package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat, versions 0 to 4.
//
// Extends the session of a member of the classic protocol, and requires OpJoin on the group. It
// responds with REBALANCE_IN_PROGRESS when the client must rejoin.

func (c *conn) handleHeartbeat(ctx context.Context, req *kmsg.HeartbeatRequest) kmsg.Response {
	return c.listener.groups.Heartbeat(ctx, groupClient{c}, req)
}
