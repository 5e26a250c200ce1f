package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/internal/local"
)

// This file implements in-process replication. If a leader and its follower are in the same
// process, a record is replicated without the follower's goroutine. The producer's goroutine
// appends the record to the leader's log, completes the follower's delayed fetch, appends the
// record to the follower's log, and submits the follower's next fetch, which acknowledges the
// record. All of that happens on one goroutine, so it costs no wake-ups.
//
// Meanwhile the goroutine of the fetch loop waits, as it does for any delayed fetch, and it takes
// over wherever the producer stops. The producer stops at anything that might be slow: a lock that
// is held, a write that may need a sync, a slow disk, a large batch or a network fault.
//
// A plain write may hang too. So if the leader has a disk, a worker acts for the producer; see
// appendJob. The producer itself writes only to followers in memory.

// isInProcessPeer reports whether a broker is currently reachable by a function call.
func (c *sharedNodeState) isInProcessPeer(id partition.BrokerID) bool {
	b, ok := c.Broker(id)
	return ok && c.peers.Direct(b.Addr)
}

// inProcessReplicator lets the goroutine that appended a batch also replicate it to followers in
// the same process. It collects the followers' delayed fetches that the append made ready, and
// serves them directly instead of waking their goroutines.
type inProcessReplicator struct {
	readyFetches           []*activeFetch
	collectFetchFunc       func(*local.Delayed) // the collect method, bound once to avoid an allocation
	yieldBeforeReplicating bool                 // yield first, so that other producers can add to the next batch
}

// producerYieldPolicy decides when a producer yields to other goroutines before it replicates its
// batch. Without yielding, many concurrent producers would each send batches of one record, which
// costs more. A lone producer gains nothing from it. The policy therefore yields while batches have
// several records, and otherwise only occasionally, to detect new producers. It is a pure state
// machine.
type producerYieldPolicy struct{ singleRecordBatches int } // number of consecutive one-record batches

const batchesBetweenYields = 16 // in batches

func (c *producerYieldPolicy) shouldYield(records int) bool {
	if c.singleRecordBatches++; records > 1 {
		c.singleRecordBatches = 0
	}
	return c.singleRecordBatches < batchesBetweenYields || c.singleRecordBatches%batchesBetweenYields == 0
}

// prepareInProcessReplication lets c collect the fetches that the append of o makes ready, unless the
// followers' own goroutines should append the batch in parallel. That is faster for a large batch, and
// for one that every disk has to sync. The caller must own the replica.
func (r *Replica) prepareInProcessReplication(c *inProcessReplicator, o *produceOp) {
	if o.Acks != partition.AcksAll || len(o.Batch) > maxInProcessFetchBytes || r.Topic.Durability == partition.Synced && !r.env.flushEveryAppend {
		return
	}
	c.yieldBeforeReplicating = r.yieldPolicy.shouldYield(o.Batch.Count())
	r.inProcessReplicator = c
}

// collectFetch takes over a ready fetch if it allows in-process replication, and otherwise wakes
// its goroutine.
func (c *inProcessReplicator) collectFetch(p *local.Delayed) {
	if b, ok := p.Waker.(*requestWaker); ok && b.inProcessFetch != nil {
		c.readyFetches = append(c.readyFetches, b.inProcessFetch)
		return
	}
	p.Waker.Ring(p)
}

// serveCollectedFetches serves the collected fetches. The caller must not own any replica.
func (c *inProcessReplicator) serveCollectedFetches() {
	if len(c.readyFetches) == 0 {
		return
	}
	if c.yieldBeforeReplicating {
		busy.Yield()
	}
	for _, s := range c.readyFetches[1:] {
		s.waker.Soon() // if one follower's disk hangs, the others continue on their own goroutines
	}
	for _, s := range c.readyFetches {
		s.serveInProcessFollower(time.Now())
	}
	clear(c.readyFetches)
	c.readyFetches = c.readyFetches[:0]
}

// WakeDelayedFetches wakes the delayed requests that are ready, or hands them to the current producer for
// in-process replication. It is called after each op.
func (r *Replica) WakeDelayedFetches() {
	if c := r.inProcessReplicator; c != nil {
		r.inProcessReplicator = nil
		r.TakeReadyDelayedFetches(c.collectFetchFunc)
		return
	}
	r.Replica.WakeDelayedFetches()
}

// tryAcquireExclusiveAccess makes the caller the owner of the replica if it is idle, and reports
// whether it was. Ownership lasts until releaseExclusiveAccess is called.
func (r *Replica) tryAcquireExclusiveAccess() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.processingOps {
		return false
	}
	r.processingOps = true
	return true
}

func (r *Replica) releaseExclusiveAccess(now time.Time) {
	r.performOpAndRelease(now, nonBlockingOp(func() {}))
}

// tryAcquireReplicas makes the caller the owner of either all of the replicas or none, and reports
// which.
func tryAcquireReplicas(now time.Time, all []*Replica) bool {
	for i, r := range all {
		if !r.tryAcquireExclusiveAccess() {
			releaseReplicas(now, all[:i])
			return false
		}
	}
	return true
}

