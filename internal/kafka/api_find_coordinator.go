package kafka

import (
	"context"
	"log/slog"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindCoordinator, versions 0 to 4.
//
// Names the listener that coordinates a group (see group_coordinator.go), and requires OpDescribe on
// the group. Version 4 asks for several groups at once. A request for a transaction coordinator gets
// UNSUPPORTED_VERSION. Up to version 2 it gets TRANSACTIONAL_ID_AUTHORIZATION_FAILED instead, because
// librdkafka, which uses that version, retries every other error until its timeout.

// The key types of FindCoordinator.
const (
	coordinatorTypeGroup       = 0
	coordinatorTypeTransaction = 1
)

// msgNoTransactions is a variable because responses point to it.
var msgNoTransactions = "transactions are not offered: remove the transactional id"

func (c *conn) handleFindCoordinator(ctx context.Context, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrFindCoordinatorResponse()
	nodes := c.listener.advertisedBrokers()
	if req.Version < 4 {
		found := c.findCoordinator(ctx, nodes, req.CoordinatorType, req.CoordinatorKey)
		resp.NodeID, resp.Host, resp.Port = found.NodeID, found.Host, found.Port
		resp.ErrorCode, resp.ErrorMessage = found.ErrorCode, found.ErrorMessage
		if req.CoordinatorType == coordinatorTypeTransaction && req.Version <= 2 {
			resp.ErrorCode = errcode.TransactionalIDAuthFailed
		}
	}
	for _, key := range distinctBy(req.CoordinatorKeys, stringAsKey) {
		resp.Coordinators = append(resp.Coordinators, c.findCoordinator(ctx, nodes, req.CoordinatorType, key))
	}
	return resp
}

func (c *conn) findCoordinator(ctx context.Context, nodes []advertisedBroker, keyType int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key, out.NodeID, out.Port = key, -1, -1
	switch {
	case keyType == coordinatorTypeTransaction:
		if c.listener.shouldWarn("transaction", c.clientID) {
			c.log(slog.LevelWarn, "transaction refused; remove the client's transactional id")
		}
		out.ErrorCode, out.ErrorMessage = errcode.UnsupportedVersion, &msgNoTransactions
	case keyType != coordinatorTypeGroup:
		out.ErrorCode, out.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "only consumer groups have coordinators; share groups are not supported")
	case !c.isAuthorized(samsa.OpDescribe, "", key):
		out.ErrorCode = errcode.GroupAuthorizationFailed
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
