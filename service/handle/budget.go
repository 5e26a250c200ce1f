package handle

import "github.com/samsalog/samsa"

const (
	budgetBytes    = 64 << 20 // size of the open records above which partitions are paused
	headerOverhead = 40       // size of a decoded header, excluding its key and value
)

// A memoryBudget bounds the memory used by a runner's open records. While a worker is idle, it
// never pauses a partition that holds less than its share, so records waiting for a retry cannot
// starve other partitions. Each of its two limits is lifted when usage falls to half the budget.
type memoryBudget struct {
	bytes        int // total size of the open records
	blockedBytes int // value of bytes when a worker last found nothing to run

	exceeded         bool // the open records exceed the budget
	runnableExceeded bool // the records that are only waiting for a worker exceed it too
}

// update reevaluates both limits and reports whether either has changed.
func (b *memoryBudget) update(idleWorker bool) bool {
	if idleWorker || b.bytes < b.blockedBytes {
		b.blockedBytes = b.bytes
	}
	exceeds := func(n int, before bool) bool { return n > budgetBytes || before && n > budgetBytes/2 }
	wasExceeded, wasRunnableExceeded := b.exceeded, b.runnableExceeded
	b.exceeded, b.runnableExceeded = exceeds(b.bytes, wasExceeded), exceeds(b.bytes-b.blockedBytes, wasRunnableExceeded)
	return wasExceeded != b.exceeded || wasRunnableExceeded != b.runnableExceeded
}

// shouldPause reports whether a partition holding the given number of bytes must be paused, given
// the number of assigned partitions.
func (b *memoryBudget) shouldPause(bytes, partitions int) bool {
	return b.runnableExceeded || b.exceeded && bytes > budgetBytes/max(partitions, 1)
}

func recordSize(rec *samsa.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// chargeBytes adds bytes, which may be negative, to the memory usage of a partition and of the
// runner. The caller must hold r.mu.
func (r *runner) chargeBytes(s *partitionState, bytes int) {
	if !s.dropped {
		s.bytes += bytes
		r.budget.bytes += bytes
	}
}

// enforceBudget reevaluates the budget and, if a limit has changed, pauses or resumes partitions.
// The caller must hold r.mu.
func (r *runner) enforceBudget() {
	if r.budget.update(r.running < r.cfg.Workers) {
		for _, s := range r.partitions {
			r.updatePause(s)
		}
	}
}
