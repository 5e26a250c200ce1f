package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/local"
)

// Produce appends one batch to a partition that this broker leads, and waits as
// its Acks ask. The batch is copied: it is the caller's again when Produce returns. Its
// records are checked, unless req.Built says that this process has made them. Calls overlap;
// each partition takes them in the order in which they come.
func (n *Node) Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) partition.ProduceResponse {
	if req.Acks < partition.AcksAll || req.Acks > partition.AcksNone {
		return partition.ProduceResponse{Code: partition.Malformed}
	}
	r, _, code := n.writable(ctx, req.ID, req.Epoch)
	now := time.Now()
	if code == partition.OK {
		batch, code = n.validate(ctx, r, batch, req.Built, now)
	}
	if code != partition.OK {
		return n.refusal(req.ID, code)
	}
	n.makeRoom()
	o := n.shared.produceOp(req.Epoch, req.Acks, batch)
	if !r.append(ctx.Done(), now, o, o) {
		return n.refusal(req.ID, partition.TimedOut)
	}
	for o.Early {
		if code := r.awaitEarlier(ctx, o); code != partition.OK {
			return n.refusal(req.ID, code)
		}
		o.rearm(req.Epoch, batch)
		if !r.append(ctx.Done(), time.Now(), o, o) {
			return n.refusal(req.ID, partition.TimedOut)
		}
	}
	if o.code != partition.OK {
		code = o.code
		n.shared.free(o)
		return n.refusal(req.ID, code)
	}
	resp := partition.ProduceResponse{First: o.First, Epoch: o.Epoch, Leader: n.self}
	resp.Code = r.commit(ctx, o, time.Duration(req.TimeoutMs)*time.Millisecond)
	n.workers.counts.produced.Add(time.Since(now))
	if resp.Code == partition.OK {
		n.shared.free(o) // else the owner may still have an answer to leave
	}
	return resp
}

// validate checks a batch for r. The sender may already know of a higher MaxBatchBytes, so a batch is
// refused as too large only after a short wait for newer metadata.
func (n *Node) validate(ctx context.Context, r *Replica, batch log.Batch, built int, now time.Time) (log.Batch, partition.Code) {
	limit := r.MaxBatchBytes()
	valid, code := r.Validate(ctx, batch, built, now)
	if code != partition.BatchTooLarge {
		return valid, code
	}
	timeout := time.NewTimer(newsPatience)
	defer timeout.Stop()
	for {
		at := n.look(r.ID)
		if r.MaxBatchBytes() != limit {
			return r.Validate(ctx, batch, built, now)
		}
		select {
		case <-at.changed:
			continue
		case <-at.settled:
			continue
		case <-timeout.C:
		case <-ctx.Done():
		}
		return nil, code
	}
}

// writable is [Node.leading] for a client that appends or deletes records. Only the group
// coordinators change the offsets topic, through [Led].
func (n *Node) writable(ctx context.Context, id partition.ID, epoch log.Epoch) (*Replica, *local.Role, partition.Code) {
	r, role, code := n.leading(ctx, id, epoch)
	if code == partition.OK && r.Topic.Name == control.OffsetsTopic {
		return nil, nil, partition.InvalidTopic
	}
	return r, role, code
}

// append has a batch appended. It is false if giveUp closes before. Then the batch may still be
// appended later, and o belongs to the owner.
func (r *Replica) append(giveUp <-chan struct{}, now time.Time, o *produceOp, do op) bool {
	switch {
	case !r.enqueue(queued{do, o.appended}):
	case r.shared.eager || !o.mayBlock(r):
		r.carrier = r.carrierFor(o)
		r.own(now, do)
		o.carrier.goOn()
		return true
	default:
		r.shared.workers.Go(func() {
			r.own(time.Now(), do)
			o.appended <- struct{}{}
		})
	}
	select {
	case <-o.appended:
		return true
	case <-giveUp:
		return o.leave()
	}
}