func releaseReplicas(now time.Time, all []*Replica) {
	for _, r := range all {
		r.releaseExclusiveAccess(now)
	}
}

type fetchRoundContextKey struct{}

// contextWithFetchRound returns the context for a round's call. For a full fetch from a leader in
// this process, the context carries the round, so that the leader can use in-process replication.
func contextWithFetchRound(r *fetchRound) context.Context {
	if r.plan.Lane != replica.Full || !r.fetcher.isInProcessPeer(r.fetcher.leader) {
		return r.ctx
	}
	return context.WithValue(r.ctx, fetchRoundContextKey{}, r)
}

func fetchRoundFromContext(ctx context.Context) *fetchRound {
	r, _ := ctx.Value(fetchRoundContextKey{}).(*fetchRound)
	return r
}

// serveInProcessFollower completes a delayed fetch and puts the follower's next fetch in its place.
// If it cannot, it wakes the fetch's goroutine.
func (s *activeFetch) serveInProcessFollower(now time.Time) {
	select {
	case s.lock <- struct{}{}:
	default:
		return // the fetch's goroutine is already running
	}
	defer func() { <-s.lock }()
	if s.followerFetchRound != nil && !s.tryReplicateInProcess(now) {
		s.waker.Ring(nil)
	}
}

// tryReplicateInProcess runs one round of in-process replication. It returns false if the fetch's
// goroutine must take over.
func (s *activeFetch) tryReplicateInProcess(now time.Time) bool {
	r := s.followerFetchRound
	f := r.fetcher
	if r.progress != fetchRequestSent || s.ctx.Err() != nil || !f.isInProcessPeer(f.leader) {
		return false
	}
	if s.node.flushEveryAppend && !f.flushEveryAppend {
		return false // this is the producer's own goroutine, and the follower has a disk
	}
	s.StopWaiting()
	if !s.Gather(true) { // before the follower's replicas are acquired, because the leader's disk may hang
		s.StartWaiting(&s.waker)
		return true
	}
	if !f.tryAcquireFetchedReplicas(now, r) {
		return false
	}
	r.resp = replica.FetchResponse{Partitions: r.resp.Partitions[:0]}
	s.FillResponse(&r.resp)
	if !r.canApplyResponseWithoutBlocking(s.Data) {
		f.releaseFetchedReplicas(now, r)
		return false
	}
	callCtx := r.ctx
	r.progress = f.applyResponseAndBuildNextRequest(now, r, s.Data)
	if r.progress != nextFetchRequestBuilt || r.ctx != callCtx || r.plan.Idle || !s.node.tryProcessNextFetch(now, s, &r.req) {
		return false
	}
	r.progress = fetchRequestSent
	if s.Gather(false) {
		return false
	}
	s.waker.startTimer(time.Duration(r.req.MaxWaitMs)*time.Millisecond, replica.HighWatermarkDelay)
	if s.HasUpdate() {
		s.waker.Soon()
	}
	s.StartWaiting(&s.waker)
	return true
}

// tryProcessNextFetch passes a follower's next fetch to the leader replicas, reusing the state of
// the previous one. It returns false, without having changed any replica, if the fetch must be sent
// as an ordinary call.
func (n *Node) tryProcessNextFetch(now time.Time, s *activeFetch, req *replica.FetchRequest) bool {
	if n.checkFollower(req) != identity.Admitted {
		return false
	}
	s.reset(fetchParams(req), len(req.Partitions))
	if !n.findReplicas(req.Partitions, s) || !tryAcquireReplicas(now, s.replicas) {
		return false
	}
	for i, r := range s.replicas {
		p, part := &req.Partitions[i], &s.Parts[i]
		*part = local.Part{Served: replica.ServeFetch(p, partition.UnknownPartition)}
		s.processOp.reset(req.From, s.Number, p, part)
		r.performOpAndRelease(now, &s.processOp)
		part.Replica, part.Role = &r.Replica, s.processOp.role
	}
	return true
}

// These limits apply to the follower's side of in-process replication, in which a producer takes a
// fetch round from its response to the next request, as the fetch loop does in runFetchLoop. The
// producer never waits, because it acquires everything that it needs beforehand.

const (
	maxInProcessFetchBytes      = 16 << 10 // per response; larger ones are worth spreading over several CPUs
	maxInProcessFetchPartitions = 32       // per fetch
	slowDiskThreshold           = 10 * time.Millisecond
)

// fetchRoundProgress records how far a producer has advanced a fetch round. The fetch loop's
// goroutine continues from there.
type fetchRoundProgress uint8

const (
	fetchRequestSent      fetchRoundProgress = iota // the request is waiting at the leader, or its response has arrived
	nextFetchRequestBuilt                           // the next request is built but not yet sent
	nextFetchRoundBegun                             // the next request is not yet built; requestBuildLock is held
	fetchLoopStopped                                // the fetch loop has nothing more to fetch
)

