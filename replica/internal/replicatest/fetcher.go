package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/catchup"
)

// A fetcher fetches all partitions for which its process follows one leader. A
// [replica.FetchScheduler] decides what to fetch and when.
type fetcher struct {
	p             *brokerProcess
	leader        partition.BrokerID
	scheduler     *replica.FetchScheduler[*simReplica]
	loops         [replica.Ack + 1]fetchLoop
	copyPacer     catchup.Pacer
	bypassNetwork bool // the next request bypasses the network; see deliverBypassingNetwork
}

const (
	maxFetchBytes          = 16 << 10
	maxPartitionFetchBytes = 2 << 10
)

// fetcher returns the fetcher for a leader, creating it if necessary.
func (p *brokerProcess) fetcher(leader partition.BrokerID) *fetcher {
	if i := slices.IndexFunc(p.fetchers, func(f *fetcher) bool { return f.leader == leader }); i >= 0 {
		return p.fetchers[i]
	}
	f := &fetcher{p: p, leader: leader, scheduler: replica.NewFetchScheduler[*simReplica](replica.FetchSchedulerConfig{
		Self: p.id, Wait: fetchMaxWait, MaxBytes: maxFetchBytes, PartitionBytes: p.w.config.partitionFetchBytes,
		Remote: p.w.hasRemoteFollowers(), ManyPartitions: p.w.manyPartitions(),
	})}
	p.fetchers = append(p.fetchers, f)
	return f
}

func (p *brokerProcess) startFollowing(c *simReplica, leader partition.BrokerID) {
	c.fetcher = p.fetcher(leader)
	m, actions := c.fetcher.scheduler.Follow(c.now(), c.ID, c)
	c.fetchHandle = m
	c.fetcher.runSchedulerActions(actions)
}

func (f *fetcher) removeReplica(c *simReplica) {
	f.runSchedulerActions(f.scheduler.Remove(c.fetchHandle))
}

func (f *fetcher) forceFullFetch(c *simReplica) {
	f.runSchedulerActions(f.scheduler.ForceFullFetch(c.fetchHandle))
}

func (f *fetcher) ackFlushedOffset(c *simReplica) {
	f.runSchedulerActions(f.scheduler.Ack(c.fetchHandle, f.p.broker.isMemoryOnly()))
}

// A fetchResult is a fetch response with the record data of each partition.
type fetchResult struct {
	resp replica.FetchResponse
	data [][]byte
}

func (a *fetchResult) partitionBatches(i int) []byte {
	if len(a.data) == 0 {
		return nil
	}
	return a.data[i]
}

func (a *fetchResult) dataBytes() (n int) {
	for _, batches := range a.data {
		n += len(batches)
	}
	return n
}

// sendFetch sends one fetch request. done receives nil if the call fails or the response has a
// top-level error.
func (f *fetcher) sendFetch(kind replica.FetchKind, req replica.FetchRequest, timeout time.Duration, done func(*fetchResult)) *rpcCall {
	sent := f.p.w.clock()
	serve := func(q *brokerProcess, respond func(any)) {
		q.admitFetch(f.p, req, needsResponsiveDisk, respond, func() { q.serveFetch(req, func(a *fetchResult) { respond(a) }) })
	}
	ended := func(v any, err error) {
		a, ok := v.(*fetchResult)
		if err != nil || !ok || a.resp.Err() != nil {
			a = nil
			f.p.links.recordFetchFailure(f.leader, kind, sent, f.p.w.clock().Sub(sent) >= timeout)
		}
		done(a)
	}
	if f.bypassNetwork {
		return f.callBypassingNetwork(timeout, serve, ended)
	}
	return f.p.w.sendRequest(f.p.broker, f.leader, "serve", needsResponsiveDisk, timeout, serve, ended)
}

// handleFetchResponse passes one partition of the leader's response to the replica.
func (c *simReplica) handleFetchResponse(req *replica.FetchRoundPartition[*simReplica], a replica.FetchAnswer, data []byte) {
	if c.p.dead {
		return
	}
	c.p.w.checker.markReplicaChanged(c)
	out := c.HandleFetchResponse(c.now(), req.Sequence, req.Part, a, data)
	c.trackHighWatermarkEpoch(replica.Answered{Answer: a}, out)
	c.completeRequests()
}

// A fetchLoop is the state of a fetcher's loop for one [replica.FetchKind].
type fetchLoop struct {
	fetchRound         *replica.FetchRound[*simReplica]
	sentAt             time.Time
	inFlight           *rpcCall // nil if no request is in flight
	scheduleGeneration int      // incremented whenever a round is scheduled, which cancels earlier scheduled rounds
}

