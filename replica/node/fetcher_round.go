package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// fetchRound is one iteration of a fetch loop: one request and its response. Its buffers are reused
// for the next iteration.
type fetchRound struct {
	fetchBuffers
	fetcher         *fetcher
	plan            replica.FetchRound[*Replica]
	ctx             context.Context // canceled to abort the call
	buildRequestOp  *buildFetchRequestOp
	applyResponseOp *applyFetchResponseOp
	sentAt          time.Time

	// While the request is delayed at a leader in this process, the leader's activeFetch.lock
	// guards the fields below.
	progress         fetchRoundProgress // how far a producer has advanced the round
	acquiredReplicas []*Replica         // the replicas that this producer owns
}

func (f *fetcher) newFetchRound(kind replica.FetchKind) *fetchRound {
	return &fetchRound{fetcher: f, plan: replica.FetchRound[*Replica]{Lane: kind}, buildRequestOp: newBuildFetchRequestOp(f.leader), applyResponseOp: newApplyFetchResponseOp()}
}

// runFetchLoop runs a fetch loop until it has nothing more to fetch.
func (f *fetcher) runFetchLoop(kind replica.FetchKind) {
	now := time.Now()
	for r := f.prepareFetchRound(now, kind); r != nil; r = f.nextFetchRound(now, r) {
		err := f.fetchAndApply(r)
		if r.progress != fetchRequestSent {
			now = time.Now()
			continue
		}
		if err != nil {
			f.handleFetchError(kind, r.sentAt, err)
		}
		now = time.Now()
		backoff := f.endFetchRound(now, r, err)
		if err != nil && err != errNothingToFetch && !r.plan.Cut {
			f.logger.Debug("fetch failed", "lane", kind, "broker", f.leader, "error", err)
		}
		if backoff > 0 {
			sleep.For(r.ctx, backoff) // interrupted if the scheduler starts the next round
			now = time.Now()
		}
	}
}

// prepareFetchRound begins a loop's next round and builds its request. It returns nil if the loop
// has nothing to fetch or the broker is stopping.
func (f *fetcher) prepareFetchRound(now time.Time, kind replica.FetchKind) *fetchRound {
	if kind == replica.Ack {
		f.gatherAcks()
	}
	f.requestBuildLock <- struct{}{}
	r := f.beginFetchRound(now, kind)
	if r == nil {
		<-f.requestBuildLock
		return nil
	}
	f.buildRequest(r, func(a *replica.FetchRoundPartition[*Replica]) { r.buildRequestOp.run(now, a) })
	return r
}

// buildRequest builds a round's request, calling each to obtain every replica's part. The caller
// must hold requestBuildLock, which is released.
func (f *fetcher) buildRequest(r *fetchRound, each func(*replica.FetchRoundPartition[*Replica])) {
	defer func() { <-f.requestBuildLock }()
	r.buildRequestOp.maxBytes = r.plan.MaxBytes
	r.buildRequestOp.neededForMinISR = false
	for i := range r.plan.Asks {
		each(&r.plan.Asks[i])
	}
	f.mu.Lock()
	actions := f.scheduler.BuildRequest(&r.plan, f.Epoch())
	r.req = r.plan.Request
	if r.buildRequestOp.neededForMinISR && r.plan.Lane == replica.Full {
		r.req.MinBytes = 1 // sends wait for this copy, so it must not yield like the others
	}
	r.sentAt = time.Now()
	f.copyPacer.Limit(r.sentAt, &r.req)
	f.unlockAndExecute(actions)
	r.req.MaxBytes = min(r.req.MaxBytes, int32(f.loops[r.plan.Lane].limitsAtCallStart.Bytes()))
}

// beginFetchRound begins a loop's next round, or returns nil if there is none. The caller must hold
// requestBuildLock.
func (f *fetcher) beginFetchRound(now time.Time, kind replica.FetchKind) *fetchRound {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx.Err() != nil {
		f.stopLoop(kind)
		return nil
	}
	c := &f.loops[kind]
	if c.fetchRound == nil {
		c.fetchRound = f.newFetchRound(kind)
	}
	r := c.fetchRound
	if !f.scheduler.Begin(now, &r.plan) {
		f.stopLoop(kind)
		return nil
	}
	r.ctx = f.beginFetchCall(kind)
	r.buildRequestOp.maxBacklogBytes = f.maxBacklogBytes(&r.plan)
	return r
}

// maxBacklogBytes returns the limit for each replica of a round that has a backlog. In a full fetch, they
// share a large response equally, so that one busy partition can use the whole link, but cannot starve the
// others. The caller must hold f.mu.
func (f *fetcher) maxBacklogBytes(plan *replica.FetchRound[*Replica]) int32 {
	if plan.Lane != replica.Full {
		return plan.MaxBytes
	}
	replicas := 0
	for i := range plan.Asks {
		if plan.Asks[i].Copy.hasBacklog() {
			replicas++
		}
	}
	share := min(f.copyPacer.LargeResponseBytes(), maxFetchBytes) / max(replicas, 1)
	return max(int32(share), plan.MaxBytes)
}

// hasBacklog reports whether the replica has yet to reach the leader's log end that it last saw while it was
// out of sync.
func (r *Replica) hasBacklog() bool { return int64(r.Log.End()) < r.leaderLogEnd.Load() }

