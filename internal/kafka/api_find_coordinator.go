package kafka

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindCoordinator, versions 0 to 6.
//
// Names the listener that coordinates a group or a transactional ID (see group_coordinator.go), and
// requires the permission to describe that. Version 4 asks for several at once.

// The key types of FindCoordinator.
const (
	coordinatorTypeGroup       = 0
	coordinatorTypeTransaction = 1
)

func (c *conn) handleFindCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrFindCoordinatorResponse()
	nodes := c.listener.advertisedBrokers()
	if req.Version < 4 {
		found := c.findCoordinator(ctx, nodes, req.CoordinatorType, req.CoordinatorKey)
		resp.NodeID, resp.Host, resp.Port = found.NodeID, found.Host, found.Port
		resp.ErrorCode, resp.ErrorMessage = found.ErrorCode, found.ErrorMessage
	}
	for _, key := range distinctBy(req.CoordinatorKeys, stringAsKey) {
		resp.Coordinators = append(resp.Coordinators, c.findCoordinator(ctx, nodes, req.CoordinatorType, key))
	}
	return resp
}

func (c *conn) findCoordinator(ctx context.Context, nodes []advertisedBroker, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key, out.NodeID, out.Port = key, -1, -1
	needed := onGroup(acl.Describe, key)
	if keyType == coordinatorTypeTransaction {
		needed = onTransaction(acl.Describe, key)
	}
	switch {
	case keyType != coordinatorTypeGroup && keyType != coordinatorTypeTransaction:
		out.ErrorCode, out.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "only groups and transactions have coordinators; that of a share group also keeps its state")
	case c.authorize(needed) != 0:
		out.ErrorCode, out.ErrorMessage = c.deny(needed)
	default:
		t, err := c.listener.router.OffsetsTopic(ctx)
		if err != nil || len(t.Partitions) == 0 {
			out.ErrorCode = errcode.CoordinatorNotAvailable
			break
		}
		node := c.listener.coordinatorListener(nodes, t, group.PartitionOf(key, len(t.Partitions)))
		out.NodeID, out.Host, out.Port = int32(node.id), node.host, node.port
	}
	return out
}
