package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/starvation"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/connectivity"
	"github.com/samsalog/samsa/replica/internal/catchup"
)

// fetcher fetches all the partitions that this broker follows from one leader. The scheduler in
// package replica decides what to fetch and when. There are three fetch loops, for full fetches,
// incremental fetches and ack-only requests, and each has a goroutine only while it has work.
type fetcher struct {
	*sharedNodeState
	leader           partition.BrokerID
	requestBuildLock chan struct{} // semaphore: held while a request is being built

	mu               sync.Mutex // guards the fields below; held only briefly
	scheduler        *replica.FetchScheduler[*Replica]
	loops            [replica.Ack + 1]fetchLoop
	flushWait        flushWait        // of the full loop
	sessionFlushWait flushWait        // of the incremental loop
	adaptiveLimits   pace.Pace        // request size and timeout, adapted to the link to the leader
	copyPacer        catchup.Pacer    // sizes the full fetches that copy a backlog
	starvation       starvation.Guard // of full fetches
	lastPoll         *idle.Poll       // of the latest incremental fetch; nil if a full fetch has begun since
}

// followedReplica is the scheduler's handle for a replica.
type followedReplica = replica.ScheduledReplica[*Replica]

// fetchLoop is the state of one fetch loop and its request in flight.
type fetchLoop struct {
	ctx               context.Context    // covers a call and the backoff after it; reused until canceled; may be nil
	cancel            context.CancelFunc // cancels ctx
	timeoutTimer      *time.Timer        // cancels ctx when a call takes too long
	run               func()             // runs the loop
	fetchRound        *fetchRound        // reused between rounds; nil while the loop is stopped
	limitsAtCallStart pace.Pace          // the fetcher's adaptiveLimits when the current call began
	timedOut          bool               // the timer canceled the current call
	interrupted       bool               // the scheduler canceled the current call to start the next round
}

const (
	maxFetchBytes          = 8 << 20                     // per fetch
	maxPartitionFetchBytes = catchup.UsualPartitionBytes // per partition in a fetch, but see maxBacklogBytes

	// manyPartitions is the number of active partitions of a leader in another process from which
	// incremental fetches are cheaper than full ones.
	manyPartitions = 128
)

func newFetcher(c *sharedNodeState, leader partition.BrokerID) *fetcher {
	cfg := replica.FetchSchedulerConfig{
		Self: c.self, Wait: c.cfg.FetchWait, MaxBytes: maxFetchBytes, PartitionBytes: maxPartitionFetchBytes,
		Remote: !idle.IsUndisturbed(c.peers),
	}
	if cfg.Remote {
		cfg.ManyPartitions = manyPartitions
	}
	f := &fetcher{
		sharedNodeState: c, leader: leader, requestBuildLock: make(chan struct{}, 1), adaptiveLimits: pace.New(maxFetchBytes, c.cfg.CallTimeout),
		scheduler: replica.NewFetchScheduler[*Replica](cfg),
	}
	for kind := range f.loops {
		f.loops[kind].run = func() {
			stack.Grow()
			f.runFetchLoop(replica.FetchKind(kind))
		}
	}
	return f
}

// fetcherSet holds a fetcher for each leader that this broker follows or has followed.
type fetcherSet struct {
	*sharedNodeState
	lock     sync.Mutex // guards byLeader
	byLeader map[partition.BrokerID]*fetcher
}

// forLeader returns the fetcher for a leader, creating it if necessary.
func (s *fetcherSet) forLeader(leader partition.BrokerID) *fetcher {
	s.lock.Lock()
	defer s.lock.Unlock()
	f := s.byLeader[leader]
	if f == nil {
		f = newFetcher(s.sharedNodeState, leader)
		s.byLeader[leader] = f
	}
	return f
}

// addReplica starts fetching for a replica.
func (f *fetcher) addReplica(now time.Time, r *Replica) *followedReplica {
	f.mu.Lock()
	m, actions := f.scheduler.Follow(now, r.ID, r)
	f.unlockAndExecute(actions)
	return m
}

func (f *fetcher) removeReplica(m *followedReplica) {
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.Remove(m))
}

// fetchNow includes a replica in a full fetch that is sent at once.
func (f *fetcher) fetchNow(m *followedReplica) {
	f.mu.Lock()
	f.unlockAndExecute(f.scheduler.ForceFullFetch(m))
}

