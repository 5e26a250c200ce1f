package node

import (
	"context"
	"runtime"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// This file implements direct replication. If a leader and its follower are in the same process, a
// record is replicated without the follower's goroutine. The producer's goroutine appends the
// record to the leader's log, completes the follower's delayed fetch, appends the record to the
// follower's log, and submits the follower's next fetch, which acknowledges the record. All of that
// happens on one goroutine, so it costs no wake-ups.
//
// Meanwhile the goroutine of the fetch loop waits, as it does for any delayed fetch, and it takes
// over wherever the producer stops. The producer stops at anything that might be slow: a lock that
// is held, a write that may need a sync, a slow disk, a large batch or a network fault. If a plain
// write hangs anyway, it blocks only that producer, just as a write to the leader's log would. The
// other followers and producers continue.

// DirectPeers is implemented by [Peers] that can tell when a call to an address is only a function
// call within this process. The node may then bypass Call.
type DirectPeers interface {
	Peers
	Direct(addr string) bool
}

// isDirect reports whether a broker is currently reachable by a function call.
func (c *core) isDirect(id partition.BrokerID) bool {
	p, ok := c.peers.(DirectPeers)
	if !ok {
		return false
	}
	b, ok := c.Broker(id)
	return ok && p.Direct(b.Addr)
}

// directReplicator collects the delayed fetches that a producer serves itself after its append.
type directReplicator struct {
	fetches     []*activeFetch
	collectFunc func(*local.Delayed) // the collect method, bound once to avoid an allocation
	shouldYield bool                 // yield first, so that other producers can add to the next batch
}

// yieldPolicy decides when a producer yields to other goroutines before it replicates its batch.
// Without yielding, many concurrent producers would each send batches of one record, which costs
// more. A lone producer gains nothing from it. The policy therefore yields while batches have
// several records, and otherwise only occasionally, to detect new producers. It is a pure state
// machine.
type yieldPolicy struct{ singleRecordBatches int } // number of consecutive one-record batches

const yieldProbeInterval = 16 // in batches

func (c *yieldPolicy) shouldYield(records int) bool {
	if c.singleRecordBatches++; records > 1 {
		c.singleRecordBatches = 0
	}
	return c.singleRecordBatches < yieldProbeInterval || c.singleRecordBatches%yieldProbeInterval == 0
}

// replicatorFor returns the directReplicator for a batch, or nil if the followers' own goroutines
// should append it in parallel. That is faster for a large batch, and for one that every disk has
// to sync.
func (r *Replica) replicatorFor(o *produceOp) *directReplicator {
	if o.Acks != partition.AcksAll || len(o.Batch) > maxDirectBytes || r.Topic.Durability == partition.Synced && !r.env.eagerFlush {
		return nil
	}
	if o.replicator.collectFunc == nil {
		o.replicator.collectFunc = o.replicator.collect
	}
	o.replicator.shouldYield = r.yieldPolicy.shouldYield(o.Batch.Count())
	return &o.replicator
}

// collect takes over a ready fetch if it allows direct replication, and otherwise wakes its
// goroutine.
func (c *directReplicator) collect(p *local.Delayed) {
	if b, ok := p.Bell.(*requestWaker); ok && b.directFetch != nil {
		c.fetches = append(c.fetches, b.directFetch)
		return
	}
	p.Bell.Ring(p)
}

// replicate serves the collected fetches. The caller must not own any replica.
func (c *directReplicator) replicate() {
	if len(c.fetches) == 0 {
		return
	}
	if c.shouldYield {
		runtime.Gosched()
	}
	for _, s := range c.fetches[1:] {
		s.waker.Soon() // if one follower's disk hangs, the others continue on their own goroutines
	}
	for _, s := range c.fetches {
		s.serveDirectly(time.Now())
	}
	clear(c.fetches)
	c.fetches = c.fetches[:0]
}

// WakeDelayed wakes the delayed requests that are ready, or hands them to the current producer for
// direct replication. It is called after each op.
func (r *Replica) WakeDelayed() {
	if c := r.replicator; c != nil {
		r.replicator = nil
		r.TakeDelayed(c.collectFunc)
		return
	}
	r.Copy.WakeDelayed()
}

// tryOwn makes the caller the owner of the replica if it is idle, and reports whether it was.
// Ownership lasts until disown is called.
func (r *Replica) tryOwn() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active {
		return false
	}
	r.active = true
	return true
}

func (r *Replica) disown(now time.Time) { r.performAsOwner(now, nonBlockingOp(func() {})) }

