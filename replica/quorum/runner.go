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

// A runner is the state of the Run goroutine, which alone may access it. It owns the engine and is
// its [Host].
type runner struct {
	Applier
	q           *Quorum
	ctx         context.Context
	engine      *Engine
	senders     []*sender
	senderGroup sync.WaitGroup // counts the sender goroutines
	sendResults chan sendResult
	ticker      *time.Ticker // stopped while the engine needs no ticks
	ticking     bool
	wakeTimer   *time.Timer

	syncWatchdog *time.Timer // armed for the duration of each sync
	syncHung     bool        // a sync exceeded hungSyncThreshold, and the engine has not been notified yet

	pending     map[Token]chan<- requestResult
	completions []completion // results to deliver after the status has been published
}

var _ Host = (*runner)(nil)

// A completion is the result of the request with the given token.
type completion struct {
	token Token
	requestResult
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

func (r *runner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	r.ctx, r.sendResults, r.pending = ctx, make(chan sendResult), make(map[Token]chan<- requestResult)
	r.wakeTimer, r.ticker = time.NewTimer(time.Hour), time.NewTicker(time.Hour)
	r.wakeTimer.Stop()
	r.ticker.Stop()
	r.engine.Begin()
	err := r.drainWork()
	for err == nil && ctx.Err() == nil {
		dead := r.awaitInput()
		err = r.drainWork()
		if err == nil && dead != partition.NoBroker {
			// Process the dead leader's last messages before calling Gone. Processed later, they
			// would make it the leader again, and this voter would reject the others' vote
			// requests.
			r.engine.Gone(dead)
			err = r.drainWork()
		}
	}
	cancel()
	r.shutdown(err)
	r.q.markStopped()
	r.senderGroup.Wait()
	return errors.Join(err, r.engine.Close())
}

// awaitInput waits for one input and passes it to the engine, followed by any queued raft batches
// and proposals, so that one sync covers them all. It returns the ID of a broker that was reported
// to Gone, which the caller must pass to the engine, or NoBroker.
func (r *runner) awaitInput() (dead partition.BrokerID) {
	defer r.stopIdleSenders()
	dead = partition.NoBroker
	select {
	case <-r.ctx.Done():
		return dead
	case <-r.ticker.C:
		r.engine.Tick()
		r.engine.checkpointCommit()
	case <-r.wakeTimer.C:
		r.engine.Wake()
	case batch := <-r.q.inbox:
		r.engine.handleRaftBatch(batch)
	case req := <-r.q.proposals:
		r.startRequest(req)
	case req := <-r.q.requests:
		r.startRequest(req)
	case result := <-r.sendResults:
		r.engine.Answered(result.message, result.response, result.err)
	case dead = <-r.q.deadBrokers:
	}
	for range maxBatchedInputs {
		select {
		case batch := <-r.q.inbox:
			r.engine.handleRaftBatch(batch)
		case req := <-r.q.proposals:
			r.startRequest(req)
		default:
			return dead
		}
	}
	return dead
}

// startRequest passes req to the engine, and registers its caller if the result is pending.
func (r *runner) startRequest(req request) {
	token, err := req.start(r.engine)
	if err != nil || token == 0 {
		req.done <- requestResult{err: err}
		return
	}
	r.pending[token] = req.done
}

// drainWork calls Engine.Work until there is nothing left to do. It publishes the status before it
// delivers results, so that a caller never sees a status older than its result.
func (r *runner) drainWork() error {
	for {
		worked, err := r.engine.Work()
		if r.syncHung && err == nil {
			r.syncHung, worked = false, true
			r.engine.Late()
		}
		if needs := r.engine.NeedsTicks(); needs != r.ticking {
			r.ticking = needs
			r.ticker.Stop()
			if needs {
				r.ticker.Reset(r.engine.cfg.Tick)
			}
		}
		r.q.publishStatus(r.engine.Status())
		for _, c := range r.completions {
			r.pending[c.token] <- c.requestResult
			delete(r.pending, c.token)
		}
		r.completions = r.completions[:0]
		if err != nil || !worked {
			return err
		}
	}
}

// shutdown fails all pending requests with an unknown outcome, stops the timers and publishes the
// final status.
func (r *runner) shutdown(err error) {
	if err == nil {
		err = ErrClosed
	}
	for _, done := range r.pending {
		done <- requestResult{err: &outcomeUnknownError{err}}
	}
	r.wakeTimer.Stop()
	r.ticker.Stop()
	r.q.publishStatus(r.engine.Status().withoutLeader())
}

// Send implements [Host]. It queues m on the peer's sender, starting one if necessary.
func (r *runner) Send(m Message) bool {
	at := slices.IndexFunc(r.senders, func(s *sender) bool { return s.id == m.To && s.addr == m.Addr && s.raftID == m.toRaftID })
	if at < 0 {
		at = len(r.senders)
		s := &sender{id: m.To, addr: m.Addr, raftID: m.toRaftID, queue: make(chan Message, sendQueueLength)}
		r.senders = append(r.senders, s)
		r.senderGroup.Go(func() { r.q.runSender(r.ctx, s, r.sendResults) })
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
func (r *runner) stopIdleSenders() {
	now := time.Now()
	r.senders = slices.DeleteFunc(r.senders, func(s *sender) bool {
		idle := now.Sub(s.lastUsed) > senderIdleTimeout && len(s.queue) == 0
		if idle {
			close(s.queue)
		}
		return idle
	})
}

// Decided implements [Host].
func (r *runner) Decided(token Token, index log.Offset, err error) {
	r.completions = append(r.completions, completion{token, requestResult{index, err}})
}

// Wake implements [Host].
func (r *runner) Wake(after time.Duration) {
	if after < 0 {
		r.wakeTimer.Stop()
		return
	}
	r.wakeTimer.Reset(max(after, 1)) // use a positive delay, so that the timer has not already expired when it is set
}
