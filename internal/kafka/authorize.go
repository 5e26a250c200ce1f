package kafka

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request must pass two checks: the cluster's ACLs, if they are enforced, and the application's
// Authorize callback. The listener makes both itself, because brokers see only the listener's client.
//
// Each handler requires the ACLs that Kafka requires. It checks them before it looks a name up, so that
// a denial does not reveal whether the resource exists. Most ACLs have an equivalent for Authorize (see
// callbackAllows), and [conn.authorize] checks both. Where the two models differ, a handler calls
// [conn.checkACL] and [conn.isAuthorized] separately.

// A permission is an operation on a resource, in the terms of Kafka's ACLs.
type permission struct {
	op       acl.Operation
	resource acl.Resource
}

func onTopic(op acl.Operation, name string) permission {
	return permission{op, acl.Resource{Type: acl.Topic, Name: name}}
}

func onGroup(op acl.Operation, name string) permission {
	return permission{op, acl.Resource{Type: acl.Group, Name: name}}
}

func onTransaction(op acl.Operation, name string) permission {
	return permission{op, acl.Resource{Type: acl.TransactionalID, Name: name}}
}

func onCluster(op acl.Operation) permission { return permission{op, acl.ClusterResource} }

// loadPolicy selects the ACLs that apply to a request. If they are unavailable, the connection must be
// closed: clients retry after that, but give up after a denial.
func (c *conn) loadPolicy(ctx context.Context, key kmsg.Key) error {
	if key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate {
		return nil // the client may not have a name yet
	}
	policy, err := c.policyFor(ctx, key)
	if err != nil {
		return fmt.Errorf("the listener cannot read the cluster's ACLs: %w", err)
	}
	if c.policy = policy; !policy.Enforced() {
		return nil
	}
	c.denialMessages.Store(0)
	if c.caller.Principal == "" { // reauthentication cannot change the name
		c.caller.Principal = acl.User(c.peer.Name)
		c.caller.Host, _, _ = net.SplitHostPort(c.peer.Remote) // unknown on a Unix socket
	}
	return nil
}

// authorize returns an error code unless both the ACLs and Authorize grant p.
func (c *conn) authorize(p permission) int16 {
	if code := c.checkACL(p); code != 0 || c.callbackAllows(p) {
		return code
	}
	return p.denialCode()
}

// hasPermission is like authorize, but logs nothing. It is for filtering a listing.
func (c *conn) hasPermission(p permission) bool { return c.aclAllows(p) && c.callbackAllows(p) }

// checkACL logs a denial and returns its error code, unless the ACLs grant p or one of the alternatives.
func (c *conn) checkACL(p permission, alternatives ...permission) int16 {
	if c.aclAllows(p) || slices.ContainsFunc(alternatives, c.aclAllows) {
		return 0
	}
	c.logDenial(p, c.aclError)
	return p.denialCode()
}

// aclAllows is like checkACL, but logs nothing.
func (c *conn) aclAllows(p permission) bool {
	return c.policy.Allows(c.caller, p.op, p.resource) && cluster.CheckSupportingTopic(c.policy, c.caller, p.op, p.resource) == nil
}

// aclHidesAll reports whether the ACLs would remove every resource of a type from a listing, which then need
// not be made.
func (c *conn) aclHidesAll(t acl.ResourceType) bool {
	return !c.policy.AllowsAny(c.caller, acl.Describe, t)
}

// aclError names p, or a permission that p presupposes, if the ACLs do not grant it.
func (c *conn) aclError(p permission) error {
	return cmp.Or(cluster.CheckSupportingTopic(c.policy, c.caller, p.op, p.resource), c.policy.Check(c.caller, p.op, p.resource))
}

// callbackAllows reports whether Authorize allows its equivalent of p.
func (c *conn) callbackAllows(p permission) bool {
	describes := p.op == acl.Describe || p.op == acl.DescribeConfigs
	switch kind, name := p.resource.Type, p.resource.Name; {
	case kind == acl.Topic:
		return c.isAuthorized(callbackTopicOperations[p.op], name, "")
	case kind == acl.Group && describes:
		return c.isAuthorized(samsa.OpDescribe, "", name)
	case kind == acl.Group:
		return c.isAuthorized(samsa.OpJoin, "", name)
	case kind == acl.TransactionalID:
		return c.mayTransact(name) || describes && c.isAuthorized(samsa.OpDescribe, "", "")
	case p.op == acl.Create:
		return c.isAuthorized(samsa.OpCreate, "", "")
	}
	return describes || p.op == acl.IdempotentWrite || c.isAuthorized(samsa.OpOperate, "", "")
}

var callbackTopicOperations = [...]samsa.Operation{
	acl.Read: samsa.OpRead, acl.Write: samsa.OpWrite, acl.Create: samsa.OpCreate, acl.Delete: samsa.OpDelete,
	acl.Alter: samsa.OpAlter, acl.AlterConfigs: samsa.OpAlter, acl.Describe: samsa.OpDescribe, acl.DescribeConfigs: samsa.OpDescribe,
}

// authorizeOnCluster returns an error code and message unless the ACLs grant op on the cluster, and
// Authorize allows callbackOp.
func (c *conn) authorizeOnCluster(op acl.Operation, callbackOp samsa.Operation) (int16, *string) {
	if c.checkACL(onCluster(op)) != 0 || !c.isAuthorized(callbackOp, "", "") {
		return c.deny(onCluster(op))
	}
	return 0, nil
}

// isAuthorized reports whether Authorize allows op. Permission to read a topic or to join a
// group implies permission to describe it.
func (c *conn) isAuthorized(op samsa.Operation, topic, group string) bool {
	permits := func(op samsa.Operation) bool {
		return c.permits(samsa.Request{Operation: op, Topic: topic, Group: group})
	}
	return permits(op) || op == samsa.OpDescribe && (topic != "" && permits(samsa.OpRead) || group != "" && permits(samsa.OpJoin))
}

// mayTransact reports whether Authorize allows a transactional ID. As at a broker, all generated IDs
// count as "".
func (c *conn) mayTransact(name string) bool {
	if txn.IsRandomName(name) {
		name = ""
	}
	return c.permits(samsa.Request{Operation: samsa.OpTransact, Transaction: name})
}

// permits passes a request of the client to the listener's Config.Authorize, or else to the broker's.
func (c *conn) permits(r samsa.Request) bool {
	switch r.Peer = c.peer; {
	case c.listener.cfg.Authorize != nil:
		if target, ok := topics.DeliveryTarget(r.Topic); ok && r.Operation == samsa.OpWrite {
			if c.listener.cfg.Authorize(samsa.Request{Peer: r.Peer, Operation: samsa.OpWrite, Topic: target}) != nil {
				return false
			}
		}
		return c.listener.cfg.Authorize(r) == nil
	case c.listener.clientInternals.Authorize != nil:
		return c.listener.clientInternals.Authorize(r.Peer, string(r.Operation), r.Topic, cmp.Or(r.Group, r.Transaction)) == nil
	}
	return true
}