// tryOwnAll makes the caller the owner of either all of the replicas or none, and reports which.
func tryOwnAll(now time.Time, all []*Replica) bool {
	for i, r := range all {
		if !r.tryOwn() {
			disownAll(now, all[:i])
			return false
		}
	}
	return true
}

func disownAll(now time.Time, all []*Replica) {
	for _, r := range all {
		r.disown(now)
	}
}

type roundKey struct{}

// contextWithRound returns the context for a round's call. For a full fetch from a leader in this
// process, the context carries the round, so that the leader can use direct replication.
func contextWithRound(r *fetchRound) context.Context {
	if r.plan.Lane != replica.Full || !r.fetcher.isDirect(r.fetcher.leader) {
		return r.ctx
	}
	return context.WithValue(r.ctx, roundKey{}, r)
}

func roundFromContext(ctx context.Context) *fetchRound {
	r, _ := ctx.Value(roundKey{}).(*fetchRound)
	return r
}

// serveDirectly completes a delayed fetch and puts the follower's next fetch in its place. If it
// cannot, it wakes the fetch's goroutine.
func (s *activeFetch) serveDirectly(now time.Time) {
	select {
	case s.lock <- struct{}{}:
	default:
		return // the fetch's goroutine is already running
	}
	defer func() { <-s.lock }()
	if s.round != nil && !s.tryDirectRound(now) {
		s.waker.Ring(nil)
	}
}

// tryDirectRound runs one round of direct replication. It returns false if the fetch's goroutine
// must take over.
func (s *activeFetch) tryDirectRound(now time.Time) bool {
	r := s.round
	f := r.fetcher
	if r.progress != progressSent || s.ctx.Err() != nil || !f.isDirect(f.leader) || !f.tryClaimRound(now, r) {
		return false
	}
	s.StopWaiting()
	if !s.Gather(true) {
		f.releaseRound(now, r)
		s.StartWaiting(&s.waker)
		return true
	}
	r.resp = replica.FetchResponse{Partitions: r.resp.Partitions[:0]}
	s.FillResponse(&r.resp)
	if !r.canApplyDirectly(s.Data) {
		f.releaseRound(now, r)
		return false
	}
	callCtx := r.ctx
	r.progress = f.advanceRound(now, r, s.Data)
	if r.progress != progressBuilt || r.ctx != callCtx || r.plan.Idle || !s.node.tryAdmitNextFetch(now, s, &r.req) {
		return false
	}
	r.progress = progressSent
	if s.Gather(false) {
		return false
	}
	s.waker.arm(time.Duration(r.req.MaxWaitMs)*time.Millisecond, replica.HighWatermarkDelay)
	if s.HasUpdate() {
		s.waker.Soon()
	}
	s.StartWaiting(&s.waker)
	return true
}

// tryAdmitNextFetch passes a follower's next fetch to the leader replicas, reusing the state of the
// previous one. It returns false, without having changed any replica, if the fetch must be sent as
// an ordinary call.
func (n *Node) tryAdmitNextFetch(now time.Time, s *activeFetch, req *replica.FetchRequest) bool {
	if b, ok := n.Broker(req.From); ok && req.BrokerEpoch < b.Epoch {
		return false
	}
	s.reset(fetchParams(req), len(req.Partitions))
	if !n.findReplicas(req.Partitions, s) || !tryOwnAll(now, s.replicas) {
		return false
	}
	for i, r := range s.replicas {
		p, part := &req.Partitions[i], &s.Parts[i]
		*part = local.Part{Served: replica.ServeFetch(p, partition.UnknownPartition)}
		s.op.reset(req.From, s.Number, p, part)
		r.performAsOwner(now, &s.op)
		part.Copy, part.Role = &r.Copy, s.op.role
	}
	return true
}

// These limits apply to the follower's side of direct replication, in which a producer takes a
// fetch round from its response to the next request, as the fetch loop does in fetcher.run. The
// producer never waits, because it acquires everything that it needs beforehand.

const (
	maxDirectBytes      = 16 << 10 // per response; larger ones are worth spreading over several CPUs
	maxDirectPartitions = 32       // per fetch
	maxDirectDiskDelay  = 10 * time.Millisecond
)

// roundProgress records how far a producer has advanced a fetch round. The fetch loop's goroutine
// continues from there.
type roundProgress uint8

const (
	progressSent    roundProgress = iota // the request is waiting at the leader, or its response has arrived
	progressBuilt                        // the next request is built but not yet sent
	progressBegun                        // the next request is not yet built; buildLock is held
	progressStopped                      // the fetch loop has nothing more to fetch
)

