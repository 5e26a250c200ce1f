package node

import (
	"context"

	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/replica/internal/keyindex"
	"github.com/samsalog/samsa/replica/internal/local"
)

// HandleKeyHistory returns the next committed records of a key, in a partition with KeyHistory that this broker leads
// (rule E3 of package keyhistory).
func (n *Node) HandleKeyHistory(ctx context.Context, req keyhistory.Request) keyhistory.Response {
	r, role, code := n.servingReplica(ctx, req.ID, log.NoEpoch)
	if code != partition.OK {
		return keyhistory.Response{Code: code}
	}
	if r.KeyPlacement() == nil {
		return keyhistory.Response{Code: partition.NotAvailable} // the client has checked that, perhaps in newer metadata
	}
	ctx, cancel := context.WithTimeout(ctx, maxLookupWait)
	defer cancel()
	awaitConfirmation := n.ConfirmLeader(ctx, req.ID, role.Epoch)
	if code := awaitConfirmation(); code != partition.OK {
		return keyhistory.Response{Code: code}
	}
	if code := r.awaitCommit(ctx, role, role.Begin); code != partition.OK {
		return keyhistory.Response{Code: code}
	}
	if req.Until == keyhistory.NoLimit {
		if code := r.checkStartOfHistory(ctx, role, req); code != partition.OK {
			return keyhistory.Response{Code: code}
		}
	}
	req.Until = min(req.Until, r.HighWatermark())
	page, code := r.readHistoryPage(ctx, role, req)
	if code != partition.OK {
		return keyhistory.Response{Code: code}
	}
	if len(page.Open) > 0 {
		if end, ok := n.limitToUndecided(ctx, r, role, page.Open, req.Until); ok && end == req.Until {
			page.Next = end
		}
	}
	if page.Next <= req.From && page.Next < req.Until {
		return keyhistory.Response{Code: partition.NotAvailable}
	}
	return keyhistory.Response{Records: page.Records, Next: page.Next, Until: req.Until}
}

// checkStartOfHistory returns OutOfRange if the caller continues a history whose end a restore has lost. It would
// otherwise add the key's new records to a state that no longer exists.
func (r *Replica) checkStartOfHistory(ctx context.Context, role *local.Role, req keyhistory.Request) partition.Code {
	var isLost bool
	err := r.useKeyIndex(ctx, func(k *keyIndexer) (err error) {
		isLost, err = k.index.FollowsLostRecord(ctx, req.Key, req.From)
		return err
	})
	if code := r.keyIndexResult(role, err); code != partition.OK || !isLost {
		return code
	}
	return partition.OutOfRange
}

// readHistoryPage leaves half of the request's time for the rest of it.
func (r *Replica) readHistoryPage(ctx context.Context, role *local.Role, req keyhistory.Request) (page keyindex.Page, _ partition.Code) {
	readCtx, cancel := context.WithTimeout(ctx, maxLookupWait/2)
	defer cancel()
	reservation := fetchbudget.FromContext(ctx)
	q := keyindex.HistoryQuery{Key: req.Key, From: req.From, Until: req.Until, MaxBytes: int(reservation.LimitBytes(maxLookupBytes)), Meter: reservation}
	read := func(k *keyIndexer) (err error) {
		page, err = k.index.ReadHistory(readCtx, q)
		if len(page.Records) > 0 || page.Next > q.From && readCtx.Err() != nil {
			err = nil // a lasting error recurs with the next request
		}
		return err
	}
	err := r.useKeyIndex(readCtx, read)
	for turn := 0; err == nil && reservation.Denied() && len(page.Records) == 0; turn++ {
		if turn == maxTurns || !reservation.Await(readCtx) {
			return page, partition.NotAvailable
		}
		err = r.useKeyIndex(readCtx, read)
	}
	code := r.keyIndexResult(role, err)
	if code == partition.OK && page.IsProvisional {
		code = r.awaitCommit(ctx, role, r.Log.End())
	}
	return page, code
}

// awaitCommit waits until the high watermark of a leader in the given role has reached end. Its codes say that the
// caller has written nothing.
func (r *Replica) awaitCommit(ctx context.Context, role *local.Role, end log.Offset) partition.Code {
	if r.HighWatermark() >= end && r.Role() == role {
		return partition.OK
	}
	leader := LeaderLog{replica: r, epoch: role.Epoch}
	switch err := leader.wait(ctx, end, true); {
	case r.Role() != role:
		return partition.NotLeader
	case err != nil:
		return partition.NotAvailable
	}
	return partition.OK
}