// ackFlushedOffset reports a replica's flushed offset to the leader.
// The caller must own the replica.
func (f *fetcher) ackFlushedOffset(r *Replica) {
	f.mu.Lock()
	fullWaits := f.flushWait.flushed(r)
	incrementalWaits := f.sessionFlushWait.flushed(r)
	f.unlockAndExecute(f.scheduler.Ack(r.fetchHandle, fullWaits || incrementalWaits || f.flushEveryAppend))
}

// unlockAndExecute interrupts and starts fetch loops as the scheduler has decided. The caller must
// hold f.mu, which is released.
func (f *fetcher) unlockAndExecute(actions replica.FetchActions) {
	for kind, end := range actions.End {
		if c := &f.loops[kind]; end && c.cancel != nil {
			c.interrupted = true
			c.cancel()
		}
	}
	f.mu.Unlock()
	for kind, start := range actions.Start {
		if start {
			f.workers.Go(f.loops[kind].run)
		}
	}
}

// beginFetchCall starts the timeout of a loop's next call, and returns the call's context. The
// caller must hold f.mu.
func (f *fetcher) beginFetchCall(kind replica.FetchKind) context.Context {
	c := &f.loops[kind]
	c.limitsAtCallStart = f.adaptiveLimits
	c.timedOut, c.interrupted = false, false
	c.renewContext(f.ctx)
	timeout := f.starvation.Timeout(c.limitsAtCallStart.Limit()) + f.slack()
	switch kind {
	case replica.Incremental:
		return c.ctx // see beginPoll
	case replica.Full:
		timeout += f.cfg.FetchWait
		f.lastPoll.Resume() // the next incremental fetch takes over the partitions that have become idle
		f.lastPoll = nil
	case replica.Ack:
	}
	if c.timeoutTimer == nil {
		c.timeoutTimer = time.AfterFunc(timeout, func() { f.cancelTimedOutCall(c) })
	} else {
		c.timeoutTimer.Reset(timeout)
	}
	return c.ctx
}

// beginPoll returns the context for the call of an incremental fetch, which the leader may park.
func (f *fetcher) beginPoll(r *fetchRound) *idle.Poll {
	f.mu.Lock()
	defer f.mu.Unlock()
	previous := f.lastPoll
	if full, _, _ := f.scheduler.Count(); full > 0 || len(r.req.Partitions) > 0 {
		previous = nil
	}
	timeout := f.loops[replica.Incremental].limitsAtCallStart.Limit() + f.cfg.FetchWait + f.slack()
	f.lastPoll = idle.NewPoll(r.ctx, timeout, f.peers.Undisturbed, previous)
	return f.lastPoll
}

// sendIncrementalFetch is sendFetch for an incremental fetch.
func (f *fetcher) sendIncrementalFetch(r *fetchRound) ([][]byte, error) {
	poll := f.beginPoll(r)
	data, err := f.sendFetch(poll, r)
	if poll.TimedOut() {
		f.cancelTimedOutCall(&f.loops[replica.Incremental])
	}
	poll.End(err == nil && len(r.resp.Partitions) == 0)
	r.sentAt = poll.SentAt(r.sentAt)
	return data, err
}

// renewContext creates a new context for the loop, unless the current one is still live.
func (c *fetchLoop) renewContext(nodeCtx context.Context) {
	if c.ctx == nil || c.ctx.Err() != nil {
		c.ctx, c.cancel = context.WithCancel(nodeCtx)
	}
}

// cancelTimedOutCall cancels a call whose timeout has expired.
func (f *fetcher) cancelTimedOutCall(c *fetchLoop) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.cancel != nil && c.ctx.Err() == nil {
		c.timedOut = true
		c.cancel()
	}
}

// stopLoop releases the resources of a loop that has no more work. The caller must hold f.mu.
func (f *fetcher) stopLoop(kind replica.FetchKind) {
	c := &f.loops[kind]
	if c.timeoutTimer != nil { // nil if the loop's work was withdrawn before its first call
		c.timeoutTimer.Stop()
	}
	if kind == replica.Ack {
		return // acks arrive one at a time, so keep the resources for the next
	}
	if c.cancel != nil {
		c.cancel()
	}
	c.ctx, c.cancel, c.fetchRound = nil, nil, nil
}

