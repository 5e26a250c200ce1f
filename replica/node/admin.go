package node

import (
	"context"

	"github.com/samsalog/samsa/partition"
)

// HandleChange serves an admin request. It returns NotController if this broker does not run the
// controller. See control.Asked for the request types.
func (d *controllerRunner) HandleChange(ctx context.Context, request any) partition.ChangeResponse {
	resp := submitAndWait(ctx, d, partition.ChangeResponse{Code: partition.NotController}, request)
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}
