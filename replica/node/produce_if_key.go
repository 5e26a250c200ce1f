package node

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A keyAppend is a conditional append whose condition is on one key: rules E4 to E7 of package keyhistory.
type keyAppend struct {
	node    *Node
	replica *Replica
	role    *local.Role
	tracker *roleKeyTracker

	req      *partition.ProduceIfRequest
	batch    log.Batch
	key      []byte    // it does not alias the batch, because a lookup may outlast the request
	deadline time.Time // of the waits for commits
}

func (n *Node) produceIfKeyUnchanged(ctx context.Context, req partition.ProduceIfRequest, batch log.Batch) partition.ProduceIfResponse {
	a := keyAppend{node: n, req: &req, batch: batch}
	a.deadline = time.Now().Add(cmp.Or(time.Duration(req.TimeoutMs)*time.Millisecond, maxLookupWait))
	if code := a.validate(ctx); code != partition.OK {
		return a.failure(code)
	}
	id := keyhistory.IDOf(a.key)
	a.tracker.Watch(id) // before the lookup, which then covers all records that the tracker has forgotten
	defer a.tracker.Unwatch(id)
	for {
		if resp := a.attempt(ctx, id); resp.Code != claimFailed {
			return resp
		}
	}
}

// validate checks the request, and completes a.
func (a *keyAppend) validate(ctx context.Context) (code partition.Code) {
	if a.replica, a.role, code = a.node.writableReplica(ctx, a.req.ID, a.req.Epoch); code != partition.OK {
		return code
	}
	placement := a.replica.KeyPlacement()
	if placement == nil {
		return partition.NotAvailable // the client has checked that, perhaps in newer metadata
	}
	if a.tracker = a.replica.currentKeyTracker(); a.tracker.role != a.role {
		return partition.NotLeader
	}
	if a.batch, code = a.node.validateBatch(ctx, a.replica, a.batch, a.req.Built, time.Now()); code != partition.OK {
		return code
	}
	return a.replica.forEachKey(ctx, a.batch, func(key []byte) partition.Code {
		if placement.Check(key) != nil {
			return misplacedKey
		}
		if a.key == nil {
			a.key = bytes.Clone(key)
		} else if !bytes.Equal(key, a.key) {
			return partition.Malformed
		}
		return partition.OK
	})
}

// attempt looks the key up, and appends the batch if the condition holds. The code is claimFailed if the lookup has
// missed a record.
func (a *keyAppend) attempt(ctx context.Context, id keyhistory.KeyID) partition.ProduceIfResponse {
	r, last := a.replica, a.req.ExpectedEnd-1
	needed := a.tracker.End(id)
	if last < r.Log.End() { // a writer with AcksLeader knows an offset before it is committed
		needed = max(needed, last+1)
	}
	if code := a.awaitCommit(ctx, needed); code != partition.OK {
		return a.failure(code)
	}
	state, code := a.inspect(ctx, last, needed)
	if code != partition.OK {
		return a.failure(code)
	}
	outcome, mayAppend := state.Decide(last, a.batch)
	switch {
	case mayAppend:
		return a.append(ctx, &keyClaim{tracker: a.tracker, key: id, from: state.End})
	case outcome != partition.AppendStored:
		return partition.ProduceIfResponse{Outcome: outcome, End: state.NextOffset + 1}
	}
	original := partition.ProduceResponse{First: state.NextHeader.First(), Epoch: state.NextHeader.Epoch(), Leader: a.node.self, Start: state.Start}
	if r.UsesLogAppendTime() {
		original.AppendTime = state.NextHeader.MaxTimestamp()
	}
	return partition.ProduceIfResponse{ProduceResponse: original}
}

// awaitCommit needs a timer only if it has to wait.
func (a *keyAppend) awaitCommit(ctx context.Context, end log.Offset) partition.Code {
	if a.replica.HighWatermark() < end {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, a.deadline)
		defer cancel()
	}
	return a.replica.awaitCommit(ctx, a.role, end)
}

// inspect returns the state of the key up to at least end. It rests on committed records and markers.
func (a *keyAppend) inspect(ctx context.Context, last, end log.Offset) (keyhistory.State, partition.Code) {
	r, key := a.replica, a.key
	var state keyhistory.State
	var isProvisional bool
	err := r.useKeyIndex(ctx, func(k *keyIndexer) error {
		isInMemory := func() (ok bool) {
			state, ok = k.index.InspectInMemory(key, last, end)
			return ok
		}
		if isInMemory() {
			return nil
		}
		return r.readOnWorker(ctx, isInMemory, func() (err error) {
			state, isProvisional, err = k.index.Inspect(ctx, key, last)
			return err
		})
	})
	if code := r.keyIndexResult(a.role, err); code != partition.OK {
		return keyhistory.State{}, code
	}
	if isProvisional {
		return state, a.awaitCommit(ctx, r.Log.End())
	}
	return state, partition.OK
}

// append appends the batch if the claim holds, and waits until it is committed.
func (a *keyAppend) append(ctx context.Context, claim *keyClaim) partition.ProduceIfResponse {
	o := a.node.replicaEnv.newProduceOp(a.role.Epoch, partition.AcksAll, a.batch)
	o.Unsequenced = true
	o.keys = []keyhistory.KeyID{claim.key}
	o.keyClaim = claim
	req := a.req.ProduceRequest
	resp, p := a.node.appendValidBatch(ctx, time.Now(), a.replica, &req, o)
	if p.op != nil {
		resp.Code = p.awaitAcks(ctx, max(time.Until(a.deadline), 1))
	}
	return partition.ProduceIfResponse{ProduceResponse: resp}
}

func (a *keyAppend) failure(code partition.Code) partition.ProduceIfResponse {
	return partition.ProduceIfResponse{ProduceResponse: a.node.produceError(a.req.ID, code)}
}
