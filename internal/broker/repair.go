package broker

import (
	"context"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/repair"
)

// Like a restore, a repair bypasses the checks of producers.
func authorizeRepair(_ context.Context, a *authorizer, _ repair.Request) authorizationDecision[repair.Response] {
	code, reason := a.checkPermission(opManageCluster, "", "")
	return allowOrReject(code, repair.Response{Code: code, Text: reason})
}

func (s *Server) handleRepair(ctx context.Context, req repair.Request, data [][]byte) (repair.Response, [][]byte) {
	if len(data) != 1 {
		return repair.Response{Code: partition.Malformed}, nil
	}
	return s.cfg.Node.HandleRepair(ctx, req, data[0]), nil
}