// commit waits until an appended batch is as safe as its producer asked. It waits until ctx
// ends, or for limit if that is not 0. It leaves the disk to others, which may not answer.
func (r *Replica) commit(ctx context.Context, o *produceOp, limit time.Duration) partition.Code {
	if r.Topic.Durability != partition.Synced || r.Noted.Load() < int64(o.End) { // the log may be flushed further than its leader knows
		r.FlushInTurn()
	}
	if !r.Waits(o.Acks) {
		return partition.OK
	}
	select {
	case code := <-o.done: // the ISR has no other replica, or all were faster
		return code
	default:
	}
	if code, ok := r.outcome(ctx, o, limit); ok {
		return code
	}
	return partition.TimedOut
}

// outcome waits for what becomes of o until ctx ends, or for limit if that is not 0. Then it
// forgets o, and returns false.
func (r *Replica) outcome(ctx context.Context, o *produceOp, limit time.Duration) (partition.Code, bool) {
	var late <-chan time.Time
	if limit > 0 {
		late = o.limitTo(limit)
		defer o.limit.Stop()
	}
	select {
	case code := <-o.done:
		return code, true
	case <-late:
	case <-ctx.Done():
	}
	r.do(quickOp(func() { r.Withdraw(&o.Producer) }))
	return o.code, false
}

// awaitEarlier waits until the batch before that of o is in the log. It returns OK if o is to be
// tried again. Otherwise nothing was written, and the owner may still have an answer to leave.
func (r *Replica) awaitEarlier(ctx context.Context, o *produceOp) partition.Code {
	code, _ := r.outcome(ctx, o, replica.EarlyWait)
	return code
}

// A produceOp is one batch on its way into the log. After that it is a caller that waits for
// the high watermark to pass the batch.
type produceOp struct {
	local.Producer
	code     partition.Code      // of the append
	appended chan struct{}       // room for one: the owner never waits for a caller
	done     chan partition.Code // likewise
	limit    *time.Timer         // of the wait; nil: there was none yet
	claim    atomic.Int32        // of Batch: unclaimed, taken, copied, or left
	carrier  carrier
}

// The claims of an op. Its caller gets batch back when the call ends, though the disk may not
// answer the owner.
const (
	unclaimed int32 = iota // it waits in the queue
	taken                  // the owner writes batch, which is soon over
	copied                 // the owner works on a copy
	left                   // the caller has gone first: nothing is written
)

// leave gives the op up, and reports whether it has been performed after all.
func (o *produceOp) leave() bool {
	if o.claim.CompareAndSwap(unclaimed, left) || o.claim.Load() == copied {
		return false
	}
	<-o.appended
	return true
}

// mayBlock reports whether the append has to sync something first, for which a disk may take
// long. The owner alone asks.
func (o *produceOp) mayBlock(r *Replica) bool {
	return r.Leader != nil && !r.Log.OnlyWrites(r.Leader.Epoch(), len(o.Batch))
}

// rearm makes o ready for an append.
func (o *produceOp) rearm(epoch log.Epoch, b log.Batch) {
	o.Epoch, o.Batch, o.Early = epoch, b, false
	o.claim.Store(unclaimed)
}

// limitTo returns a channel that tells when so much time has passed.
func (o *produceOp) limitTo(d time.Duration) <-chan time.Time {
	if o.limit == nil {
		o.limit = time.NewTimer(d)
	} else {
		o.limit.Reset(d)
	}
	return o.limit.C
}

func (o *produceOp) perform(r *Replica, now time.Time) {
	claim := taken
	var own log.Batch
	if !r.shared.eager && o.mayBlock(r) {
		claim, own = copied, slices.Clone(o.Batch)
	}
	if !o.claim.CompareAndSwap(unclaimed, claim) {
		return
	}
	if own != nil {
		o.Batch = own
	}
	o.code = r.Copy.Produce(now, &o.Producer)
}
