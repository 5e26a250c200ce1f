package produce

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

const (
	// sweepInterval is how often the dispatcher passes its slow attempts to goroutines. An attempt stays
	// with it for less than two intervals.
	sweepInterval = 50 * time.Millisecond

	// minDispatchedTimeout is the shortest timeout that cannot expire meanwhile.
	minDispatchedTimeout = 4 * sweepInterval
)

// A dispatcher is the sender of many partitions at once. When many SendSync calls wait, their batches have
// one or two records each, and a goroutine, a context and a timer per batch would cost more than its append.
//
// The dispatcher never waits, and handles only the common case: the client's own broker appends the batch
// to memory, or the batch shares a request to another leader, and is acknowledged soon. For anything else
// it starts the partition's ordinary sender, which knows about routing, timeouts, cancellation, retries
// and the callbacks of users.
type dispatcher struct {
	producer *Producer
	cluster  DispatchCluster // nil if the dispatcher is off

	mu       sync.Mutex // guards the fields below; held only briefly
	inbox    dispatcherInbox
	running  bool        // a goroutine is emptying the inbox
	timer    *time.Timer // requests the next sweep
	timerSet bool

	// The running goroutine owns these fields.
	spareInbox dispatcherInbox
	waiting    map[*dispatchedAttempt]struct{}
	lanes      lanes
	waveTimer  *time.Timer // ends the shortest wait of a lane
}

// A dispatcherInbox holds the events that have arrived since the dispatcher last took them.
type dispatcherInbox struct {
	queues   []*partitionQueue // their sender role has passed to the dispatcher
	finished []*dispatchedAttempt
	sweep    bool
	waveDue  bool // waveTimer has expired
}

// A dispatchedAttempt is the first attempt of a batch, which the dispatcher has started.
type dispatchedAttempt struct {
	sendAttempt
	queue *partitionQueue
	batch *batch
	began time.Time
	lane  *lane
	wait  func(context.Context) (partition.ProduceResponse, error)
}

// init prepares the dispatcher of p. It stays off if the producer lingers, if it compresses, which one
// goroutine could not do for all partitions, or if its senders wait for no fsync.
func (d *dispatcher) init(p *Producer) {
	d.producer = p
	d.lanes = make(lanes)
	if p.cfg.Linger == 0 && p.cfg.Compression == log.NoCompression && p.cfg.Acks != partition.AcksNone {
		d.cluster = p.cfg.Dispatch
	}
}

// tryTakeQueue passes the caller's sender role to the dispatcher if that is likely to pay, and reports
// whether it did.
func (d *dispatcher) tryTakeQueue(q *partitionQueue) bool {
	if d.cluster == nil || !d.producer.expectsBurst() || !d.cluster.CanStartAttempt(q.id) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inbox.queues = append(d.inbox.queues, q)
	d.ensureRunning()
	return true
}

// notifyFinished is called by the cluster once the result of a is ready.
func (d *dispatcher) notifyFinished(a *dispatchedAttempt) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inbox.finished = append(d.inbox.finished, a)
	d.ensureRunning()
}

// requestSweep is called by the timer, and when the producer aborts.
func (d *dispatcher) requestSweep() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.running && !d.timerSet {
		return // no attempt is waiting
	}
	d.timerSet = false
	d.inbox.sweep = true
	d.ensureRunning()
}

// ensureRunning starts the dispatcher's goroutine if there is none. The caller holds mu.
func (d *dispatcher) ensureRunning() {
	if !d.running {
		d.running = true
		go d.run()
	}
}

func (d *dispatcher) run() {
	stack.Grow()
	for in, ok := d.takeInbox(); ok; in, ok = d.takeInbox() {
		now := d.producer.clock.now()
		returned := d.producer.returnedSyncCalls.Load()
		for _, a := range in.finished {
			if !d.stopWaitingFor(a) { // a goroutine has taken it over
				a.lane.recordResponse(now, a.began, false)
				continue
			}
			if a.lane.isNear() {
				returned += int64(len(a.batch.callbackEntries))
			}
			if a.finish() {
				in.queues = append(in.queues, a.queue)
			}
			a.lane.recordResponse(now, a.began, a.resultClass == window.Written)
		}
		if in.sweep {
			d.sweep()
		}
		d.producer.yieldUntilReturned(returned)
		d.producer.yieldToBurst()
		in.queues = d.takeQueues(in.queues)
		d.addToLanes(now, in.queues)
		d.sendWave()
		clear(in.queues)
		clear(in.finished)
		d.spareInbox = dispatcherInbox{queues: in.queues[:0], finished: in.finished[:0]}
	}
}

