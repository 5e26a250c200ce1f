package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/replica"
)

// fetcher fetches all the partitions that this broker follows from one leader. The scheduler in
// package replica decides what to fetch and when. There are three fetch loops, for full fetches,
// incremental fetches and ack-only requests, and each has a goroutine only while it has work.
type fetcher struct {
	*core
	leader    partition.BrokerID
	buildLock chan struct{} // semaphore: held while a request is being built

	mu        sync.Mutex // guards the fields below; held only briefly
	scheduler *replica.FetchScheduler[*Replica]
	loops     [replica.Ack + 1]fetchLoop
	pace      pace.Pace // request size and timeout, adapted to the link to the leader
}

// followedReplica is the scheduler's handle for a replica.
type followedReplica = replica.ScheduledReplica[*Replica]

// fetchLoop is the state of one fetch loop and its request in flight.
type fetchLoop struct {
	ctx         context.Context    // covers a call and the backoff after it; reused until canceled; may be nil
	cancel      context.CancelFunc // cancels ctx
	timer       *time.Timer        // cancels ctx when a call takes too long
	run         func()             // runs the loop
	round       *fetchRound        // reused between rounds; nil while the loop is stopped
	pace        pace.Pace          // the fetcher's pace when the current call began
	timedOut    bool               // the timer canceled the current call
	interrupted bool               // the scheduler canceled the current call to start the next round
}

const (
	maxFetchBytes          = 8 << 20 // per fetch
	maxPartitionFetchBytes = 1 << 20 // per partition in a fetch
)

func newFetcher(c *core, leader partition.BrokerID) *fetcher {
	f := &fetcher{
		core: c, leader: leader, buildLock: make(chan struct{}, 1), pace: pace.New(maxFetchBytes, c.cfg.CallTimeout),
		scheduler: replica.NewFetchScheduler[*Replica](replica.FetchSchedulerConfig{
			Self: c.self, Wait: c.cfg.FetchWait, MaxBytes: maxFetchBytes, PartitionBytes: maxPartitionFetchBytes,
		}),
	}
	for lane := range f.loops {
		f.loops[lane].run = func() { f.run(replica.FetchKind(lane)) }
	}
	return f
}

// fetcherSet holds a fetcher for each leader that this broker follows or has followed.
type fetcherSet struct {
	*core
	lock     sync.Mutex // guards byLeader
	byLeader map[partition.BrokerID]*fetcher
}

// forLeader returns the fetcher for a leader, creating it if necessary.
func (s *fetcherSet) forLeader(leader partition.BrokerID) *fetcher {
	s.lock.Lock()
	defer s.lock.Unlock()
	f := s.byLeader[leader]
	if f == nil {
		f = newFetcher(s.core, leader)
		s.byLeader[leader] = f
	}
	return f
}

// follow starts fetching for a replica.
func (f *fetcher) follow(now time.Time, r *Replica) *followedReplica {
	f.mu.Lock()
	m, actions := f.scheduler.Follow(now, r.ID, r)
	f.unlockAndExecute(actions)
	return m
}

func (f *fetcher) remove(m *followedReplica) {
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.Remove(m))
}

// fetchNow includes a replica in a full fetch that is sent at once.
func (f *fetcher) fetchNow(m *followedReplica) {
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.ForceFull(m))
}

// ack reports a replica's flushed offset to the leader.
func (f *fetcher) ack(m *followedReplica) {
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.Ack(m, f.eagerFlush))
}

// unlockAndExecute interrupts and starts fetch loops as the scheduler has decided. The caller must
// hold f.mu, which is released.
func (f *fetcher) unlockAndExecute(actions replica.FetchActions) {
	for lane, end := range actions.End {
		if c := &f.loops[lane]; end && c.cancel != nil {
			c.interrupted = true
			c.cancel()
		}
	}
	f.mu.Unlock()
	for lane, start := range actions.Start {
		if start {
			f.workers.Go(f.loops[lane].run)
		}
	}
}

// beginCall starts the timeout of a loop's next call, and returns the call's context. The caller
// must hold f.mu.
func (f *fetcher) beginCall(lane replica.FetchKind) context.Context {
	c := &f.loops[lane]
	c.pace = f.pace
	timeout := c.pace.Limit()
	if lane != replica.Ack {
		timeout += f.cfg.FetchWait
	}
	c.timedOut, c.interrupted = false, false
	c.renewContext(f.ctx)
	if c.timer == nil {
		c.timer = time.AfterFunc(timeout, func() { f.timeOutCall(c) })
	} else {
		c.timer.Reset(timeout)
	}
	return c.ctx
}

