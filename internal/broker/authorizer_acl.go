package broker

import (
	"context"

	"github.com/samsalog/samsa/internal/base/caller"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

var clusterResource = acl.Resource{Type: acl.Cluster, Name: acl.ClusterName}

func topicResource(name string) acl.Resource { return acl.Resource{Type: acl.Topic, Name: name} }
func groupResource(name string) acl.Resource { return acl.Resource{Type: acl.Group, Name: name} }
func transactionResource(name string) acl.Resource {
	return acl.Resource{Type: acl.TransactionalID, Name: name}
}

// requiredACL returns the permission that Kafka requires for an operation.
func requiredACL(op operation, topic, group string) (acl.Operation, acl.Resource) {
	switch op {
	case opRead:
		return acl.Read, topicResource(topic)
	case opWrite:
		return acl.Write, topicResource(topic)
	case opCreate:
		return acl.Create, topicResource(topic)
	case opAlter:
		return acl.AlterConfigs, topicResource(topic)
	case opAddPartitions:
		return acl.Alter, topicResource(topic)
	case opDelete:
		return acl.Delete, topicResource(topic)
	case opDeleteAnyTopic:
		return acl.Delete, clusterResource
	case opJoin:
		return acl.Read, groupResource(group)
	case opDeleteOffsets:
		return acl.Delete, groupResource(group)
	case opTransact:
		return acl.Write, transactionResource(group)
	case opDescribe:
		switch {
		case topic != "":
			return acl.Describe, topicResource(topic)
		case group != "":
			return acl.Describe, groupResource(group)
		}
		return acl.Describe, clusterResource
	case opManageCluster:
	}
	return acl.Alter, clusterResource
}

// An authorizerFunc returns an authorizer with the current ACLs for the caller of a request, or nil if
// there is nothing to check.
type authorizerFunc func(context.Context) *authorizer

// trustCaller is the [authorizerFunc] for brokers, their own clients and the admin socket.
func trustCaller(context.Context) *authorizer { return nil }

// newAuthorizer is the [authorizerFunc] for clients on the transport.
func (s *Server) newAuthorizer(ctx context.Context) *authorizer {
	policy, current := s.metadataView.ACLs()
	if !current && s.metadataView.Controller() == s.cfg.ID { // a controller serves requests before it has registered
		current = s.metadataView.confirmMetadataIsCurrent(ctx)
		policy, _ = s.metadataView.ACLs()
	}
	if current && !policy.Enforced() && s.cfg.Authorize == nil {
		return nil
	}
	a := &authorizer{authorize: s.cfg.Authorize, metadata: &s.metadataView, aclsStale: !current, coordinators: s.cfg.Groups.peers}
	a.peer, _ = transport.PeerOf(ctx)
	if policy.Enforced() && !caller.FromContext(ctx).Exempt {
		a.acls, a.caller = policy, senderOf(ctx)
		a.aclsStale = a.aclsStale || s.awaitsRestoredACLs(policy)
	}
	return a
}

// checkACL consults only the ACLs. Stale ones can neither allow nor deny, so the client must retry.
func (a *authorizer) checkACL(op acl.Operation, r acl.Resource) (code partition.Code, reason string) {
	if a.aclsStale {
		return redirectCode(a.kind), ""
	}
	if err := cluster.CheckACLs(a.acls, a.caller, op, r); err != nil {
		a.denial = []byte(err.Error())
		return partition.Denied, err.Error()
	}
	return partition.OK, ""
}

// checkTopicACL is checkACL for a topic ID. It returns UnknownTopic if ACLs are enforced and this broker
// does not know the topic.
func (a *authorizer) checkTopicACL(op acl.Operation, id partition.UUID) partition.Code {
	if a.acls == nil {
		return partition.OK
	}
	t, ok := a.metadata.TopicByID(id)
	if !ok {
		return partition.UnknownTopic
	}
	code, _ := a.checkACL(op, topicResource(t.Config.Name))
	return code
}

// denialData returns the Frame.Data that explains a denial by the ACLs, or nil. See protocol.Denial.
func (a *authorizer) denialData() [][]byte {
	if a.denial == nil {
		return nil
	}
	return [][]byte{a.denial}
}

// hides reports whether the ACLs keep a resource out of the client's listings.
func (a *authorizer) hides(r acl.Resource) bool { return !a.acls.Allows(a.caller, acl.Describe, r) }

func (a *authorizer) hidesTopic(name string) bool { return a.hides(topicResource(name)) }

func (a *authorizer) hidesPartition(id partition.ID) bool {
	t, ok := a.metadata.TopicByID(id.Topic)
	return ok && a.hidesTopic(t.Config.Name)
}