// runSchedulerActions interrupts and starts the fetch loops as the scheduler requests, and then
// checks the scheduler's invariants.
func (f *fetcher) runSchedulerActions(actions replica.FetchActions) {
	for kind, end := range actions.End {
		if end {
			f.interruptFetchLoop(replica.FetchKind(kind))
		}
	}
	for kind, start := range actions.Start {
		if start {
			f.scheduleFetchRound(replica.FetchKind(kind), 0)
		}
	}
	f.p.w.checker.failOnStateMachineError(f.scheduler.Check())
}

// interruptFetchLoop cancels a loop's in-flight request, or cuts short its wait for the next round.
func (f *fetcher) interruptFetchLoop(kind replica.FetchKind) {
	loop := &f.loops[kind]
	switch {
	case loop.inFlight != nil:
		loop.inFlight.cancel()
		loop.inFlight = nil
		f.endFetchRound(loop.fetchRound, true)
	case loop.fetchRound == nil:
		f.scheduleFetchRound(kind, 0)
	default: // the response has arrived and is about to be processed
	}
}

// scheduleFetchRound schedules the next round of a loop, replacing any round that was already
// scheduled.
func (f *fetcher) scheduleFetchRound(kind replica.FetchKind, after time.Duration) {
	loop := &f.loops[kind]
	loop.fetchRound = nil
	loop.scheduleGeneration++
	seq := loop.scheduleGeneration
	f.p.w.schedule(after, f.p.broker, needsResponsiveDisk, "fetch", func() {
		if loop.scheduleGeneration == seq {
			f.runFetchRound(kind)
		}
	})
}

// runFetchRound builds and sends a loop's next request.
func (f *fetcher) runFetchRound(kind replica.FetchKind) {
	// The simulated network does not copy requests, so each round needs its own memory.
	r := &replica.FetchRound[*simReplica]{Lane: kind}
	if !f.scheduler.Begin(f.p.w.clock(), r) {
		return
	}
	for i := range r.Asks {
		a := &r.Asks[i]
		if f.p.links.pausesFetching(a.Copy) {
			a.Wants, a.Cools = false, false
			continue
		}
		a.Part, a.Wants, a.Cools = a.Copy.NextFetch(a.Copy.now(), f.leader, a.Sequence, r.MaxBytes, a.Start)
	}
	loop := &f.loops[kind]
	loop.fetchRound = r
	f.runSchedulerActions(f.scheduler.BuildRequest(r, f.p.membership.Epoch()))
	if r.Idle {
		f.endFetchRound(r, true)
		return
	}
	loop.sentAt = f.p.w.clock()
	f.copyPacer.Limit(loop.sentAt, &r.Request)
	timeout := requestTimeout
	if kind != replica.Ack {
		timeout += fetchMaxWait
	}
	loop.inFlight = f.sendFetch(kind, r.Request, timeout, func(got *fetchResult) {
		loop.inFlight = nil
		f.p.w.schedule(0, f.p.broker, needsResponsiveDisk, "fetched", func() {
			if got != nil {
				f.handleResponse(r, got)
			}
			if !f.p.dead {
				f.endFetchRound(r, got == nil)
			}
		})
	})
}

// handleResponse passes a response to the scheduler and then to the replicas for which it has
// updates.
func (f *fetcher) handleResponse(r *replica.FetchRound[*simReplica], got *fetchResult) {
	now := f.p.w.clock()
	if r.Lane != replica.Ack {
		f.p.links.recordTransfer(f.leader, got.dataBytes())
	}
	f.copyPacer.Record(f.loops[r.Lane].sentAt, now, &r.Request, &got.resp, got.data)
	actions := f.scheduler.HandleResponse(now, r, &got.resp)
	for i := range r.Asks {
		a := &r.Asks[i]
		a.News = got.resp.Partitions[a.At].HasUpdate(got.partitionBatches(a.At), a.Copy.HighWatermark(), a.Part.Start)
	}
	f.scheduler.RecordUpdates(now, r)
	f.runSchedulerActions(actions)
	if r.Lane == replica.Incremental {
		f.p.w.checker.counts.Cold++
		if r.Request.DeferInSession {
			f.p.w.checker.counts.Deferring++
		}
	}
	for i := range r.Asks {
		if a := &r.Asks[i]; a.News {
			a.Copy.handleFetchResponse(a, got.resp.Partitions[a.At], got.partitionBatches(a.At))
		}
	}
}

// endFetchRound reports the end of a round to the scheduler and schedules the loop's next round.
func (f *fetcher) endFetchRound(r *replica.FetchRound[*simReplica], failed bool) {
	wait, actions := f.scheduler.EndRound(f.p.w.clock(), r, failed)
	if r.Lane == replica.Full {
		wait = max(wait, f.copyPacer.TakePause())
	}
	f.scheduleFetchRound(r.Lane, wait)
	f.runSchedulerActions(actions)
}
