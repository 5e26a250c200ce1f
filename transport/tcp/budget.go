package tcp

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// A memoryBudget limits the bytes held by incoming requests. Waiting requests are admitted in FIFO
// order. A request larger than the whole budget is admitted once no other request holds memory.
type memoryBudget struct {
	limit int
	sem   *semaphore.Weighted
}

func newMemoryBudget(limit int) *memoryBudget {
	return &memoryBudget{limit, semaphore.NewWeighted(int64(limit))}
}

// tryAcquire reserves n bytes if they are available and no other request is waiting.
func (b *memoryBudget) tryAcquire(n int) bool { return b.sem.TryAcquire(b.cost(n)) }

// acquire blocks until it can reserve n bytes. It returns an error if ctx is done first.
func (b *memoryBudget) acquire(ctx context.Context, n int) error {
	return b.sem.Acquire(ctx, b.cost(n))
}

func (b *memoryBudget) release(n int) { b.sem.Release(b.cost(n)) }

// cost caps a reservation at the limit, so that an oversized request can still be admitted.
func (b *memoryBudget) cost(n int) int64 { return int64(min(n, b.limit)) }
