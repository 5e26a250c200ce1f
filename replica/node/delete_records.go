package node

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// HandleDeleteBefore deletes the records below an offset from a partition that this broker leads.
// It succeeds only once no replica that could become leader has them, because such a leader would
// bring them back. If that takes longer than CallTimeout, it returns NotAvailable, and the caller
// should retry. It waits in the same way for the transactions that began below the offset.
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
	case before > high || before < 0:
		resp.Code, resp.Start = partition.OutOfRange, r.Log.FirstUndeletedOffset()
	case !r.awaitStableOffset(ctx, role, before):
		resp.Code, resp.Start = partition.NotAvailable, before
	default:
		resp.Start, resp.Code = r.deleteRecordsBefore(ctx, before)
	}
	return resp
}

// awaitStableOffset reports whether the stable offset reaches end within CallTimeout.
func (r *Replica) awaitStableOffset(ctx context.Context, role *local.Role, end log.Offset) bool {
	if r.StableOffset() >= end {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, r.env.cfg.CallTimeout)
	defer cancel()
	return (&LeaderLog{replica: r, epoch: role.Epoch}).wait(ctx, end, false) == nil
}

// deleteRecordsBefore deletes the committed records below an offset from all replicas. It returns the
// new log start or, if the leader's own deletion failed, before.
func (r *Replica) deleteRecordsBefore(ctx context.Context, before log.Offset) (log.Offset, partition.Code) {
	trimmed := make(chan error, 1)
	r.env.workers.Go(func() { trimmed <- r.Trim(before) }) // the disk may hang
	select {
	case err := <-trimmed:
		if err != nil {
			return before, replica.ReadCode(err)
		}
	case <-ctx.Done():
		return before, partition.NotAvailable
	}
	start := r.Log.FirstUndeletedOffset()
	r.env.awaitQuickRemovals()
	return start, r.awaitDeletionOnAllReplicas(ctx, start)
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
