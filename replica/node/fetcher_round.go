package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// fetchRound is one iteration of a fetch loop: one request and its response. Its buffers are reused
// for the next iteration.
type fetchRound struct {
	fetchBuffers
	fetcher *fetcher
	plan    replica.FetchRound[*Replica]
	ctx     context.Context // canceled to abort the call
	buildOp *buildFetchOp
	applyOp *applyResponseOp
	sentAt  time.Time

	// While the request is delayed at a leader in this process, the leader's activeFetch.lock
	// guards the fields below.
	progress roundProgress // how far a producer has advanced the round
	claimed  []*Replica    // the replicas that this producer owns
}

func (f *fetcher) newRound(lane replica.FetchKind) *fetchRound {
	return &fetchRound{fetcher: f, plan: replica.FetchRound[*Replica]{Lane: lane}, buildOp: newBuildFetchOp(f.leader), applyOp: newApplyResponseOp()}
}

// run runs a fetch loop until it has nothing more to fetch.
func (f *fetcher) run(lane replica.FetchKind) {
	now := time.Now()
	for r := f.prepareRound(now, lane); r != nil; r = f.nextRound(now, r) {
		err := f.fetch(r)
		if r.progress != progressSent {
			now = time.Now()
			continue
		}
		if err != nil {
			f.handleFetchError(lane, err)
		}
		now = time.Now()
		backoff := f.endRound(now, r, err)
		if err != nil && err != errNothingToFetch && !r.plan.Cut {
			f.logger.Debug("fetch failed", "lane", lane, "broker", f.leader, "error", err)
		}
		if backoff > 0 {
			sleep(r.ctx, backoff) // interrupted if the scheduler starts the next round
			now = time.Now()
		}
	}
}

// prepareRound begins a loop's next round and builds its request. It returns nil if the loop has
// nothing to fetch or the broker is stopping.
func (f *fetcher) prepareRound(now time.Time, lane replica.FetchKind) *fetchRound {
	f.buildLock <- struct{}{}
	r := f.beginRound(now, lane)
	if r == nil {
		<-f.buildLock
		return nil
	}
	f.buildRequest(r, func(a *replica.RoundPartition[*Replica]) { r.buildOp.run(now, a) })
	return r
}

// buildRequest builds a round's request, calling each to obtain every replica's part. The caller
// must hold buildLock, which is released.
func (f *fetcher) buildRequest(r *fetchRound, each func(*replica.RoundPartition[*Replica])) {
	defer func() { <-f.buildLock }()
	r.buildOp.maxBytes = r.plan.MaxBytes
	for i := range r.plan.Asks {
		each(&r.plan.Asks[i])
	}
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.BuildRequest(&r.plan, f.Epoch()))
	r.req = r.plan.Request
	r.req.MaxBytes = min(r.req.MaxBytes, int32(f.loops[r.plan.Lane].pace.Bytes()))
	r.sentAt = time.Now()
}

// beginRound begins a loop's next round, or returns nil if there is none. The caller must hold
// buildLock.
func (f *fetcher) beginRound(now time.Time, lane replica.FetchKind) *fetchRound {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx.Err() != nil {
		f.stopLoop(lane)
		return nil
	}
	c := &f.loops[lane]
	if c.round == nil {
		c.round = f.newRound(lane)
	}
	r := c.round
	if !f.scheduler.Begin(now, &r.plan) {
		f.stopLoop(lane)
		return nil
	}
	r.ctx = f.beginCall(lane)
	return r
}

// fetch sends a round's request, and passes the response to the replicas for which it has an
// update.
func (f *fetcher) fetch(r *fetchRound) error {
	if r.plan.Idle {
		return errNothingToFetch
	}
	data, err := f.sendFetch(contextWithRound(r), r)
	if err != nil || r.progress != progressSent {
		return err
	}
	now := time.Now()
	f.recordThroughput(r.plan.Lane, data, now.Sub(r.sentAt))
	f.recordResponse(now, r, data)
	for i := range r.plan.Asks {
		if a := &r.plan.Asks[i]; a.News {
			r.applyOp.run(now, a, r.resp.Partitions[a.At], partitionData(data, a.At))
		}
	}
	return nil
}

// recordResponse reports to the scheduler which replicas a response covers, and which of them have
// an update.
func (f *fetcher) recordResponse(now time.Time, r *fetchRound, data [][]byte) {
	f.mu.Lock()
	actions := f.scheduler.HandleResponse(now, &r.plan, &r.resp)
	for i := range r.plan.Asks {
		a := &r.plan.Asks[i]
		a.News = r.resp.Partitions[a.At].HasUpdate(partitionData(data, a.At), a.Copy.HighWatermark(), a.Part.Start)
	}
	f.scheduler.RecordUpdates(now, &r.plan)
	f.unlockAndExecute(actions)
}

// endRound ends a round, and returns the backoff before the next.
func (f *fetcher) endRound(now time.Time, r *fetchRound, err error) time.Duration {
	f.mu.Lock()
	backoff, actions := f.scheduler.EndRound(now, &r.plan, err != nil)
	f.unlockAndExecute(actions)
	return backoff
}

var errNothingToFetch = errors.New("nothing to fetch now")

// buildFetchOp asks a follower replica for its part of the next fetch request. It can be reused
// once it has completed.
type buildFetchOp struct {
	leader   partition.BrokerID
	maxBytes int32
	entry    *replica.RoundPartition[*Replica]
	done     chan struct{}
}

func newBuildFetchOp(leader partition.BrokerID) *buildFetchOp {
	return &buildFetchOp{leader: leader, done: make(chan struct{}, 1)}
}

// run performs the op on a's replica and waits for it.
func (o *buildFetchOp) run(now time.Time, a *replica.RoundPartition[*Replica]) {
	o.entry = a
	a.Copy.submitAndWait(now, o, o.done, nil)
}

func (o *buildFetchOp) perform(r *Replica, now time.Time) {
	a := o.entry
	a.Part, a.Wants, a.Cools = r.NextFetch(now, o.leader, a.Sequence, o.maxBytes, a.Start)
}

// applyResponseOp passes the leader's response to a follower replica. It can be reused once it has
// completed.
type applyResponseOp struct {
	entry *replica.RoundPartition[*Replica]
	resp  replica.FetchAnswer
	data  []byte
	done  chan struct{}
}

func newApplyResponseOp() *applyResponseOp { return &applyResponseOp{done: make(chan struct{}, 1)} }

func (o *applyResponseOp) run(now time.Time, a *replica.RoundPartition[*Replica], resp replica.FetchAnswer, data []byte) {
	o.entry, o.resp, o.data = a, resp, data
	a.Copy.submitAndWait(now, o, o.done, nil)
}

func (o *applyResponseOp) perform(r *Replica, now time.Time) {
	r.HandleFetchResponse(now, o.entry.Sequence, o.entry.Part, o.resp, o.data)
}