// sendFetch sends a round's request, decodes the response, and checks that it matches the request.
func (f *fetcher) sendFetch(ctx context.Context, r *fetchRound) ([][]byte, error) {
	x := &r.fetchBuffers
	w := x.encodeBuffer.Writer()
	x.req.Layout(w.Codec())
	got, err := f.sharedNodeState.callBroker(ctx, f.leader, Message{Kind: KindFetch, Head: x.encodeBuffer.Take(&w)})
	if err != nil || r.progress != fetchRequestSent {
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

// partitionBatches returns the batches of the i-th partition of a response.
func partitionBatches(data [][]byte, i int) []byte {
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

// recordThroughput adapts the request size and timeout to the size and latency of a response.
func (f *fetcher) recordThroughput(kind replica.FetchKind, data [][]byte, took time.Duration) {
	if kind == replica.Ack {
		return // acks carry no records
	}
	size := 0
	for _, d := range data {
		size += len(d)
	}
	f.recordTransfer(f.leader, size)
	f.mu.Lock()
	defer f.mu.Unlock()
	slow := f.adaptiveLimits.Slow()
	f.adaptiveLimits.Arrived(size, took)
	if slow && !f.adaptiveLimits.Slow() {
		f.logger.Info("fetches recovered", "broker", f.leader)
	}
}

// handleFetchError adapts the fetch size and timeout after a fetch has timed out. It first waits
// for the leader to respond to a ping, because a timeout caused by a broken connection does not
// mean that the fetch was too large. The ping also shows that the late fetch response is no longer
// using the connection's bandwidth.
func (f *fetcher) handleFetchError(kind replica.FetchKind, sent time.Time, err error) {
	c := &f.loops[kind]
	f.mu.Lock()
	if errors.Is(err, ErrUnreachable) {
		f.adaptiveLimits = pace.New(maxFetchBytes, f.cfg.CallTimeout) // the leader may come back on a different link
		f.starvation = starvation.Guard{}
	}
	failed := !c.interrupted && err != errNothingToFetch && kind != replica.Ack // a full fetch repeats an ack
	timedOut := c.timedOut && !c.interrupted && kind != replica.Ack
	if timedOut {
		c.renewContext(f.ctx)
	}
	ctx := c.ctx
	f.mu.Unlock()
	if failed {
		f.recordFetchFailure(f.leader, connectivity.Fetch{Sent: sent, IsIncremental: kind == replica.Incremental, TimedOut: timedOut})
	}
	if !timedOut || !f.pingLeader(ctx) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if kind == replica.Full { // a partition that falls behind leaves the ISR, and then uses this loop
		f.starvation.TimedOut(f.cfg.CallTimeout / 8) // starts low, so that random loss has little effect
	}
	if f.adaptiveLimits != c.limitsAtCallStart {
		return // the other loop also timed out, and has already adapted the limits
	}
	slow := f.adaptiveLimits.Slow()
	f.adaptiveLimits.TimedOut()
	if !slow {
		f.logger.Warn("fetch timed out; the next ones ask for less", "broker", f.leader,
			"bytes", f.adaptiveLimits.Bytes(), "limit", f.adaptiveLimits.Limit())
	}
}

// extraTimeout returns how much longer than usual a fetch may take on this link.
func (f *fetcher) extraTimeout() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.starvation.Timeout(f.adaptiveLimits.Limit()) - f.cfg.CallTimeout
}

// minPingInterval spaces out the pings if the transport reports timeouts without waiting.
const minPingInterval = 100 * time.Millisecond

// pingLeader pings the leader until it responds. It returns false if a ping fails other than by a
// timeout, or if ctx is canceled.
func (f *fetcher) pingLeader(ctx context.Context) bool {
	for ctx.Err() == nil {
		sent := time.Now()
		pingCtx, cancel := context.WithTimeout(ctx, f.callTimeout())
		_, err := f.sharedNodeState.callBroker(pingCtx, f.leader, Message{Kind: KindPing})
		cancel()
		switch {
		case err == nil:
			return true
		case !errors.Is(err, context.DeadlineExceeded):
			return false
		}
		sleep.For(ctx, minPingInterval-time.Since(sent))
	}
	return false
}