// tryAcquireFetchedReplicas acquires requestBuildLock and the ownership of all the round's
// replicas. It returns false, holding nothing, if it would have to wait, the round has too many
// partitions, or the disk is slow.
func (f *fetcher) tryAcquireFetchedReplicas(now time.Time, r *fetchRound) bool {
	if len(r.plan.Asks) > maxInProcessFetchPartitions || f.diskIsSlow(now) {
		return false
	}
	select {
	case f.requestBuildLock <- struct{}{}:
	default:
		return false
	}
	r.acquiredReplicas = r.acquiredReplicas[:0]
	for i := range r.plan.Asks {
		r.acquiredReplicas = append(r.acquiredReplicas, r.plan.Asks[i].Copy)
	}
	if !tryAcquireReplicas(now, r.acquiredReplicas) {
		<-f.requestBuildLock
		return false
	}
	return true
}

// releaseFetchedReplicas releases everything that tryAcquireFetchedReplicas acquired.
func (f *fetcher) releaseFetchedReplicas(now time.Time, r *fetchRound) {
	releaseReplicas(now, r.acquiredReplicas)
	<-f.requestBuildLock
}

// diskIsSlow reports whether a call to this broker's disk has been pending for more than
// slowDiskThreshold.
func (f *fetcher) diskIsSlow(now time.Time) bool {
	return f.diskLatency != nil && f.diskLatency.oldestPendingCallAge(now) > slowDiskThreshold
}

// canApplyResponseWithoutBlocking reports whether the response is small, carries an update, and can
// be applied to the replicas without waiting for the disk. The caller must own the replicas.
func (r *fetchRound) canApplyResponseWithoutBlocking(data [][]byte) bool {
	size, updated := 0, false
	for i := range r.resp.Partitions {
		a, c, d := &r.resp.Partitions[i], r.plan.Asks[i].Copy, partitionBatches(data, i)
		if a.Code != partition.OK || a.Diverging || len(d) > 0 && !c.canAppendWithoutSync(d) {
			return false
		}
		size += len(d)
		updated = updated || a.HasUpdate(d, c.HighWatermark(), r.plan.Asks[i].Part.Start)
	}
	return updated && size <= maxInProcessFetchBytes
}

// canAppendWithoutSync reports whether this follower can append the batches with a plain write. The
// caller must own the replica.
func (r *Replica) canAppendWithoutSync(batches []byte) bool {
	b, _, err := log.SplitBatch(batches)
	return err == nil && r.Follower != nil && b.Epoch() == r.Follower.Epoch() && // then all batches have this epoch
		r.Log.OnlyWrites(b.Epoch(), len(batches)) && r.Log.RemovedBelow() <= r.Log.End()
}

// applyResponseAndBuildNextRequest applies a round's response to the replicas and builds the next
// request. It releases everything that the caller acquired with tryAcquireFetchedReplicas, except
// that requestBuildLock stays held if the result is nextFetchRoundBegun.
func (f *fetcher) applyResponseAndBuildNextRequest(now time.Time, r *fetchRound, data [][]byte) fetchRoundProgress {
	defer func() { releaseReplicas(now, r.acquiredReplicas) }()
	f.reportResponseToScheduler(now, r, data)
	for i := range r.plan.Asks {
		if a := &r.plan.Asks[i]; a.News {
			a.Copy.applyFetchResponse(now, a, r.resp.Partitions[a.At], partitionBatches(data, a.At))
		}
	}
	f.endFetchRound(now, r, nil) // a response with an update is never followed by a backoff
	if f.beginFetchRound(now, r.plan.Lane) == nil {
		<-f.requestBuildLock
		return fetchLoopStopped
	}
	// Each round lists the replicas of the previous one, rotated by one. Any other list may include
	// replicas that the caller does not own.
	n := len(r.acquiredReplicas)
	if len(r.plan.Asks) != n {
		return nextFetchRoundBegun
	}
	for i := range r.plan.Asks {
		if r.plan.Asks[i].Copy != r.acquiredReplicas[(i+1)%n] {
			return nextFetchRoundBegun
		}
	}
	f.buildRequest(r, func(a *replica.FetchRoundPartition[*Replica]) {
		r.buildRequestOp.fetchPartition = a
		r.buildRequestOp.perform(a.Copy, now)
	})
	return nextFetchRequestBuilt
}

// nextFetchRound returns the fetch loop's next round, with its request built. That is the round
// that a producer has begun, if any, or else a new one. It returns nil if the loop should stop.
func (f *fetcher) nextFetchRound(now time.Time, r *fetchRound) *fetchRound {
	p := r.progress
	r.progress = fetchRequestSent
	switch p {
	case fetchLoopStopped:
		return nil
	case nextFetchRequestBuilt:
		return r
	case nextFetchRoundBegun:
		f.buildRequest(r, func(a *replica.FetchRoundPartition[*Replica]) { r.buildRequestOp.run(now, a) })
		return r
	default:
		return f.prepareFetchRound(now, r.plan.Lane)
	}
}
