package broker

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// authorizeHoldCommits lets a client that may list groups observe commits. Only an operator may delay them.
func authorizeHoldCommits(_ context.Context, a *authorizer, req txn.HoldRequest) authorizationDecision[txn.HoldResponse] {
	op := opDescribe
	if req.Hold {
		op = opManageCluster
	}
	code, _ := a.checkPermission(op, "", "")
	return allowOrReject(code, txn.HoldResponse{Code: code})
}

// holdCommits begins or ends a backup's hold on the commit verdicts in one partition of the offsets topic.
func (c *Coordinators) holdCommits(ctx context.Context, req txn.HoldRequest) txn.HoldResponse {
	c.mu.Lock()
	k := c.services[req.Partition]
	c.mu.Unlock()
	if k == nil || k.epoch != req.Epoch {
		return txn.HoldResponse{Code: partition.NotCoordinator}
	}
	return k.service.HoldCommits(ctx, req)
}
