package node

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// HandleDeleteBefore removes records of a partition that this broker leads. It is done when no
// replica that may lead has them, because otherwise another leader would bring them back. If
// that takes longer than a call, the caller is told to ask again.
func (n *Node) HandleDeleteBefore(ctx context.Context, req partition.DeleteBeforeRequest) partition.DeleteBeforeResponse {
	r, role, code := n.writable(ctx, req.ID, log.NoEpoch)
	epoch, leader := n.leaderOf(req.ID)
	resp := partition.DeleteBeforeResponse{Code: code, Epoch: epoch, Leader: leader}
	if code != partition.OK {
		return resp
	}
	resp.Leader, resp.Epoch = n.self, role.Epoch
	high := r.HighWatermark()
	before := req.Before
	if before == -1 {
		before = high
	}
	switch {
	case high < role.Begin:
		resp.Code = partition.NotAvailable
		return resp
	case before > high || before < 0:
		resp.Code = partition.OutOfRange
	default:
		trimmed := make(chan error, 1)
		n.workers.Go(func() { trimmed <- r.Trim(before) }) // the disk may not answer
		var err error
		select {
		case err = <-trimmed:
		case <-ctx.Done():
			resp.Code, resp.Start = partition.NotAvailable, before
			return resp
		}
		if err != nil {
			resp.Code, resp.Start = replica.ReadCode(err), before
			return resp
		}
	}
	if resp.Start = r.Log.FirstLive(); resp.Code == partition.OK {
		resp.Code = r.removedByAll(ctx, resp.Start)
	}
	return resp
}

// removedByAll waits until all replicas that may lead have removed the records below start.
// They learn of start from their fetches, and report when it is done.
func (r *Replica) removedByAll(ctx context.Context, start log.Offset) partition.Code {
	ctx, cancel := context.WithTimeout(ctx, r.shared.cfg.CallTimeout)
	defer cancel()
	o := &removal{start: start, done: make(chan partition.Code, 1)}
	r.do(quickOp(func() { r.removals = append(r.removals, o) })) // and settle looks at it
	select {
	case code := <-o.done:
		return code
	case <-ctx.Done():
	}
	r.do(quickOp(func() {
		r.removals = slices.DeleteFunc(r.removals, func(other *removal) bool { return other == o })
	}))
	return partition.NotAvailable
}

// A removal is a caller that waits until no replica that may lead has records below start.
type removal struct {
	start log.Offset
	done  chan partition.Code // room for one: the owner never waits for a caller
}

// answerRemovals answers the callers whose records are gone from all replicas that may lead. If the
// role has ended, it answers all.
func (r *Replica) answerRemovals() {
	r.removals = slices.DeleteFunc(r.removals, func(o *removal) bool {
		code := partition.NotLeader
		if r.Leader != nil {
			code = r.Leader.RemovedCode(o.start)
		}
		if code == partition.NotAvailable {
			return false
		}
		o.done <- code
		return true
	})
}
