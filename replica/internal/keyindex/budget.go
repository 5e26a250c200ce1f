package keyindex

import (
	"context"
	"sync/atomic"
)

const (
	// sharedEntries is the number of entries that all indexes of a broker keep in memory, at about 50 bytes each.
	sharedEntries = 128 << 10
	minEntries    = 64

	// sharedUnsavedBytes is the size of the batches that those entries stand for. A restart reads them again.
	sharedUnsavedBytes = 12 << 20
	minUnsavedBytes    = 256 << 10
	maxUnsavedBytes    = 2 << 20

	maxConcurrentUpdates = 4
	maxConcurrentScans   = 4
)

// A Budget divides memory among the indexes of a broker, and limits their concurrent background work, which
// also bounds their buffers and open files. It is safe for concurrent use.
type Budget struct {
	entries, minEntries int64

	indexes atomic.Int64
	updates semaphore
	scans   semaphore // held for one read, so that the partitions take turns
}

// NewBudget returns a budget with the default sizes.
func NewBudget() *Budget {
	return &Budget{
		entries: sharedEntries, minEntries: minEntries,
		updates: make(semaphore, maxConcurrentUpdates), scans: make(semaphore, maxConcurrentScans),
	}
}

// entriesPerIndex returns the number of entries in memory at which an index writes a run.
func (b *Budget) entriesPerIndex() int {
	return int(max(b.entries/max(b.indexes.Load(), 1), b.minEntries))
}

// maxEntriesPerIndex returns the number of entries in memory at which an index must write a run before it reads on.
func (b *Budget) maxEntriesPerIndex() int { return 2 * b.entriesPerIndex() }

// unsavedBytesPerIndex returns the size of the batches read since the last run at which an index writes another.
func (b *Budget) unsavedBytesPerIndex() int64 {
	return min(max(sharedUnsavedBytes/max(b.indexes.Load(), 1), minUnsavedBytes), maxUnsavedBytes)
}

// A semaphore is held during disk calls, so that waiting for it must end with the caller's context.
type semaphore chan struct{}

// run calls do while it holds s.
func (s semaphore) run(ctx context.Context, do func() error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case s <- struct{}{}:
		defer func() { <-s }()
		return do()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
