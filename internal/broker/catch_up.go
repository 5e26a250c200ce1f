package broker

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// This file applies the rule of cluster.ACLClient.StoredPolicy to the requests of Samsa's clients.

// redirectCode returns the response of a broker that has not caught up to a request that needs an ACL. Such a
// broker has no role yet, and clients of every release retry after these codes.
func redirectCode(kind transport.Kind) partition.Code {
	switch kind {
	case protocol.Produce.Kind, protocol.ProduceIf.Kind, protocol.Read.Kind, protocol.ReadSession.Kind, protocol.PartitionInfo.Kind,
		protocol.FindTime.Kind, protocol.FindMaxTime.Kind, protocol.LookUpKeys.Kind, protocol.ReadKeyHistory.Kind, protocol.FindCommittedEnd.Kind,
		protocol.CountHeld.Kind, protocol.DeleteBefore.Kind, protocol.Load.Kind:
		return partition.NotLeader
	case protocol.GroupHeartbeat.Kind, protocol.ClassicGroup.Kind, protocol.Commit.Kind, protocol.FetchOffsets.Kind,
		protocol.ShareGroup.Kind, protocol.ShareFetch.Kind,
		protocol.DescribeGroup.Kind, protocol.ListGroups.Kind, protocol.FindOtherReaders.Kind, protocol.CommitRestored.Kind, protocol.HoldCommits.Kind,
		protocol.InitTransactions.Kind, protocol.JoinTransaction.Kind, protocol.CommitInTransaction.Kind,
		protocol.EndTransaction.Kind, protocol.ListTransactions.Kind, protocol.AbortTransaction.Kind:
		return partition.NotCoordinator
	case protocol.ReportBackup.Kind, protocol.Repair.Kind, protocol.DescribeACLs.Kind: // these need no role
		return partition.NotAttempted
	default:
		return partition.NotController
	}
}

// catchUpWait is less than the timeout of a client's metadata request.
const catchUpWait = 500 * time.Millisecond

// authorizeMetadata allows anyone, but first lets a starting broker catch up, whose metadata may predate the
// ACLs. A broker that cannot do so applies the ACLs that it has, so that a lost quorum can be diagnosed.
func (s *Server) authorizeMetadata(ctx context.Context, a *authorizer, _ partition.MetadataRequest) authorizationDecision[partition.Image] {
	if a.aclsStale && s.metadataView.Controller() != partition.NoBroker {
		ctx, cancel := context.WithTimeout(ctx, catchUpWait)
		defer cancel()
		_, _ = s.cfg.Groups.peers.ACLs().Policy(ctx)
	}
	return authorizationDecision[partition.Image]{allowed: true}
}

// aclsChangedInCallback reports whether other ACLs have come into force since a was created. Config.Authorize
// may block, and does so for the whole recovery from a backup.
func (a *authorizer) aclsChangedInCallback() bool {
	if a.authorize == nil {
		return false
	}
	policy, _ := a.metadata.ACLs()
	return policy.Enforced() && policy != a.acls
}

// decide authorizes a request, and returns the authorizer that has decided. That is nil for a trusted caller.
func (r *methodRoute[Req, Resp]) decide(ctx context.Context, req Req, newAuthorizer authorizerFunc) (*authorizer, authorizationDecision[Resp]) {
	for first := true; ; first = false {
		a := newAuthorizer(ctx)
		if a == nil {
			return nil, authorizationDecision[Resp]{allowed: true}
		}
		if a.kind = r.kind(); !first {
			a.authorize = nil // it has allowed the request
		}
		if d := r.authorize(ctx, a, req); !d.allowed || !a.aclsChangedInCallback() {
			return a, d
		}
	}
}
