package broker

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file has the reads that a replaced leader must not serve. Lookups by key are confirmed in package node.

func (s *Server) handleInfo(ctx context.Context, req partition.InfoRequest) partition.InfoResponse {
	confirmation := partition.OK
	if req.Confirm {
		wait := s.cfg.Node.ConfirmLeader(ctx, req.ID, log.NoEpoch)
		confirmation = wait()
	}
	resp := s.cfg.Node.HandleInfo(ctx, req)
	if resp.Code == partition.OK {
		resp.Code = confirmation
	}
	return resp
}

// serveConfirmed serves a request that a coordinator may answer from memory. It returns the response only once the
// coordinator is confirmed not to have been replaced before the request arrived, and otherwise notCoordinator. k is
// nil if this broker is not the coordinator.
//
// A successor starts the members' sessions when it loads their group, so a lease that a confirmed heartbeat extends
// ends before its session there.
func serveConfirmed[R any](ctx context.Context, k *coordinator, notCoordinator R, serve func(*group.Service) R) R {
	if k == nil {
		return notCoordinator
	}
	awaitConfirmation := k.confirmLeader(ctx)
	resp := serve(k.service)
	if awaitConfirmation() != partition.OK {
		return notCoordinator
	}
	return resp
}
