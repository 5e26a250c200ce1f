package multiproduce

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

// Linger is how long a result waits for those of the other parts (rule M2).
const Linger = 3 * time.Millisecond

// A request is the leader's state of one [Request]. One goroutine at a time owns it. Others only
// call setResult and markReady.
type request struct {
	parts        []leaderPart
	unreported   int // parts that are neither reported nor canceled
	lastDeadline time.Time
	wake         chan struct{} // signaled when the first and the last of those become ready

	mu    sync.Mutex // guards the fields below, and each part's state and result
	ready int        // parts in state partReady
	busy  int        // parts in state partBusy
}

type partState int

const (
	partBusy  partState = iota
	partReady           // its result can be taken without waiting
	partEnded           // reported or canceled
)

type leaderPart struct {
	req      partition.ProduceRequest
	deadline time.Time // zero once it has expired
	state    partState
	result   Result

	wait         func(context.Context) partition.Code // set if TryProduce has appended the batch
	cancelWorker context.CancelFunc                   // set if a goroutine handles the part
}

func newRequest(req Request) *request {
	n := len(req.Parts)
	r := &request{parts: make([]leaderPart, n), unreported: n, busy: n, wake: make(chan struct{}, 1)}
	now := time.Now()
	for i, part := range req.Parts {
		timeout := time.Duration(part.TimeoutMs) * time.Millisecond
		if timeout <= 0 || timeout > pace.Longest {
			timeout = pace.Longest
		}
		deadline := now.Add(timeout)
		if deadline.After(r.lastDeadline) {
			r.lastDeadline = deadline
		}
		r.parts[i].req = part
		r.parts[i].deadline = deadline
	}
	return r
}

// tryAppend appends a part on the calling goroutine if that needs no waiting, and reports whether it did.
func (r *request) tryAppend(appender Appender, i int, batch log.Batch) bool {
	part := &r.parts[i]
	part.result.ProduceResponse, part.wait = appender.TryProduce(part.req, batch, func() { r.markReady(i) })
	return part.wait != nil
}

// setResult completes a part that tryAppend has not taken.
func (r *request) setResult(i int, resp partition.ProduceResponse, denial string) {
	r.parts[i].result = Result{ProduceResponse: resp, Denial: denial}
	r.markReady(i)
}

func (r *request) markReady(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.parts[i].state != partBusy {
		return
	}
	r.parts[i].state = partReady
	r.ready++
	r.busy--
	if r.ready == 1 || r.busy == 0 {
		chans.Notify(r.wake)
	}
}

func (r *request) counts() (ready, busy int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready, r.busy
}

// awaitResults returns the next results by rule M2, or those that are ready when ctx ends.
func (r *request) awaitResults(ctx context.Context) []Result {
	timer := time.NewTimer(r.expireParts())
	defer timer.Stop()
	lingering := false
	for ready, busy := r.counts(); busy > 0; ready, busy = r.counts() {
		if ready > 0 && !lingering {
			lingering = true
			timer.Reset(Linger)
		}
		select {
		case <-r.wake:
		case <-timer.C:
			if lingering {
				return r.takeResults()
			}
			timer.Reset(r.expireParts())
		case <-ctx.Done():
			return r.takeResults()
		}
	}
	return r.takeResults()
}

// expireParts ends the waits whose timeout has expired, and returns the time until the next one does.
func (r *request) expireParts() (next time.Duration) {
	now := time.Now()
	next = pace.Longest
	for i := range r.parts {
		part := &r.parts[i]
		if part.deadline.IsZero() {
			continue
		}
		if remaining := part.deadline.Sub(now); remaining > 0 {
			next = min(next, remaining)
			continue
		}
		part.deadline = time.Time{}
		if part.cancelWorker != nil {
			part.cancelWorker() // it sets the result
		} else {
			r.markReady(i)
		}
	}
	return next
}

// takeResults ends the parts that are ready.
func (r *request) takeResults() []Result {
	ready, _ := r.counts()
	results := make([]Result, 0, ready)
	for i := range r.parts {
		if r.endPart(i, true) {
			result := r.parts[i].result
			result.Part = i
			results = append(results, result)
		}
	}
	return results
}

// cancelAllExcept ends the parts that keep does not list, without reporting them.
func (r *request) cancelAllExcept(keep []int) {
	var kept [MaxParts]bool
	for _, i := range keep {
		kept[i] = true
	}
	for i := 0; i < len(r.parts) && r.unreported > 0; i++ {
		if !kept[i] {
			r.endPart(i, false)
		}
	}
}

// endPart releases a part, and reports whether it did. With onlyIfReady, the part then has its result.
func (r *request) endPart(i int, onlyIfReady bool) bool {
	part := &r.parts[i]
	r.mu.Lock()
	switch {
	case part.state == partReady:
		r.ready--
	case part.state == partBusy && !onlyIfReady:
		r.busy--
	default:
		r.mu.Unlock()
		return false
	}
	part.state = partEnded
	r.mu.Unlock()

	r.unreported--
	if part.wait != nil {
		part.result.Code = part.wait(endedContext) // TimedOut, unless the result has arrived
	}
	if part.cancelWorker != nil {
		part.cancelWorker()
	}
	return true
}

// endedContext makes a wait return at once.
var endedContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()
