package broker

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// An operation is the value of a samsa.Operation, which this package cannot import.
type operation string

const (
	opRead          operation = "read"
	opWrite         operation = "write"
	opCreate        operation = "create"
	opAlter         operation = "alter"
	opDelete        operation = "delete"
	opJoin          operation = "join"
	opDescribe      operation = "describe"
	opManageCluster operation = "operate"
	opTransact      operation = "transact"

	// The ACLs distinguish these from opAlter, opJoin and opDelete, which Config.Authorize sees instead.
	opAddPartitions  operation = "add partitions"
	opDeleteOffsets  operation = "delete offsets"
	opDeleteAnyTopic operation = "delete any topic"
)

// public returns the samsa.Operation for op.
func (op operation) public() string {
	switch op {
	case opAddPartitions:
		return string(opAlter)
	case opDeleteOffsets:
		return string(opJoin)
	case opDeleteAnyTopic:
		return string(opDelete)
	default:
		return string(op)
	}
}

// topicResolver is the part of [LocalMetadataView] that an authorizer uses. Most requests identify
// a topic by ID, while permissions refer to its name.
type topicResolver interface {
	Topic(name string) (partition.Topic, bool)
	TopicByID(id partition.UUID) (partition.Topic, bool)
	Controller() partition.BrokerID
	ACLs() (policy *acl.Policy, caughtUp bool)
	confirmMetadataIsCurrent(ctx context.Context) bool
}

// An authorizer checks the permissions of the client that sent one request. Its check methods return
// OK if the operation is allowed. After Denied, reason names the missing ACL, or is the text of the
// application's error.
type authorizer struct {
	authorize cluster.AuthorizeFunc // may be nil
	peer      transport.Peer
	metadata  topicResolver
	kind      transport.Kind // of the request

	coordinators *cluster.Router // knows the principals of generated transactional IDs; may be nil

	acls        *acl.Policy // nil unless they are enforced
	caller      acl.Caller
	aclsStale   bool   // the broker has not caught up with the metadata since its start, or awaits restored ACLs
	aclsChanged bool   // while the request was being handled
	denial      []byte // the reason of the latest denial by the ACLs
}

// checkPermission checks an operation on a topic or a group, or on the cluster if both names are
// empty. Both Config.Authorize and the ACLs must allow it.
func (a *authorizer) checkPermission(op operation, topic, group string) (code partition.Code, reason string) {
	if code, reason = a.checkCallback(op, topic, group); code != partition.OK {
		return code, reason
	}
	return a.checkACL(requiredACL(op, topic, group))
}

// checkCallback consults only Config.Authorize, for which all generated transactional IDs count as "".
func (a *authorizer) checkCallback(op operation, topic, group string) (code partition.Code, reason string) {
	if a.authorize == nil {
		return partition.OK, ""
	}
	if op == opTransact && txn.IsRandomName(group) {
		group = ""
	}
	err := a.authorize(a.peer, op.public(), topic, group)
	// A client that may read a topic, or join a group, may also describe it.
	if err != nil && op == opDescribe && topic != "" {
		err = a.authorize(a.peer, string(opRead), topic, group)
	}
	if err != nil && op == opDescribe && group != "" {
		err = a.authorize(a.peer, string(opJoin), topic, group)
	}
	if err != nil {
		return partition.Denied, err.Error()
	}
	return partition.OK, ""
}

// checkPermissionByTopicID checks an operation on the topic with the given ID. It returns
// UnknownTopic if this broker does not know the topic, which may be too new.
func (a *authorizer) checkPermissionByTopicID(op operation, id partition.UUID) (code partition.Code, reason string) {
	t, ok := a.metadata.TopicByID(id)
	if !ok {
		return partition.UnknownTopic, ""
	}
	return a.checkPermission(op, t.Config.Name, "")
}

// authorizeTopicChange decides on a request to the controller that changes the topic with the given
// ID.
//
// If the latest metadata has no such topic, there is nothing to protect, so the request is allowed
// and the controller responds itself. Stale metadata proves nothing, because this broker may catch
// up between the check and the handler.
func (a *authorizer) authorizeTopicChange(ctx context.Context, op operation, id partition.UUID) adminRequestDecision {
	if _, ok := a.metadata.TopicByID(id); !ok {
		if !a.metadata.confirmMetadataIsCurrent(ctx) {
			return adminRequestDecision{rejection: partition.ChangeResponse{Code: partition.NotController, Controller: a.metadata.Controller()}}
		}
		if _, ok := a.metadata.TopicByID(id); !ok {
			return adminRequestDecision{allowed: true}
		}
	}
	return allowOrRejectAdminRequest(a.checkPermissionByTopicID(op, id))
}
