package kafka

import (
	"context"
	"sync"
	"sync/atomic"
)

// maxPipelinedRequests limits the Produce requests of one connection that await their response.
// Most clients send at most five, but librdkafka sends a request per partition.
const maxPipelinedRequests = 256

// A producePipeline holds a connection's Produce requests whose batches are in the log, but not yet
// acknowledged. The connection meanwhile reads and appends the next ones, so that they share an
// fsync and a round of replication. A goroutine, which exists only while the pipeline has requests,
// completes them and writes their responses in order.
//
// Batches keep their order within a partition, because of these rules:
//
//   - The connection appends one request at a time.
//   - A batch that must be forwarded or retried before it is in the log waits until the pipeline is
//     empty, and the next request waits for that batch.
//   - A batch in the pipeline can be lost only with its leader epoch, and is then retried before the
//     later ones. No new batch overtakes such a retry, because after any change of the metadata the
//     next batch waits until the pipeline is empty.
//
// Every other kind of request waits until the pipeline is empty. So it sees the effects of the
// earlier requests, and may write to the socket and change the connection's identity.
type producePipeline struct {
	metadataOutdated *atomic.Bool     // from when the pipeline was last empty; only the connection's goroutine sets it
	deadline         reusableDeadline // times out the oldest request

	mu       sync.Mutex // guards the fields below
	dequeued sync.Cond  // signaled when a request leaves the queue
	queue    []pipelinedRequest
	err      error // why a response was not sent; no later one is
}

// A pipelinedRequest is a request in a producePipeline, with the memory that it holds.
type pipelinedRequest struct {
	*pendingProduce
	correlationID [4]byte
	memory        *requestMemory
}

func (p *producePipeline) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == 0
}

// drain waits until the pipeline is empty. It returns an error if a response could not be sent.
func (p *producePipeline) drain() error { return p.waitUntil(func() bool { return false }) }

// awaitCapacity waits until the connection may read another request. It reads ahead only while half
// of the memory budget is free, so that the requests for a stalled partition do not crowd out others.
func (p *producePipeline) awaitCapacity(budget *memoryBudget) error {
	return p.waitUntil(func() bool { return len(p.queue) < maxPipelinedRequests && budget.isHalfFree() })
}

// waitUntil waits until the pipeline is empty or ready returns true. It calls ready with p.mu held.
func (p *producePipeline) waitUntil(ready func() bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dequeued.L = &p.mu
	for len(p.queue) > 0 && !ready() {
		p.dequeued.Wait()
	}
	return p.err
}

// enqueueProduce moves the current request, with its memory, to the pipeline.
func (c *conn) enqueueProduce(ctx context.Context, correlationID [4]byte, pending *pendingProduce) {
	r := pipelinedRequest{pending, correlationID, new(c.requestMemory)}
	c.requestMemory = requestMemory{}
	p := &c.pipeline
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queue = append(p.queue, r); len(p.queue) == 1 {
		go c.runPipeline(ctx, r, p.err)
	}
}

// runPipeline completes r, the oldest request, and those behind it until the pipeline is empty.
// After an error it cancels them, and sends no more responses.
func (c *conn) runPipeline(ctx context.Context, r pipelinedRequest, err error) {
	p := &c.pipeline
	for more := true; more; {
		if failure := c.completePipelined(ctx, r, err == nil); failure != nil && err == nil {
			err = failure
			c.abort()
		}
		p.mu.Lock()
		p.queue[0] = pipelinedRequest{}
		p.queue, p.err = p.queue[1:], err
		if more = len(p.queue) > 0; more {
			r = p.queue[0]
		}
		p.dequeued.Broadcast()
		p.mu.Unlock()
	}
}

// completePipelined waits for the result of r, sends it if respond is true, and releases r's memory.
func (c *conn) completePipelined(ctx context.Context, r pipelinedRequest, respond bool) (err error) {
	defer c.listener.memory.release(r.memory)
	defer c.recoverFromPanic(&err)
	resp := c.finishProduce(ctx, r.pendingProduce, &c.pipeline.deadline, r.memory)
	if resp == nil || !respond {
		return nil
	}
	return c.writeResponse(r.correlationID, resp, r.memory)
}
