package broker

import (
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/broker/sharegroup"
)

// ShareGroup handles a heartbeat or an admin request of a share group.
func (c *Coordinators) ShareGroup(ctx context.Context, req share.Request) share.Response {
	return c.shareGroups.Handle(ctx, req)
}

// ShareFetch acknowledges and acquires records of a share group.
func (c *Coordinators) ShareFetch(ctx context.Context, req share.FetchRequest, _ [][]byte) (share.FetchResponse, [][]byte) {
	return c.shareGroups.Fetch(ctx, req)
}

// shareStepper returns the coordinator of a share group, or nil if that is another broker.
func (c *Coordinators) shareStepper(name string) sharegroup.Stepper {
	if k := c.coordinatorOf(name); k != nil {
		return k.service.StepShareGroup
	}
	return nil
}
