package broker

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
)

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
	awaitConfirmation := k.log.Confirm()
	resp := serve(k.service)
	if awaitConfirmation(ctx) != partition.OK {
		return notCoordinator
	}
	return resp
}
