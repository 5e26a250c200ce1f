package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/samsalog/samsa/internal/base/caller"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// ACLs returns the broker's policy with one atomic load. Until caughtUp is true, the policy may be arbitrarily
// old, and must not be taken as proof that a request is allowed. With Config.RequireACLs, it is always enforced.
func (v LocalMetadataView) ACLs() (policy *acl.Policy, caughtUp bool) {
	opaque, caughtUp := v.Node.ACLs()
	if policy = opaque; v.required != nil {
		policy = v.required.enforce(policy)
	}
	return policy, caughtUp
}

// senderOf returns the identity of the client whose request has the context ctx.
func senderOf(ctx context.Context) acl.Caller {
	peer, _ := transport.PeerOf(ctx)
	host, _, _ := net.SplitHostPort(cmp.Or(peer.Remote, caller.FromContext(ctx).Remote)) // empty if unknown
	return acl.Caller{Principal: acl.User(peer.Name), Host: host}
}

func authorizeDescribeACLs(_ context.Context, a *authorizer, _ protocol.DescribeACLsRequest) authorizationDecision[protocol.DescribeACLsResponse] {
	code, reason := a.checkPermission(opDescribe, "", "")
	return allowOrReject(code, protocol.DescribeACLsResponse{Code: code, Text: reason})
}

func (s *Server) handleDescribeACLs(ctx context.Context, req protocol.DescribeACLsRequest) protocol.DescribeACLsResponse {
	// A broker that has to catch up returns no policy, so that the retry is authorized by the new one.
	applied, _ := s.metadataView.Changed()
	policy, _ := s.metadataView.ACLs()
	err := s.cfg.Groups.peers.WaitUntil(ctx, func() bool {
		offset, _ := s.metadataView.Changed()
		return offset >= req.Seen
	})
	switch {
	case err == nil && req.OmitPolicy:
		return protocol.DescribeACLsResponse{Obstacle: s.aclObstacle(), Required: s.cfg.RequireACLs}
	case applied < req.Seen:
		return protocol.DescribeACLsResponse{Code: partition.NotAvailable}
	}
	return protocol.DescribeACLsResponse{Policy: policy, Caller: senderOf(ctx)}
}

// handleChangeACLs passes a request to the controller. It responds once the other brokers have the change too,
// because clients do not retry after a denial.
func (s *Server) handleChangeACLs(ctx context.Context, req acl.ChangeRequest) partition.ChangeResponse {
	switch {
	case s.topicCreationHolds.Load() > 0 && !req.Restore && s.cfg.Node.Image().ACLsChangedAt == 0: // the backup's policy must authorize the change
		return partition.ChangeResponse{Code: partition.NotAttempted, Text: "the cluster is being recovered from its backup"}
	case !s.metadataView.confirmMetadataIsCurrent(ctx): // a deposed controller might find nothing to change
		return partition.ChangeResponse{Code: partition.NotController, Controller: s.metadataView.Controller()}
	}
	if req.Change.CreatesDenial() && req.Change.Enforce == nil && !req.Restore && s.enforcementIsPending(ctx) {
		req.Change.Enforce = new(true) // otherwise a denial right after the start would race with keepEnforcementOn
	}
	if on := req.Change.Enforce; on != nil {
		if err := s.checkSwitch(ctx, *on); err != nil {
			return partition.ChangeResponse{Code: partition.Unsupported, Text: err.Error()}
		}
	}
	if req.Sender != nil {
		req.Sender = new(senderOf(ctx))
	}
	resp := s.cfg.Node.HandleChange(ctx, req)
	if resp.Code == partition.OK {
		_ = s.cfg.Groups.peers.ACLs().Poll(ctx, resp.Offset) // a broker with an obstacle stops itself
	}
	return resp
}

// checkSwitch returns an error if a broker cannot run with enforcement switched on, or off.
func (s *Server) checkSwitch(ctx context.Context, on bool) error {
	if on {
		return s.cfg.Groups.peers.ACLs().Poll(ctx, 0)
	}
	requiring := s.brokerRequiringACLs(ctx)
	if requiring == partition.NoBroker {
		return nil
	}
	return fmt.Errorf("broker %d requires ACLs; first restart all brokers without %s", requiring, requireACLsSetting)
}