// renewContext creates a new context for the loop, unless the current one is still live.
func (c *fetchLoop) renewContext(nodeCtx context.Context) {
	if c.ctx == nil || c.ctx.Err() != nil {
		c.ctx, c.cancel = context.WithCancel(nodeCtx)
	}
}

// timeOutCall cancels a call whose timeout has expired.
func (f *fetcher) timeOutCall(c *fetchLoop) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.cancel != nil && c.ctx.Err() == nil {
		c.timedOut = true
		c.cancel()
	}
}

// stopLoop releases the resources of a loop that has no more work. The caller must hold f.mu.
func (f *fetcher) stopLoop(lane replica.FetchKind) {
	c := &f.loops[lane]
	if c.timer != nil { // nil if the loop's work was withdrawn before its first call
		c.timer.Stop()
	}
	if lane == replica.Ack {
		return // acks arrive one at a time, so keep the resources for the next
	}
	if c.cancel != nil {
		c.cancel()
	}
	c.ctx, c.cancel, c.round = nil, nil, nil
}

// sendFetch sends a round's request, decodes the response, and checks that it matches the request.
func (f *fetcher) sendFetch(ctx context.Context, r *fetchRound) ([][]byte, error) {
	x := &r.fetchBuffers
	w := x.head.Writer()
	x.req.Encode(&w)
	got, err := f.core.call(ctx, f.leader, Message{Kind: KindFetch, Head: x.head.Take(&w)})
	if err != nil || r.progress != progressSent {
		return nil, err
	}
	if err := x.resp.Decode(got.Head); err != nil {
		return nil, err
	}
	if rejected := x.resp.Err(); rejected != nil {
		return nil, rejected
	}
	if n := len(got.Data); n != 0 && n != len(x.resp.Partitions) || !x.req.Cold && !samePartitions(x.req.Partitions, x.resp.Partitions) {
		return nil, errResponseMismatch
	}
	return got.Data, nil
}

// partitionData returns the batches of the i-th partition of a response.
func partitionData(data [][]byte, i int) []byte {
	if len(data) == 0 {
		return nil // no partition has any
	}
	return data[i]
}

func samePartitions(requested []replica.FetchPartition, returned []replica.FetchAnswer) bool {
	if len(requested) != len(returned) {
		return false
	}
	for i := range requested {
		if requested[i].ID != returned[i].ID {
			return false
		}
	}
	return true
}

// After a fetch times out, the next ones ask for less data, and eventually get a longer timeout. A
// follower therefore catches up over any link that is faster than the write rate. Package pace
// implements the rule.

// recordThroughput adapts the pace to the size and latency of a response.
func (f *fetcher) recordThroughput(lane replica.FetchKind, data [][]byte, took time.Duration) {
	if lane == replica.Ack {
		return // acks carry no records
	}
	size := 0
	for _, d := range data {
		size += len(d)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	slow := f.pace.Slow()
	f.pace.Arrived(size, took)
	if slow && !f.pace.Slow() {
		f.logger.Info("fetches recovered", "broker", f.leader)
	}
}

// handleFetchError adapts the pace if a call timed out. A dead link says nothing about the right
// request size, so the leader must first respond to a ping. That also shows that the late response
// no longer occupies the link.
func (f *fetcher) handleFetchError(lane replica.FetchKind, err error) {
	c := &f.loops[lane]
	f.mu.Lock()
	if errors.Is(err, ErrUnreachable) {
		f.pace = pace.New(maxFetchBytes, f.cfg.CallTimeout) // the leader may come back on a different link
	}
	timedOut := c.timedOut && !c.interrupted && lane != replica.Ack
	if timedOut {
		c.renewContext(f.ctx)
	}
	ctx := c.ctx
	f.mu.Unlock()
	if !timedOut || !f.pingLeader(ctx) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pace != c.pace {
		return // the other loop also timed out, and has already adapted the pace
	}
	slow := f.pace.Slow()
	f.pace.TimedOut()
	if !slow {
		f.logger.Warn("fetch timed out; the next ones ask for less", "broker", f.leader,
			"bytes", f.pace.Bytes(), "limit", f.pace.Limit())
	}
}

// pingLeader pings the leader until it responds. It returns false if a ping fails other than by a
// timeout, or if ctx is canceled.
func (f *fetcher) pingLeader(ctx context.Context) bool {
	for ctx.Err() == nil {
		pingCtx, cancel := context.WithTimeout(ctx, f.cfg.CallTimeout)
		_, err := f.core.call(pingCtx, f.leader, Message{Kind: KindPing})
		cancel()
		switch {
		case err == nil:
			return true
		case !errors.Is(err, context.DeadlineExceeded):
			return false
		}
	}
	return false
}
