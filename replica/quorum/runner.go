package quorum

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// maxBatchedInputs is the number of additional raft batches and proposals that Run passes to the
// engine before it syncs their entries together.
const maxBatchedInputs = 256

// An engineRunner is the state of the Run goroutine, which alone may access it. It owns the engine
// and is its [Host].
type engineRunner struct {
	Applier
	quorum           *Quorum
	ctx              context.Context
	engine           *Engine
	senders          []*peerSender
	senderGoroutines sync.WaitGroup // counts the sender goroutines
	sendResults      chan sendResult
	ticker           *time.Ticker // stopped while the engine needs no ticks
	tickerRunning    bool
	mayFound         bool      // the directory belonged to no cluster at the start, and no founding has been recorded
	tickedAhead      bool      // the ticker's next tick has been taken already
	reliableSince    time.Time // the start, or the latest failed call
	quiescence       quiescence
	wakeTimer        *time.Timer
	scrubTimer       *time.Timer
	guardEnded       <-chan time.Time // fires once, after secondClusterGuardPeriod

	syncWatchdog *time.Timer // armed for the duration of each sync
	diskSyncHung bool        // a sync exceeded hungSyncThreshold, and the engine has not been notified yet
	slowVotesDue time.Time   // see extendElectionAfterSlowWrite
	lastTick     time.Time

	pendingRequests   map[Token]chan<- engineRequestResult
	completedRequests []completedRequest // results to deliver after the status has been published
}

var _ Host = (*engineRunner)(nil)

// A completedRequest is the result of the request with the given token.
type completedRequest struct {
	token Token
	engineRequestResult
}

// Run takes part in the quorum until ctx is done, and then returns nil. It returns an error if the
// disk fails or an invariant is violated, which takes this voter offline. By the time it returns,
// all its goroutines have exited and the files are closed. Run may be called only once.
//
// If a disk operation is hung when ctx is done, Run waits for it. Pending and new requests do not
// wait: they fail immediately.
func (q *Quorum) Run(ctx context.Context) error {
	if !q.started.CompareAndSwap(false, true) {
		return ErrClosed
	}
	defer context.AfterFunc(ctx, q.markStopped)()
	return q.runner.run(ctx)
}

func (r *engineRunner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	r.ctx, r.sendResults, r.pendingRequests = ctx, make(chan sendResult), make(map[Token]chan<- engineRequestResult)
	r.wakeTimer, r.ticker = time.NewTimer(time.Hour), time.NewTicker(time.Hour)
	r.wakeTimer.Stop()
	r.ticker.Stop()
	r.guardEnded = time.After(secondClusterGuardPeriod)
	r.scrubTimer = time.NewTimer(scrubInterval) // Open has just read all files
	r.reliableSince = time.Now()
	r.engine.Begin()
	err := r.drainEngineWork()
	for err == nil && ctx.Err() == nil {
		dead := r.awaitInput()
		err = r.drainEngineWork()
		if err == nil && dead != partition.NoBroker {
			// Process the dead leader's last messages before calling Gone. Processed later, they
			// would make it the leader again, and this voter would reject the others' vote
			// requests.
			r.engine.Gone(dead)
			err = r.drainEngineWork()
		}
	}
	cancel()
	r.shutdown(err)
	r.quorum.markStopped()
	r.senderGoroutines.Wait()
	r.engine.scrub(isCorruptOrMissing)
	return errors.Join(r.engine.err, r.engine.Close())
}

// awaitInput waits for one input and passes it to the engine, followed by any queued raft batches
// and proposals, so that one sync covers them all. It returns the ID of a broker that was reported
// to Gone, which the caller must pass to the engine, or NoBroker.
func (r *engineRunner) awaitInput() (dead partition.BrokerID) {
	defer r.stopIdleSenders()
	dead = partition.NoBroker
	select {
	case <-r.ctx.Done():
		return dead
	case <-r.ticker.C:
		if r.tickedAhead {
			r.tickedAhead = false
		} else if !r.awaitsSlowVotes() && !r.skipsTickWhileBusy() && !r.quiesceAsLeader() {
			r.tick()
			r.tickAheadIfSettled()
		}
	case <-r.quiescence.ended:
		r.endQuiescence()
		if r.engine.status.Leading {
			r.tick() // the one that was left out
		}
	case <-r.wakeTimer.C:
		r.endQuiescence()
		r.engine.Wake()
	case <-r.scrubTimer.C: // changes no raft state, so quiescence lasts
		r.scrubTimer.Reset(r.engine.scrub(isUnusable))
	case <-r.guardEnded:
		r.engine.endSecondClusterGuard()
	case batch := <-r.quorum.incomingRaftBatches:
		r.handleRaftBatch(batch)
	case req := <-r.quorum.proposals:
		r.startRequest(req)
	case req := <-r.quorum.requests:
		r.startRequest(req)
	case result := <-r.sendResults:
		r.endQuiescence()
		if result.err != nil {
			r.reliableSince = time.Now()
		}
		r.engine.Answered(result.message, result.response, result.err)
	case dead = <-r.quorum.deadBrokers:
		r.endQuiescence()
	}
	for range maxBatchedInputs {
		select {
		case batch := <-r.quorum.incomingRaftBatches:
			r.handleRaftBatch(batch)
		case req := <-r.quorum.proposals:
			r.startRequest(req)
		default:
			return dead
		}
	}
	return dead
}

