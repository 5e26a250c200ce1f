package multiproduce

import (
	"context"
	"errors"
	"sync"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var errPartForgotten = errors.New("the leader no longer waits for the batch")

// A Sender sends the requests of a [Call] to its leader. An error means that there was no response.
type Sender interface {
	Produce(ctx context.Context, req Request, batches [][]byte) (Response, error)
	Await(ctx context.Context, req AwaitRequest) (Response, error)
}

// A Call is the client's side of one [Request]. Add its parts, and then call Run once. The zero value
// is an empty call.
type Call struct {
	request Request
	batches [][]byte
	bytes   int
	parts   []*Part

	mu     sync.Mutex // guards the fields below, and each part's outcome
	ended  int        // number of parts that have an outcome
	cancel func()     // ends the request in flight; nil before Run
}

// A Part is one batch of a [Call].
type Part struct {
	call   *Call
	notify func()

	ended  bool
	resp   partition.ProduceResponse
	err    error
	waiter chan struct{} // closed when the part ends; nil unless Wait blocks
}

// Fits reports whether another batch keeps the call within rule M5, and within maxBytes. An empty call
// takes any batch up to [MaxBytes].
func (c *Call) Fits(batch log.Batch, maxBytes int) bool {
	if len(c.parts) == 0 {
		maxBytes = MaxBytes
	}
	return len(c.parts) < MaxParts && c.bytes+len(batch) <= min(maxBytes, MaxBytes)
}

// Add adds a batch that fits, for a partition that the call does not have yet. Run calls notify as soon
// as [Part.Wait] would not block, unless that has given up. notify must not block.
func (c *Call) Add(req partition.ProduceRequest, batch log.Batch, notify func()) *Part {
	p := &Part{call: c, notify: notify}
	c.request.Parts = append(c.request.Parts, req)
	c.batches = append(c.batches, batch)
	c.bytes += len(batch)
	c.parts = append(c.parts, p)
	return p
}

// Run sends the request, and then awaits its pending parts. It returns when all parts have ended.
func (c *Call) Run(ctx context.Context, s Sender) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.mu.Lock()
	c.cancel = cancel
	abandoned := c.ended == len(c.parts)
	c.mu.Unlock()
	if abandoned {
		return
	}
	resp, err := s.Produce(ctx, c.request, c.batches)
	for err == nil {
		c.deliver(resp.Results)
		pending := c.pendingParts()
		if len(pending) == 0 {
			return
		}
		if resp.Ticket == (Ticket{}) {
			err = errPartForgotten
			break
		}
		if resp, err = s.Await(ctx, AwaitRequest{Ticket: resp.Ticket, Parts: pending}); err != nil {
			err = awaitError{err.Error()}
		}
	}
	for _, p := range c.parts {
		if p.end(partition.ProduceResponse{}, err) {
			p.notify()
		}
	}
}

// An awaitError is the error of an [AwaitRequest]. It wraps nothing, because the parts were sent even if
// that request was refused (rule M4).
type awaitError struct{ text string }

func (e awaitError) Error() string { return "await the result: " + e.text }

func (c *Call) deliver(results []Result) {
	for _, result := range results {
		if result.Part >= len(c.parts) {
			continue
		}
		var err error
		if result.Code == partition.Denied && result.Denial != "" {
			err = &partition.Error{Code: partition.Denied, Text: result.Denial}
		}
		if p := c.parts[result.Part]; p.end(result.ProduceResponse, err) {
			p.notify()
		}
	}
}

func (c *Call) pendingParts() (indexes []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.parts {
		if !p.ended {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// end sets the outcome of p, and reports whether it had none. The last outcome cancels the call.
func (p *Part) end(resp partition.ProduceResponse, err error) bool {
	c := p.call
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.ended {
		return false
	}
	p.ended = true
	p.resp = resp
	p.err = err
	if p.waiter != nil {
		close(p.waiter)
	}
	c.ended++
	if c.ended == len(c.parts) && c.cancel != nil {
		c.cancel()
	}
	return true
}

// Wait returns the outcome of p, as produce.Cluster.Produce does. If ctx ends first, it gives the part
// up. It must be called once, and not before the call is complete.
func (p *Part) Wait(ctx context.Context) (partition.ProduceResponse, error) {
	p.call.mu.Lock()
	if !p.ended {
		p.waiter = make(chan struct{})
	}
	waiter := p.waiter
	p.call.mu.Unlock()
	if waiter != nil {
		select {
		case <-waiter:
		case <-ctx.Done():
			p.end(partition.ProduceResponse{}, context.Cause(ctx))
		}
	}
	return p.resp, p.err
}
