package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/local"
)

// BuffersAppends reports whether this broker's replica of a partition currently appends to memory, so that
// [Node.TryProduce] is likely to succeed.
func (n *Node) BuffersAppends(id partition.ID) bool {
	if n.flushEveryAppend {
		return false
	}
	r := n.viewPartition(id).replica
	return r != nil && r.journal.Buffering()
}

// TryProduce is like [Node.StartProduce], but never waits. It appends the batch only if that succeeds at once
// and without a disk call. Otherwise wait is nil, nothing was written, and the caller uses [Node.Produce].
//
// The caller must call wait once, which returns the code of resp. Unless wait has given up before, the
// replica calls notify as soon as wait would not block. notify must not block or call the node.
func (n *Node) TryProduce(req partition.ProduceRequest, batch log.Batch, notify func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code) {
	r := n.replicaIfWritable(req.ID, req.Epoch)
	if r == nil || !r.WaitsAfterAppend(req.Acks) || !isUncompressed(batch) {
		return resp, nil
	}
	now := time.Now()
	batch, code := r.ValidateBatch(n.ctx, batch, req.Built, now)
	if code != partition.OK {
		return resp, nil
	}
	keys, code := r.validateKeys(n.ctx, batch)
	if code != partition.OK || !r.tryAcquireExclusiveAccess() {
		return resp, nil
	}
	defer r.releaseExclusiveAccess(now)

	o := n.replicaEnv.newProduceOp(req.Epoch, req.Acks, batch)
	o.MayResume = req.MayResume
	o.Since = n.earliestProducerStart(now, &req)
	o.notify = notify
	o.keys = keys
	if !r.tryAppendToBuffer(now, o, o) || o.appendResult != partition.OK {
		r.Withdraw(&o.Producer) // it may be waiting for an earlier batch
		n.replicaEnv.releaseProduceOp(o)
		return resp, nil
	}
	p := pendingProduce{r, o, now}
	return n.produceResponse(r, o), func(ctx context.Context) partition.Code { return p.awaitAcks(ctx, 0) }
}

// replicaIfWritable is like [Node.writableReplica], but returns nil instead of waiting or failing.
func (n *Node) replicaIfWritable(id partition.ID, epoch log.Epoch) *Replica {
	view := n.viewPartition(id)
	r := view.replica
	if r == nil || local.Admit(view.state, r.Role(), epoch) != partition.OK || r.Restoring() || topics.IsInternal(r.Topic.Name) {
		return nil
	}
	return r
}

// isUncompressed reports whether b can be validated without waiting for decompression memory.
func isUncompressed(b log.Batch) bool {
	return len(b) >= log.BatchOverhead && b.Compression() == log.NoCompression
}
