package multiproduce

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// The memory budget of a broker (rule M6), and what is charged to it. The transport accounts for the
// batches only until the first response.
const (
	maxBudgetBytes = 32 << 20
	partBytes      = 1 << 10  // until the whole request has ended
	workerBytes    = 16 << 10 // plus the batch, while a goroutine handles the part
)

// An Appender is the broker's node.
type Appender interface {
	// TryProduce never waits; see cluster.BufferedAppender.
	TryProduce(req partition.ProduceRequest, batch log.Batch, notify func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code)
	// Produce returns soon after ctx ends, and does not retain the batch.
	Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) partition.ProduceResponse
}

// An Authorizer checks the parts of one caller.
type Authorizer struct {
	// Check returns OK if the part is allowed.
	Check func(context.Context, partition.ProduceRequest) (code partition.Code, denial string)
	// MayBlock is set if Check calls the application, whose delay for one topic must not affect others.
	MayBlock bool
}

// A Leader serves the requests to one broker. It is safe for concurrent use.
type Leader struct {
	appender    Appender
	budgetBytes int64
	usedBytes   atomic.Int64

	mu      sync.Mutex // guards the fields below
	pending map[Ticket]parkedRequest
	closed  bool
}

// A parkedRequest has pending parts, and no handler.
type parkedRequest struct {
	request *request
	expiry  *time.Timer
}

// NewLeader returns the Leader for a process with the given bytes of memory. It must be closed.
func NewLeader(appender Appender, processMemory int64) *Leader {
	return &Leader{
		appender:    appender,
		budgetBytes: maxBudgetBytes / int64(sysmem.BudgetDivisor(processMemory)),
		pending:     make(map[Ticket]parkedRequest),
	}
}

// Produce serves a [Request]. Pending parts outlive ctx, but keep its values.
func (l *Leader) Produce(ctx context.Context, req Request, batches [][]byte, auth Authorizer) Response {
	if !isWellFormed(req, batches) {
		return rejectAll(req, partition.Malformed)
	}
	if !l.reserve(len(req.Parts) * partBytes) {
		return rejectAll(req, partition.NotAttempted)
	}
	r := newRequest(req)
	for i, part := range req.Parts {
		if auth.MayBlock {
			l.startWorker(ctx, r, i, batches[i], auth)
			continue
		}
		if code, denial := auth.Check(ctx, part); code != partition.OK {
			r.setResult(i, partition.ProduceResponse{Code: code}, denial)
			continue
		}
		if !r.tryAppend(l.appender, i, batches[i]) {
			l.startWorker(ctx, r, i, batches[i], auth)
		}
	}
	return l.respond(ctx, r)
}

// isWellFormed checks the part of rule M5 that the decoder does not.
func isWellFormed(req Request, batches [][]byte) bool {
	if len(batches) != len(req.Parts) {
		return false
	}
	named := make(map[partition.ID]bool, len(req.Parts))
	size := 0
	for i, part := range req.Parts {
		named[part.ID] = true
		size += len(batches[i])
	}
	return len(named) == len(req.Parts) && size <= MaxBytes
}

func rejectAll(req Request, code partition.Code) Response {
	results := make([]Result, len(req.Parts))
	for i := range results {
		results[i].Part = i
		results[i].Code = code
	}
	return Response{Results: results}
}

// startWorker gives a goroutine to a part that may have to wait before its append. A fixed pool would
// not do, because the partitions of a hung disk could occupy all of it.
func (l *Leader) startWorker(ctx context.Context, r *request, i int, batch log.Batch, auth Authorizer) {
	cost := workerBytes + len(batch)
	if !l.reserve(cost) {
		r.setResult(i, partition.ProduceResponse{Code: partition.NotAttempted}, "")
		return
	}
	part := &r.parts[i]
	ctx, part.cancelWorker = context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		stack.Grow()
		var resp partition.ProduceResponse
		var denial string
		if auth.MayBlock {
			resp.Code, denial = auth.Check(ctx, part.req)
		}
		if resp.Code == partition.OK {
			resp = l.appender.Produce(ctx, part.req, batch)
		}
		l.release(cost)
		r.setResult(i, resp, denial)
	}()
}

// Await serves an [AwaitRequest]. The response to an unknown ticket is empty.
func (l *Leader) Await(ctx context.Context, req AwaitRequest) Response {
	r := l.unpark(req.Ticket)
	if r == nil {
		return Response{}
	}
	r.cancelAllExcept(req.Parts)
	return l.respond(ctx, r)
}

// respond waits for results, and then parks or ends r.
func (l *Leader) respond(ctx context.Context, r *request) Response {
	resp := Response{Results: r.awaitResults(ctx)}
	if r.unreported > 0 && ctx.Err() == nil {
		resp.Ticket = l.park(r)
	}
	if resp.Ticket == (Ticket{}) {
		l.end(r)
	}
	return resp
}

// park keeps r until its last timeout expires. It returns zero if l is closed.
func (l *Leader) park(r *request) (ticket Ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ticket
	}
	_, _ = rand.Read(ticket[:]) // never fails
	expire := func() {
		if r := l.unpark(ticket); r != nil {
			l.end(r)
		}
	}
	l.pending[ticket] = parkedRequest{r, time.AfterFunc(time.Until(r.lastDeadline), expire)}
	return ticket
}

// unpark passes a request to the caller. It returns nil if another caller was first.
func (l *Leader) unpark(ticket Ticket) *request {
	l.mu.Lock()
	defer l.mu.Unlock()
	parked, ok := l.pending[ticket]
	if ok {
		parked.expiry.Stop()
		delete(l.pending, ticket)
	}
	return parked.request
}

func (l *Leader) end(r *request) {
	r.cancelAllExcept(nil)
	l.release(len(r.parts) * partBytes)
}

// Close cancels the pending parts.
func (l *Leader) Close() {
	l.mu.Lock()
	pending := l.pending
	l.pending = nil
	l.closed = true
	l.mu.Unlock()
	for _, parked := range pending {
		parked.expiry.Stop()
		l.end(parked.request)
	}
}

func (l *Leader) reserve(bytes int) bool {
	if l.usedBytes.Add(int64(bytes)) > l.budgetBytes {
		l.release(bytes)
		return false
	}
	return true
}

func (l *Leader) release(bytes int) { l.usedBytes.Add(-int64(bytes)) }
