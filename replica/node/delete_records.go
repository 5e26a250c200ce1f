package node

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// HandleDeleteBefore deletes the records below an offset from a partition that this broker leads.
// It succeeds only once no replica that could become leader has them, because such a leader would
// bring them back. If that takes longer than CallTimeout, it returns NotAvailable, and the caller
// should retry.
func (n *Node) HandleDeleteBefore(ctx context.Context, req partition.DeleteBeforeRequest) partition.DeleteBeforeResponse {
	r, role, code := n.writableReplica(ctx, req.ID, log.NoEpoch)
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
		n.workers.Go(func() { trimmed <- r.Trim(before) }) // the disk may hang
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
	if resp.Start = r.Log.FirstUndeletedOffset(); resp.Code == partition.OK {
		resp.Code = r.awaitDeletionOnAllReplicas(ctx, resp.Start)
	}
	return resp
}

// awaitDeletionOnAllReplicas waits until all replicas that could become leader have deleted the
// records below start. Followers learn start from fetch responses, and report their own log start
// in later fetches.
func (r *Replica) awaitDeletionOnAllReplicas(ctx context.Context, start log.Offset) partition.Code {
	ctx, cancel := context.WithTimeout(ctx, r.env.cfg.CallTimeout)
	defer cancel()
	o := &deleteRecordsWaiter{newLogStart: start, done: make(chan partition.Code, 1)}
	r.submitOp(nonBlockingOp(func() { r.deleteWaiters = append(r.deleteWaiters, o) })) // wakeWaitersAfterOp then checks it
	select {
	case code := <-o.done:
		return code
	case <-ctx.Done():
	}
	r.submitOp(nonBlockingOp(func() {
		r.deleteWaiters = slices.DeleteFunc(r.deleteWaiters, func(other *deleteRecordsWaiter) bool { return other == o })
	}))
	return partition.NotAvailable
}

// deleteRecordsWaiter is a caller that is waiting in awaitDeletionOnAllReplicas.
type deleteRecordsWaiter struct {
	newLogStart log.Offset
	done        chan partition.Code // capacity 1, so that the owner never blocks
}

// completeDeleteWaiters wakes the waiters whose records are gone from all replicas that could
// become leader. If this replica is no longer the leader, it fails all of them.
func (r *Replica) completeDeleteWaiters() {
	r.deleteWaiters = slices.DeleteFunc(r.deleteWaiters, func(o *deleteRecordsWaiter) bool {
		code := partition.NotLeader
		if r.Leader != nil {
			code = r.Leader.RemovedCode(o.newLogStart)
		}
		if code == partition.NotAvailable {
			return false
		}
		o.done <- code
		return true
	})
}
