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

// inARow is how many messages and proposals are taken before their entries are
// synced, all at once.
const inARow = 256

// A runner is what Run owns: the engine, and what this needs of its [Host]. Only Run touches it.
type runner struct {
	Applier
	q       *Quorum
	ctx     context.Context
	engine  *Engine
	senders []*sender
	running sync.WaitGroup // the senders
	reports chan report
	ticker  *time.Ticker // stopped while time has no meaning
	ticking bool
	wake    *time.Timer

	lapse *time.Timer // runs while a sync does
	hung  bool        // a sync has taken longer than hangs since the engine was told

	waiting map[Token]chan<- outcome
	decided []decision // to be told once the status is published
}

var _ Host = (*runner)(nil)

// A decision is what became of a request.
type decision struct {
	token Token
	outcome
}

// Run takes part in the quorum until ctx ends, and then returns nil. It returns
// an error if the disk fails or an invariant breaks: this voter is then offline.
// When it returns, all that it started has ended, and the files are closed. It is
// called once.
//
// If the disk does not answer when ctx ends, Run waits for it. Callers of the quorum do not
// wait: they get an error at once.
func (q *Quorum) Run(ctx context.Context) error {
	if !q.running.CompareAndSwap(false, true) {
		return ErrClosed
	}
	defer context.AfterFunc(ctx, q.end)()
	return q.runner.run(ctx)
}

func (r *runner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	r.ctx, r.reports, r.waiting = ctx, make(chan report), make(map[Token]chan<- outcome)
	r.wake, r.ticker = time.NewTimer(time.Hour), time.NewTicker(time.Hour)
	r.wake.Stop()
	r.ticker.Stop()
	r.engine.Begin()
	err := r.work()
	for err == nil && ctx.Err() == nil {
		dead := r.turn()
		err = r.work()
		if err == nil && dead != partition.NoBroker {
			// The last messages of the dead leader come first. After this call they would
			// bring the leader back, and this voter would refuse its vote to the others.
			r.engine.Gone(dead)
			err = r.work()
		}
	}
	cancel()
	r.end(err)
	r.q.end()
	r.running.Wait()
	return errors.Join(err, r.engine.Close())
}

// turn waits for something to happen, and hands it to the engine with all that has
// come with it, so that one sync serves all of it. It returns a voter that was found dead, of
// which the engine does not know yet, or NoBroker.
func (r *runner) turn() (dead partition.BrokerID) {
	defer r.sweep()
	dead = partition.NoBroker
	select {
	case <-r.ctx.Done():
		return dead
	case <-r.ticker.C:
		r.engine.Tick()
		r.engine.checkpointCommit()
	case <-r.wake.C:
		r.engine.Wake()
	case p := <-r.q.inbox:
		r.engine.receive(p)
	case req := <-r.q.proposals:
		r.start(req)
	case req := <-r.q.requests:
		r.start(req)
	case rep := <-r.reports:
		r.engine.Answered(rep.message, rep.answer, rep.err)
	case dead = <-r.q.gone:
	}
	for range inARow {
		select {
		case p := <-r.q.inbox:
			r.engine.receive(p)
		case req := <-r.q.proposals:
			r.start(req)
		default:
			return dead
		}
	}
	return dead
}

// start hands the engine a request.
func (r *runner) start(req request) {
	token, err := req.start(r.engine)
	if err != nil || token == 0 {
		req.done <- outcome{err: err}
		return
	}
	r.waiting[token] = req.done
}

// work has the engine do what is to be done. The status is published before
// anybody is told of what it follows from.
func (r *runner) work() error {
	for {
		worked, err := r.engine.Work()
		if r.hung && err == nil {
			r.hung, worked = false, true
			r.engine.Late()
		}
		if needs := r.engine.NeedsTicks(); needs != r.ticking {
			r.ticking = needs
			r.ticker.Stop()
			if needs {
				r.ticker.Reset(r.engine.cfg.Tick)
			}
		}
		r.q.publish(r.engine.Status())
		for _, d := range r.decided {
			r.waiting[d.token] <- d.outcome
			delete(r.waiting, d.token)
		}
		r.decided = r.decided[:0]
		if err != nil || !worked {
			return err
		}
	}
}

// end tells all waiting callers that Run is over.
func (r *runner) end(err error) {
	if err == nil {
		err = ErrClosed
	}
	for _, done := range r.waiting {
		done <- outcome{err: &unknownError{err}}
	}
	r.wake.Stop()
	r.ticker.Stop()
	r.q.publish(r.engine.Status().retired())
}

// Send implements [Host]. It leaves a message with a sender, and starts one if there is none yet.
func (r *runner) Send(m Message) bool {
	at := slices.IndexFunc(r.senders, func(s *sender) bool { return s.id == m.To && s.addr == m.Addr && s.voter == m.raft })
	if at < 0 {
		at = len(r.senders)
		s := &sender{id: m.To, addr: m.Addr, voter: m.raft, queue: make(chan Message, queueLength)}
		r.senders = append(r.senders, s)
		r.running.Go(func() { r.q.deliver(r.ctx, s, r.reports) })
	}
	r.senders[at].used = time.Now()
	select {
	case r.senders[at].queue <- m:
		return true
	default:
		return false
	}
}

// sweep ends the senders that are of no use any more.
func (r *runner) sweep() {
	now := time.Now()
	r.senders = slices.DeleteFunc(r.senders, func(s *sender) bool {
		idle := now.Sub(s.used) > idleSender && len(s.queue) == 0
		if idle {
			close(s.queue)
		}
		return idle
	})
}

// Decided implements [Host].
func (r *runner) Decided(token Token, index log.Offset, err error) {
	r.decided = append(r.decided, decision{token, outcome{index, err}})
}

// Wake implements [Host].
func (r *runner) Wake(after time.Duration) {
	if after < 0 {
		r.wake.Stop()
		return
	}
	r.wake.Reset(max(after, 1)) // one that has run out when it is set is no wait
}
