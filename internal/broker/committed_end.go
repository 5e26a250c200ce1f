package broker

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// This file serves the requests of rule T19 of package txn.

func authorizeCommittedEnd(_ context.Context, a *authorizer, req protocol.CommittedEndRequest) authorizationDecision[protocol.CommittedEndResponse] {
	code, _ := a.checkPermissionByTopicID(opRead, req.ID.Topic)
	return allowOrReject(code, protocol.CommittedEndResponse{Code: code})
}

func (s *Server) handleCommittedEnd(ctx context.Context, req protocol.CommittedEndRequest) protocol.CommittedEndResponse {
	end, code := s.cfg.Node.CommittedEnd(ctx, req.ID, req.Epoch, req.HighWatermark)
	return protocol.CommittedEndResponse{Code: code, End: end}
}

// CheckVerdict reports whether a producer has a commit that lacks markers. A replaced coordinator
// would not know the verdicts of its successor.
func (c *Coordinators) CheckVerdict(ctx context.Context, req txn.VerdictRequest) txn.VerdictResponse {
	k := c.activeCoordinator(txn.PartitionOfProducer(req.Producer.ID, c.partitionCount()))
	refusal := txn.VerdictResponse{Code: partition.NotCoordinator}
	check := func(s *group.Service) txn.VerdictResponse {
		committing, code := s.IsCommitting(ctx, req.Producer)
		return txn.VerdictResponse{Code: code, Committing: committing}
	}
	return serveConfirmed(ctx, k, refusal, check)
}