// tryClaimRound acquires buildLock and the ownership of all the round's replicas. It returns false,
// holding nothing, if it would have to wait, the round has too many partitions, or the disk is
// slow.
func (f *fetcher) tryClaimRound(now time.Time, r *fetchRound) bool {
	if len(r.plan.Asks) > maxDirectPartitions || f.diskIsSlow(now) {
		return false
	}
	select {
	case f.buildLock <- struct{}{}:
	default:
		return false
	}
	r.claimed = r.claimed[:0]
	for i := range r.plan.Asks {
		r.claimed = append(r.claimed, r.plan.Asks[i].Copy)
	}
	if !tryOwnAll(now, r.claimed) {
		<-f.buildLock
		return false
	}
	return true
}

// releaseRound releases everything that tryClaimRound acquired.
func (f *fetcher) releaseRound(now time.Time, r *fetchRound) {
	disownAll(now, r.claimed)
	<-f.buildLock
}

// diskIsSlow reports whether a call to this broker's disk has been pending for more than
// maxDirectDiskDelay.
func (f *fetcher) diskIsSlow(now time.Time) bool {
	w, ok := f.cfg.FS.(*watchedFS)
	return ok && w.pendingFor(now) > maxDirectDiskDelay
}

// canApplyDirectly reports whether the response is small, carries an update, and can be applied to
// the replicas without waiting for the disk. The caller must own the replicas.
func (r *fetchRound) canApplyDirectly(data [][]byte) bool {
	size, updated := 0, false
	for i := range r.resp.Partitions {
		a, c, d := &r.resp.Partitions[i], r.plan.Asks[i].Copy, partitionData(data, i)
		if a.Code != partition.OK || a.Diverging || len(d) > 0 && !c.canAppendWithoutSync(d) {
			return false
		}
		size += len(d)
		updated = updated || a.HasUpdate(d, c.HighWatermark(), r.plan.Asks[i].Part.Start)
	}
	return updated && size <= maxDirectBytes
}

// canAppendWithoutSync reports whether this follower can append the batches with a plain write. The
// caller must own the replica.
func (r *Replica) canAppendWithoutSync(batches []byte) bool {
	b, _, err := log.SplitBatch(batches)
	return err == nil && r.Follower != nil && b.Epoch() == r.Follower.Epoch() && // then all batches have this epoch
		r.Log.OnlyWrites(b.Epoch(), len(batches)) && r.Log.RemovedBelow() <= r.Log.End()
}

// advanceRound applies a round's response to the replicas and builds the next request. It releases
// everything that the caller acquired with tryClaimRound, except that buildLock stays held if the
// result is progressBegun.
func (f *fetcher) advanceRound(now time.Time, r *fetchRound, data [][]byte) roundProgress {
	defer func() { disownAll(now, r.claimed) }()
	f.recordResponse(now, r, data)
	for i := range r.plan.Asks {
		if a := &r.plan.Asks[i]; a.News {
			a.Copy.HandleFetchResponse(now, a.Sequence, a.Part, r.resp.Partitions[a.At], partitionData(data, a.At))
		}
	}
	f.endRound(now, r, nil) // a response with an update is never followed by a backoff
	if f.beginRound(now, r.plan.Lane) == nil {
		<-f.buildLock
		return progressStopped
	}
	// Each round lists the replicas of the previous one, rotated by one. Any other list may include
	// replicas that the caller does not own.
	n := len(r.claimed)
	if len(r.plan.Asks) != n {
		return progressBegun
	}
	for i := range r.plan.Asks {
		if r.plan.Asks[i].Copy != r.claimed[(i+1)%n] {
			return progressBegun
		}
	}
	f.buildRequest(r, func(a *replica.RoundPartition[*Replica]) {
		r.buildOp.entry = a
		r.buildOp.perform(a.Copy, now)
	})
	return progressBuilt
}

// nextRound returns the fetch loop's next round, with its request built. That is the round that a
// producer has begun, if any, or else a new one. It returns nil if the loop should stop.
func (f *fetcher) nextRound(now time.Time, r *fetchRound) *fetchRound {
	p := r.progress
	r.progress = progressSent
	switch p {
	case progressStopped:
		return nil
	case progressBuilt:
		return r
	case progressBegun:
		f.buildRequest(r, func(a *replica.RoundPartition[*Replica]) { r.buildOp.run(now, a) })
		return r
	default:
		return f.prepareRound(now, r.plan.Lane)
	}
}
