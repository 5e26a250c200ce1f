package kafka

import (
	"context"
	"log/slog"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/replica/control"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindCoordinator, versions 0 to 4.
//
// Names the listener at the group's coordinator, or this listener if that broker has none, and
// requires OpDescribe on the group. Version 4 asks for several groups at once. A request for a
// transaction coordinator gets UNSUPPORTED_VERSION.

// The key types of FindCoordinator.
const (
	coordinatorTypeGroup       = 0
	coordinatorTypeTransaction = 1
)

// msgNoTransactions is a variable because responses point to it.
var msgNoTransactions = "transactions are not offered: remove the transactional id"

func (c *conn) handleFindCoordinator(_ context.Context, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := kmsg.NewPtrFindCoordinatorResponse()
	nodes := c.listener.advertisedBrokers()
	find := func(name string) (advertisedBroker, int16, *string) {
		switch {
		case req.CoordinatorType != coordinatorTypeGroup:
			c.log(slog.LevelWarn, "transaction refused; remove the client's transactional id")
			return advertisedBroker{id: -1}, errcode.UnsupportedVersion, &msgNoTransactions
		case !c.isAuthorized(samsa.OpDescribe, "", name):
			return advertisedBroker{id: -1}, errcode.GroupAuthorizationFailed, nil
		}
		t, _ := c.listener.router.View.Topic(control.OffsetsTopic) // does not exist until the first group does
		if len(t.Partitions) == 0 {
			return c.listener.advertisedBrokerFor(nodes, c.listener.localBrokerID), 0, nil
		}
		return c.listener.advertisedBrokerFor(nodes, t.Partitions[group.PartitionOf(name, len(t.Partitions))].Leader), 0, nil
	}
	for _, key := range distinctBy(req.CoordinatorKeys, stringAsKey) {
		coordinator := kmsg.NewFindCoordinatorResponseCoordinator()
		n, code, text := find(key)
		coordinator.Key = key
		coordinator.NodeID = int32(n.id)
		coordinator.Host = n.host
		coordinator.Port = n.port
		coordinator.ErrorCode = code
		coordinator.ErrorMessage = text
		resp.Coordinators = append(resp.Coordinators, coordinator)
	}
	if req.Version < 4 {
		n, code, text := find(req.CoordinatorKey)
		resp.NodeID = int32(n.id)
		resp.Host = n.host
		resp.Port = n.port
		resp.ErrorCode = code
		resp.ErrorMessage = text
	}
	return resp
}

// isGroupCoordinator reports whether FindCoordinator directs the clients of a group to this listener.
func (l *Listener) isGroupCoordinator(name string) bool {
	t, _ := l.router.View.Topic(control.OffsetsTopic)
	if len(l.advertisedAddrs) == 1 || len(t.Partitions) == 0 {
		return true
	}
	leader := t.Partitions[group.PartitionOf(name, len(t.Partitions))].Leader
	return leader == l.localBrokerID || l.advertisedBrokerFor(l.advertisedBrokers(), leader).id == l.localBrokerID
}