// takeInbox returns the new events. If there are none, it returns false, and the goroutine must exit.
func (d *dispatcher) takeInbox() (dispatcherInbox, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) > 0 && !d.timerSet {
		d.setTimer()
	}
	in := d.inbox
	d.running = len(in.queues) > 0 || len(in.finished) > 0 || in.sweep || in.waveDue
	if d.running {
		d.inbox = d.spareInbox
	}
	return in, d.running
}

// takeQueues appends the queues that have arrived since takeInbox.
func (d *dispatcher) takeQueues(queues []*partitionQueue) []*partitionQueue {
	d.mu.Lock()
	defer d.mu.Unlock()
	queues = append(queues, d.inbox.queues...)
	clear(d.inbox.queues)
	d.inbox.queues = d.inbox.queues[:0]
	return queues
}

// setTimer schedules the next sweep. The caller holds mu.
func (d *dispatcher) setTimer() {
	d.timerSet = true
	if d.timer == nil {
		d.timer = time.AfterFunc(sweepInterval, d.requestSweep)
	} else {
		d.timer.Reset(sweepInterval)
	}
}

// stopWaitingFor reports whether a still belongs to the dispatcher, and gives it up.
func (d *dispatcher) stopWaitingFor(a *dispatchedAttempt) bool {
	_, waiting := d.waiting[a]
	delete(d.waiting, a)
	return waiting
}

// sweep gives a goroutine to each attempt that is slow, or to all if the producer has aborted.
func (d *dispatcher) sweep() {
	now, aborted := d.producer.clock.now(), d.producer.ctx.Err() != nil
	for a := range d.waiting {
		if aborted || now.Sub(a.began) >= sweepInterval {
			delete(d.waiting, a)
			go a.finishAsSender()
		}
	}
}

// sendNextBatch starts the delivery of the queue's next batch, or releases the sender role if there is none.
// It reports whether the dispatcher now waits for that batch.
func (d *dispatcher) sendNextBatch(now time.Time, q *partitionQueue, l *lane) (started bool) {
	b := q.nextBatch(false)
	if b == nil {
		return false
	}
	a := d.tryStartAttempt(now, q, b)
	if a == nil {
		go q.deliverBatchesFrom(b)
		return false
	}
	a.lane = l
	if d.waiting == nil {
		d.waiting = make(map[*dispatchedAttempt]struct{})
	}
	d.waiting[a] = struct{}{}
	return true
}

// tryStartAttempt starts the first attempt of b. It returns nil if nothing was written.
func (d *dispatcher) tryStartAttempt(now time.Time, q *partitionQueue, b *batch) *dispatchedAttempt {
	timeout := min(q.attemptTimeout(b), b.deadline.Sub(now))
	if !b.suitsDispatcher() || timeout < minDispatchedTimeout || q.abandonReason(now, b) != nil || q.mayBeIntercepted() {
		return nil
	}
	a := &dispatchedAttempt{timeout: timeout, queue: q, batch: b, began: now}
	data := b.encode(q.beginAttempt(b), log.NoCompression)
	a.wait = d.cluster.StartAttempt(q.newRequest(b, timeout), data, func() { d.notifyFinished(a) })
	if a.wait == nil {
		return nil
	}
	return a
}

// suitsDispatcher reports whether b is an ordinary batch that has not been sent, and only SendSync calls
// wait for it.
func (b *batch) suitsDispatcher() bool {
	if !b.isInWindow() || b.transaction != nil || b.pipelinedAttempt != nil || b.earlyEncodingDone != nil {
		return false
	}
	return !b.hasCallbacks()
}

// finish takes the attempt's result, which must be ready, and returns that of complete.
func (a *dispatchedAttempt) finish() bool {
	return a.complete(a.wait(context.Background()))
}

// finishAsSender waits for a slow attempt as long as its timeout and its records' contexts allow, and then
// delivers the rest of the queue.
func (a *dispatchedAttempt) finishAsSender() {
	q := a.queue
	remaining := a.timeout - q.producer.clock.now().Sub(a.began)
	resp, err := a.wait(q.attemptContexts.acquireContext(a.batch, max(remaining, 1)))
	q.attemptContexts.releaseContext()
	if a.complete(resp, err) {
		q.deliverRemainingBatches()
	}
}

// complete handles the attempt's result. If that is final, it notifies the receivers and returns true.
// Otherwise it passes the sender role to a goroutine, which retries.
func (a *dispatchedAttempt) complete(resp partition.ProduceResponse, err error) bool {
	q, b := a.queue, a.batch
	a.resp = resp
	a.resultClass = q.recordResponse(b, resp, err)
	q.endAttempt(b, &a.sendAttempt, a.began, err)
	if a.resultClass != window.Retry {
		q.reportOutcome(b, q.finalOutcome(b, &a.sendAttempt))
		return true
	}
	if a.timedOut && !b.allRecordsCanceled() {
		q.recordAttemptTimeout(b, a.timeout)
	}
	go q.deliverBatchesFrom(b)
	return false
}