// fetchAndApply sends a round's request, and passes the response to the replicas for which it has
// an update.
func (f *fetcher) fetchAndApply(r *fetchRound) error {
	if r.plan.Idle {
		return errNothingToFetch
	}
	var data [][]byte
	var err error
	if r.plan.Lane == replica.Incremental {
		data, err = f.sendIncrementalFetch(r)
	} else {
		data, err = f.sendFetch(contextWithFetchRound(r), r)
	}
	if err != nil || r.progress != fetchRequestSent {
		return err
	}
	now := time.Now()
	f.recordThroughput(r.plan.Lane, data, now.Sub(r.sentAt))
	f.reportResponseToScheduler(now, r, data)
	if f.beginFlushWait(now, r, data) {
		defer f.awaitFlushes(r)
	}
	for i := range r.plan.Asks {
		if a := &r.plan.Asks[i]; a.News {
			r.applyResponseOp.run(now, a, r.resp.Partitions[a.At], partitionBatches(data, a.At))
		}
	}
	return nil
}

// reportResponseToScheduler reports to the scheduler which replicas a response covers, and which of
// them have an update.
func (f *fetcher) reportResponseToScheduler(now time.Time, r *fetchRound, data [][]byte) {
	f.mu.Lock()
	f.copyPacer.Record(r.sentAt, now, &r.req, &r.resp, data)
	actions := f.scheduler.HandleResponse(now, &r.plan, &r.resp)
	isFull := r.plan.Lane == replica.Full
	for i := range r.plan.Asks {
		a := &r.plan.Asks[i]
		a.News = r.resp.Partitions[a.At].HasUpdate(partitionBatches(data, a.At), a.Copy.HighWatermark(), a.Part.Start)
		if isFull {
			f.starvation.Note(a.Part.ID, len(partitionBatches(data, a.At)) == 0 && r.resp.Partitions[a.At].End > a.Part.Fetch)
		}
	}
	if isFull {
		f.starvation.EndResponse(now.Sub(r.sentAt))
	}
	f.scheduler.RecordUpdates(now, &r.plan)
	f.unlockAndExecute(actions)
}

// endFetchRound ends a round, and returns the backoff before the next.
func (f *fetcher) endFetchRound(now time.Time, r *fetchRound, err error) time.Duration {
	f.mu.Lock()
	backoff, actions := f.scheduler.EndRound(now, &r.plan, err != nil)
	if r.plan.Lane == replica.Full {
		backoff = max(backoff, f.copyPacer.TakePause())
	}
	f.unlockAndExecute(actions)
	return backoff
}

var errNothingToFetch = errors.New("nothing to fetch now")

// buildFetchRequestOp asks a follower replica for its part of the next fetch request. It can be
// reused once it has completed.
type buildFetchRequestOp struct {
	leader          partition.BrokerID
	maxBytes        int32
	maxBacklogBytes int32 // replaces maxBytes for a replica with a backlog
	fetchPartition  *replica.FetchRoundPartition[*Replica]
	done            chan struct{}

	neededForMinISR bool // set if that holds for any replica of the request
}

func newBuildFetchRequestOp(leader partition.BrokerID) *buildFetchRequestOp {
	return &buildFetchRequestOp{leader: leader, done: make(chan struct{}, 1)}
}

// run performs the op on a's replica and waits for it.
func (o *buildFetchRequestOp) run(now time.Time, a *replica.FetchRoundPartition[*Replica]) {
	o.fetchPartition = a
	a.Copy.submitOpAndWait(now, o, o.done, nil)
}

func (o *buildFetchRequestOp) perform(r *Replica, now time.Time) {
	a := o.fetchPartition
	maxBytes := o.maxBytes
	if r.hasBacklog() {
		maxBytes = o.maxBacklogBytes
	}
	switch {
	case r.pausesFetching(now):
		a.Wants, a.Cools = false, false
	case r.isInitialCopy():
		r.nextThrottledFetch(now, o.leader, maxBytes, a)
	default:
		a.Part, a.Wants, a.Cools = r.NextFetch(now, o.leader, a.Sequence, maxBytes, a.Start)
	}
	if a.Wants && !a.Cools && r.isNeededForMinISR() {
		o.neededForMinISR = true
	}
}

// isNeededForMinISR reports whether the replica is out of sync while its partition lacks in-sync replicas.
// The caller must own it.
func (r *Replica) isNeededForMinISR() bool {
	isr := r.State.ISR
	return len(isr) < min(r.Topic.MinISR, len(r.State.Replicas)) && !slices.Contains(isr, r.env.self)
}

// applyFetchResponseOp passes the leader's response to a follower replica. It can be reused once it
// has completed.
type applyFetchResponseOp struct {
	fetchPartition *replica.FetchRoundPartition[*Replica]
	resp           replica.FetchAnswer
	data           []byte
	done           chan struct{}
}

func newApplyFetchResponseOp() *applyFetchResponseOp {
	return &applyFetchResponseOp{done: make(chan struct{}, 1)}
}

func (o *applyFetchResponseOp) run(now time.Time, a *replica.FetchRoundPartition[*Replica], resp replica.FetchAnswer, data []byte) {
	o.fetchPartition, o.resp, o.data = a, resp, data
	a.Copy.submitOpAndWait(now, o, o.done, nil)
}

func (o *applyFetchResponseOp) perform(r *Replica, now time.Time) {
	r.applyFetchResponse(now, o.fetchPartition, o.resp, o.data)
}

// applyFetchResponse passes the leader's response to the follower. The caller must own the replica.
func (r *Replica) applyFetchResponse(now time.Time, a *replica.FetchRoundPartition[*Replica], resp replica.FetchAnswer, data []byte) {
	if !a.Cools && resp.Code == partition.OK { // Cools is never set outside the ISR
		r.leaderLogEnd.Store(int64(resp.End))
	}
	r.HandleFetchResponse(now, a.Sequence, a.Part, resp, data)
	if len(data) > 0 && r.isInitialCopy() {
		r.chargeCopiedBytes(now, len(data), a.Part.Epoch, &resp)
	}
}
