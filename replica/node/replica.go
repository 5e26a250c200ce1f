package node

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
)

// A Replica is this broker's copy of one partition: a queue and an active bit.
type Replica struct {
	local.Copy
	shared *shared

	// These fields are the owner's. The caller that performs an op owns the replica.
	fetcher  *fetcher  // of its leader, while it follows
	followed *followed // what it is there
	removals []*removal
	served   []queued // room for the next queue
	crowd    crowd
	carrier  *carrier  // of the producer whose batch is being appended; nil once the producer has the parked fetches
	refused  time.Time // when it last logged a refused write
	waits    time.Time // when it last logged refused records of its leader

	due      atomic.Bool // it is in the node's dueList
	trimming atomic.Bool // a worker removes what lies below the leader's start

	ctx     context.Context // ends with it
	end     context.CancelFunc
	tidying chan struct{} // room for one: held while something writes to its directory beside the log's owner
	saving  chan struct{} // semaphore: held while the arrivals file is written

	mu     sync.Mutex // guards queue and active; held for a few instructions only
	queue  []queued
	active bool
}

// An op is one thing for a replica's owner to do.
type op interface {
	perform(r *Replica, now time.Time)
}

func newReplica(s *shared, f datadir.Found) *Replica {
	r := &Replica{shared: s, tidying: make(chan struct{}, 1), saving: make(chan struct{}, 1)}
	r.Init(local.Config{
		Self: s.self, Lag: s.cfg.syncLag(), Unfetched: s.cfg.ReplicaLag, Dir: s.dir, Eager: s.eager,
	}, host{r}, f)
	r.ctx, r.end = context.WithCancel(s.ctx)
	return r
}

// A queued is an op that waits for the owner.
type queued struct {
	op
	done chan<- struct{} // is told when it has been performed; nil: no caller waits for that
}

// do performs one op now if the replica is idle, and else leaves it to the owner.
func (r *Replica) do(o op) {
	if r.enqueue(queued{op: o}) {
		r.own(time.Now(), o)
	}
}

// await performs one op now if the replica is idle. Otherwise it waits until the owner has
// performed it. The caller has just looked at the clock. It keeps done, which has room for one,
// for this alone. Most callers find the replica idle and have no use for done. If giveUp closes
// before the op is performed, await returns false. Then the op belongs to the owner, whose disk
// may not answer. giveUp may be nil.
func (r *Replica) await(now time.Time, o op, done chan struct{}, giveUp <-chan struct{}) bool {
	if r.enqueue(queued{o, done}) {
		r.own(now, o)
		return true
	}
	select {
	case <-done:
		return true
	case <-giveUp:
		return false
	}
}

// own performs the op with which the caller has become the owner.
func (r *Replica) own(now time.Time, o op) {
	o.perform(r, now)
	r.settle()
	if !r.shared.eager && r.mayBlock() {
		r.shared.workers.Go(r.drain) // the caller has a time limit, and the disk may have none
		return
	}
	// Ops that came meanwhile are served here, once, because a goroutine costs more than most
	// ops. If there are more after that, a worker goes on in the caller's place.
	if r.serveQueue() && r.waited() {
		r.shared.workers.Go(r.drain)
	}
}

// mayBlock reports whether an op in the queue may have to wait for the disk.
func (r *Replica) mayBlock() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.queue, func(q queued) bool {
		switch o := q.op.(type) {
		case *produceOp:
			return o.mayBlock(r)
		case *ledAppend:
			return o.o.mayBlock(r)
		case *fetchedOp, *requestOp, quickOp, tickOp:
			return false
		}
		return true
	})
}

// enqueue reports whether the caller is now the owner; then q is not queued.
func (r *Replica) enqueue(q queued) (owner bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active {
		r.queue = append(r.queue, q)
		return false
	}
	r.active = true
	return true
}

// waited reports whether there is work in the queue; if not the ownership is given up.
func (r *Replica) waited() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active = len(r.queue) > 0
	return r.active
}

// serveQueue performs the ops that are in the queue. It is false if there were none, and
// the ownership was given up.
func (r *Replica) serveQueue() bool {
	r.mu.Lock()
	work := r.queue
	r.active = len(work) > 0
	if r.active {
		r.queue = r.served[:0]
	}
	r.mu.Unlock()
	if len(work) == 0 {
		return false
	}
	now := time.Now()
	for _, q := range work {
		q.perform(r, now)
		if q.done != nil {
			q.done <- struct{}{} // from now on the op may be in other hands
		}
	}
	r.settle()
	clear(work)
	r.served = work
	return true
}

func (r *Replica) drain() {
	for r.serveQueue() {
	}
}

// settle answers the callers that have what they wait for. If time may change something, it
// makes the replica due. It follows each op.
func (r *Replica) settle() {
	r.AnswerProducers()
	if len(r.removals) > 0 {
		r.answerRemovals()
	}
	r.WakeParked()
	if r.Leader != nil && !r.due.Load() && r.Leader.NeedsTick() {
		r.comeDue()
	}
}

func (r *Replica) name() string { return dirName(r.Topic.Name, r.ID.Partition) }

// An ownedOp is something else for the owner to do. It may have to wait for the disk.
type ownedOp func(now time.Time)

func (o ownedOp) perform(_ *Replica, now time.Time) { o(now) }

// A quickOp never waits for the disk.
type quickOp func()

func (o quickOp) perform(*Replica, time.Time) { o() }

// run has the owner do something, and waits for that.
func (r *Replica) run(do func(now time.Time)) {
	done := make(chan struct{})
	r.do(ownedOp(func(now time.Time) {
		defer close(done)
		do(now)
	}))
	<-done
}

// tickOp looks at the time, because a follower may lag, or a message may have to be sent again.
type tickOp struct{}

func (tickOp) perform(r *Replica, now time.Time) {
	if r.Leader != nil && r.Leader.NeedsTick() {
		r.Step(now, replica.Tick{})
	}
}
