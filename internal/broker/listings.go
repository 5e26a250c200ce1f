package broker

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// The filters in this file remove the resources that the ACLs do not let a client describe. They copy
// the lists that they change, which may belong to the metadata or a coordinator.

func without[E any](s []E, hidden func(E) bool) []E {
	return slices.DeleteFunc(slices.Clone(s), hidden)
}

// filterMetadataSync checks the permission that the request names, now that the ACLs are up to date.
func (s *Server) filterMetadataSync(a *authorizer, req protocol.SyncRequest, resp partition.ChangeResponse, _ [][]byte) (partition.ChangeResponse, [][]byte) {
	if resp.Code == partition.OK && req.Operation != 0 {
		resp.Code, resp.Text = a.checkACL(req.Operation, req.Resource)
		resp.Offset, _ = s.metadataView.Changed() // includes the grant
	}
	return resp, a.denialData()
}

// hidesAll reports whether the ACLs would remove every resource of a type from a listing, which then need
// not be made.
func (a *authorizer) hidesAll(t acl.ResourceType) bool {
	return !a.aclsStale && !a.acls.AllowsAny(a.caller, acl.Describe, t)
}

// filterGroupList lists all groups for a client that may describe the cluster, as Kafka does.
func filterGroupList(a *authorizer, _ group.ListRequest, resp group.ListResponse, _ [][]byte) (group.ListResponse, [][]byte) {
	if a.hides(clusterResource) {
		resp.Groups = without(resp.Groups, func(name string) bool { return a.hides(groupResource(name)) })
	}
	return resp, nil
}

func (a *authorizer) hidesCommit(c offsets.FetchAnswer) bool { return a.hidesPartition(c.ID) }

// filterOffsets applies to a request for all offsets. One that names a hidden partition is denied, because
// a consumer would take a missing offset for a reason to reset.
func filterOffsets(a *authorizer, req offsets.FetchRequest, resp offsets.FetchResponse, _ [][]byte) (offsets.FetchResponse, [][]byte) {
	if a.acls != nil && len(req.Partitions) == 0 {
		resp.Partitions, resp.Pending = without(resp.Partitions, a.hidesCommit), without(resp.Pending, a.hidesPartition)
	}
	return resp, nil
}

func filterGroup(a *authorizer, _ group.DescribeRequest, resp group.DescribeResponse, _ [][]byte) (group.DescribeResponse, [][]byte) {
	if a.acls == nil {
		return resp, nil
	}
	info := &resp.Info
	info.Commits, info.Members = without(info.Commits, a.hidesCommit), slices.Clone(info.Members)
	info.Unstarted = without(info.Unstarted, a.hidesPartition)
	info.Subscription = without(info.Subscription, a.hidesTopic)
	for i := range info.Members {
		m := &info.Members[i]
		if slices.ContainsFunc(m.Topics, a.hidesTopic) {
			m.Topics, m.Diagnostics = without(m.Topics, a.hidesTopic), "" // the diagnostics name topics
		}
		m.Assigned, m.Revoking, m.Target = without(m.Assigned, a.hidesPartition), without(m.Revoking, a.hidesPartition), without(m.Target, a.hidesPartition)
	}
	if info.Classic != nil {
		description := *info.Classic
		description.Members = nil
		for _, m := range info.Classic.Members {
			description.Members = append(description.Members, filterClassicMember(a, *m))
		}
		info.Classic = &description
	}
	return resp, nil
}

// filterClassicMember also drops the encoded subscription and assignment if they name a hidden topic.
func filterClassicMember(a *authorizer, m classic.Member) *classic.Member {
	subscribed, owned := without(m.Subscription.Topics, a.hidesTopic), without(m.Subscription.Owned, a.hidesPartition)
	if len(subscribed) < len(m.Subscription.Topics) || len(owned) < len(m.Subscription.Owned) {
		m.Subscription.Topics, m.Subscription.Owned, m.Protocols = subscribed, owned, nil
	}
	assigned := without(m.Assignment.Topics, func(t classic.TopicPartitions) bool { return a.hidesTopic(t.Topic) })
	if len(assigned) < len(m.Assignment.Topics) {
		m.Assignment = classic.Assignment{Topics: assigned}
	}
	return &m
}

// filterTransactions applies [cluster.MayListID], unless the request names its ID.
func filterTransactions(a *authorizer, req txn.ListRequest, resp txn.ListResponse, _ [][]byte) (txn.ListResponse, [][]byte) {
	if a.acls == nil {
		return resp, nil
	}
	resp.Transactions = without(resp.Transactions, func(t txn.Info) bool {
		return a.hides(transactionResource(t.Name)) || req.Name == "" && !cluster.MayListID(a.acls, a.caller, &t)
	})
	for i, t := range resp.Transactions {
		resp.Transactions[i].Participants = without(t.Participants, func(p txn.Participant) bool {
			return p.Group != "" && a.hides(groupResource(p.Group)) || a.hidesPartition(p.Partition)
		})
	}
	return resp, nil
}
