package cluster

import (
	"context"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An attemptWait is the result of [ProducerRouter.StartAttempt].
type attemptWait = func(context.Context) (partition.ProduceResponse, error)

// A BufferedAppender is a broker that can append some batches to memory. Its methods never wait.
type BufferedAppender interface {
	// BuffersAppends reports whether TryProduce is likely to succeed for a partition.
	BuffersAppends(id partition.ID) bool
	// TryProduce is one attempt to append a batch, which it does not retain. If wait is nil, nothing was
	// written. Otherwise the caller must call wait once, which returns the code of resp, or TimedOut when
	// its context ends. Until then, notify is called as soon as wait would not block. It must not block.
	TryProduce(req partition.ProduceRequest, batch log.Batch, notify func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code)
}

// CanStartAttempt implements [produce.DispatchCluster].
func (r *ProducerRouter) CanStartAttempt(id partition.ID) bool {
	st, ok := r.View.State(id)
	if !ok || st.Leader == partition.NoBroker {
		return false
	}
	if st.Leader == r.LocalBroker {
		return r.BufferLocally != nil && r.BufferLocally.BuffersAppends(id)
	}
	leader, ok := r.View.Broker(st.Leader)
	return ok && !r.withoutSharedRequests.contains(leader.ID, leader.Epoch)
}

// RemoteLeader implements [produce.DispatchCluster].
func (r *ProducerRouter) RemoteLeader(id partition.ID) partition.BrokerID {
	st, ok := r.View.State(id)
	if !ok || st.Leader == r.LocalBroker {
		return partition.NoBroker
	}
	return st.Leader
}

// StartAttempt implements [produce.DispatchCluster].
func (r *ProducerRouter) StartAttempt(req partition.ProduceRequest, batch log.Batch, notify func()) attemptWait {
	id := req.ID
	st, ok := r.View.State(id)
	if !ok || st.Leader == partition.NoBroker || r.ctx.Err() != nil || len(r.currentWriteHolds()) > 0 {
		return nil
	}
	req.Epoch = st.Epoch
	var awaitResult attemptWait
	if st.Leader == r.LocalBroker {
		awaitResult = r.tryAppendLocally(req, batch, notify)
	} else {
		awaitResult = r.tryShareRequest(st, req, batch, notify)
	}
	if awaitResult == nil {
		return nil
	}
	r.noteRequest(id)
	leader, epoch := st.Leader, st.Epoch
	return func(ctx context.Context) (resp partition.ProduceResponse, err error) {
		if ctx.Done() == nil { // the caller has been notified, so there is no wait to track
			resp, err = awaitResult(ctx)
		} else {
			resp, err = r.awaitWhileLeader(ctx, id, partition.State{Leader: leader, Epoch: epoch}, awaitResult)
		}
		if err == nil {
			r.noteResponse(id, resp.Code)
		}
		return resp, err
	}
}

// awaitWhileLeader calls awaitResult with a context that also ends with the leader epoch of st.
func (r *ProducerRouter) awaitWhileLeader(ctx context.Context, id partition.ID, st partition.State, awaitResult attemptWait) (resp partition.ProduceResponse, err error) {
	r.trackWait(ctx, st.Leader, r.sameLeaderEpoch(id, st), func(ctx context.Context) { resp, err = awaitResult(ctx) })
	return resp, err
}

// tryAppendLocally returns nil unless the client's own broker has appended the batch to memory.
func (r *ProducerRouter) tryAppendLocally(req partition.ProduceRequest, batch log.Batch, notify func()) attemptWait {
	if r.BufferLocally == nil {
		return nil
	}
	appended, awaitAcks := r.BufferLocally.TryProduce(req, batch, notify)
	if awaitAcks == nil {
		return nil
	}
	return func(ctx context.Context) (partition.ProduceResponse, error) {
		resp := appended
		resp.Code = awaitAcks(ctx)
		return resp, nil
	}
}
