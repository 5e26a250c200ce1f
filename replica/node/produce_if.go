package node

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/conditional"
	"github.com/samsalog/samsa/replica/internal/local"
)

// ProduceIf is like [Node.Produce], but appends the batch only if the log ends at req.ExpectedEnd.
// Otherwise it waits until the log is committed up to its end, and reports whether the batch at
// that offset is the same one. Until then, a failover could truncate the records that are in the way.
// With req.PerKey, the condition is that of package keyhistory.
func (n *Node) ProduceIf(ctx context.Context, req partition.ProduceIfRequest, batch log.Batch) partition.ProduceIfResponse {
	if code := conditional.Validate(req, batch); code != partition.OK {
		return partition.ProduceIfResponse{Code: code}
	}
	if req.PerKey {
		return n.produceIfKeyUnchanged(ctx, req, batch)
	}
	result, p := n.appendClientBatch(ctx, req.ProduceRequest, batch, &req.ExpectedEnd)
	attempt := conditional.NewAttempt(req.ExpectedEnd, result)
	if p.op != nil {
		attempt.FinishWait(p.awaitAcks(ctx, time.Duration(req.TimeoutMs)*time.Millisecond))
	}
	epoch, needed := attempt.NeedsLookup()
	if !needed {
		return attempt.Response()
	}
	r, role, code := n.leaderReplica(ctx, req.ID, epoch)
	if code != partition.OK {
		return partition.ProduceIfResponse{ProduceResponse: n.produceError(req.ID, code)}
	}
	original, code := r.findOriginal(ctx, role, batch, req.ExpectedEnd)
	if code != partition.OK {
		return partition.ProduceIfResponse{ProduceResponse: n.produceError(req.ID, code)}
	}
	return attempt.ResponseAfterLookup(conditional.Lookup(original), r.Log.FirstUndeletedOffset())
}

// findOriginal is [local.Replica.FindOriginal], but returns TimedOut if ctx ends while the disk is read.
func (r *Replica) findOriginal(ctx context.Context, role *local.Role, batch log.Batch, expected log.Offset) (local.Original, partition.Code) {
	var original local.Original
	var code partition.Code
	clone := slices.Clone(batch)
	err := r.readOnWorker(ctx, nil, func() error {
		original, code = r.FindOriginal(role, clone, expected)
		return nil
	})
	if err != nil {
		return local.Original{}, partition.TimedOut
	}
	return original, code
}

// readOnWorker calls read, which may wait for the disk, but returns as soon as ctx ends. read may then still be running.
// It is skipped if isUnneeded, which may be nil, returns true once the earlier reads have ended.
func (r *Replica) readOnWorker(ctx context.Context, isUnneeded func() bool, read func() error) error {
	if r.env.flushEveryAppend {
		return read()
	}
	select {
	case r.lookupLock <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if isUnneeded != nil && isUnneeded() {
		<-r.lookupLock
		return nil
	}
	done := make(chan error, 1)
	r.env.workers.Go(func() {
		defer func() { <-r.lookupLock }()
		done <- read()
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