func (r *engineRunner) tick() {
	r.engine.Tick()
	r.engine.checkpointCommitIndex()
	r.countSettledTick()
}

func (r *engineRunner) handleRaftBatch(batch raftBatch) {
	r.endQuiescence()
	r.engine.handleRaftBatch(batch)
}

// startRequest passes req to the engine, and registers its caller if the result is pending.
func (r *engineRunner) startRequest(req engineRequest) {
	r.endQuiescence()
	token, err := req.start(r.engine)
	if err != nil || token == 0 {
		req.done <- engineRequestResult{err: err}
		return
	}
	r.pendingRequests[token] = req.done
}

// drainEngineWork calls Engine.Work until there is nothing left to do. It publishes the status
// before it delivers results, so that a caller never sees a status older than its result.
func (r *engineRunner) drainEngineWork() error {
	for {
		began := time.Now()
		r.recordFounding()
		worked, err := r.engine.Work()
		r.extendElectionAfterSlowWrite(began)
		if r.diskSyncHung && err == nil {
			r.diskSyncHung, worked = false, true
			r.engine.Late()
		}
		if needs := r.engine.NeedsTicks() && r.quiescence.end == nil; needs != r.tickerRunning {
			r.tickerRunning = needs
			r.ticker.Stop()
			if needs {
				r.ticker.Reset(r.engine.cfg.Tick)
			}
		}
		if r.engine.status.Damage != "" && r.quorum.Status().Damage == "" {
			r.scrubTimer.Reset(scrubRetryInterval) // the engine may have found it between two daily scrubs
		}
		r.quorum.publishStatus(r.engine.Status())
		for _, c := range r.completedRequests {
			r.pendingRequests[c.token] <- c.engineRequestResult
			delete(r.pendingRequests, c.token)
		}
		r.completedRequests = r.completedRequests[:0]
		if err != nil || !worked {
			return err
		}
	}
}

// shutdown fails all pending requests with an unknown outcome, stops the timers and publishes the
// final status.
func (r *engineRunner) shutdown(err error) {
	if err == nil {
		err = ErrClosed
	}
	for _, done := range r.pendingRequests {
		done <- engineRequestResult{err: &outcomeUnknownError{err}}
	}
	r.endQuiescence()
	r.wakeTimer.Stop()
	r.scrubTimer.Stop()
	r.ticker.Stop()
	r.quorum.publishStatus(r.engine.Status().withoutLeader())
}

// Send implements [Host]. It queues m on the peer's sender, starting one if necessary.
func (r *engineRunner) Send(m Message) bool {
	at := slices.IndexFunc(r.senders, func(s *peerSender) bool { return s.id == m.To && s.addr == m.Addr && s.raftID == m.toRaftID })
	if at < 0 {
		at = len(r.senders)
		s := &peerSender{id: m.To, addr: m.Addr, raftID: m.toRaftID, queue: make(chan Message, sendQueueLength)}
		r.senders = append(r.senders, s)
		r.senderGoroutines.Go(func() { r.quorum.runSender(r.ctx, s, r.sendResults) })
	}
	r.senders[at].lastUsed = time.Now()
	select {
	case r.senders[at].queue <- m:
		return true
	default:
		return false
	}
}

// stopIdleSenders stops the senders that have been unused for senderIdleTimeout.
func (r *engineRunner) stopIdleSenders() {
	now := time.Now()
	r.senders = slices.DeleteFunc(r.senders, func(s *peerSender) bool {
		idle := now.Sub(s.lastUsed) > senderIdleTimeout && len(s.queue) == 0
		if idle {
			close(s.queue)
		}
		return idle
	})
}

// Decided implements [Host].
func (r *engineRunner) Decided(token Token, index log.Offset, err error) {
	r.completedRequests = append(r.completedRequests, completedRequest{token, engineRequestResult{index, err}})
}

// Wake implements [Host].
func (r *engineRunner) Wake(after time.Duration) {
	if after < 0 {
		r.wakeTimer.Stop()
		return
	}
	r.wakeTimer.Reset(max(after, 1)) // use a positive delay, so that the timer has not already expired when it is set
}
