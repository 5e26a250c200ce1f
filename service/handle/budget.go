package handle

import (
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
)

const (
	memoryBudgetBytes   = 64 << 20 // size of the unfinished records above which partitions are paused
	headerOverheadBytes = 40       // size of a decoded header, excluding its key and value
)

// newJobBudget returns the budget for the indexes of a runner's wait logs. Tests replace it.
var newJobBudget = backlog.NewBudget

// A memoryBudget bounds the memory used by a runner's unfinished records. While a worker is idle,
// it never pauses a partition that holds less than its share, so records waiting for a retry cannot
// starve other partitions. Each of its two limits is lifted when usage falls to half the budget.
type memoryBudget struct {
	usedBytes       int // total size of the unfinished records
	unrunnableBytes int // value of usedBytes when a worker last found nothing to run

	exceeded                  bool // the unfinished records exceed the budget
	exceededByRunnableRecords bool // the records that are only waiting for a worker exceed it too
}

// updateExceededFlags reevaluates both limits and reports whether either has changed.
func (b *memoryBudget) updateExceededFlags(idleWorker bool) bool {
	if idleWorker || b.usedBytes < b.unrunnableBytes {
		b.unrunnableBytes = b.usedBytes
	}
	exceeds := func(n int, before bool) bool { return n > memoryBudgetBytes || before && n > memoryBudgetBytes/2 }
	wasExceeded, wasRunnableExceeded := b.exceeded, b.exceededByRunnableRecords
	b.exceeded, b.exceededByRunnableRecords = exceeds(b.usedBytes, wasExceeded), exceeds(b.usedBytes-b.unrunnableBytes, wasRunnableExceeded)
	return wasExceeded != b.exceeded || wasRunnableExceeded != b.exceededByRunnableRecords
}

// shouldPause reports whether a partition holding the given number of bytes must be paused, given
// the number of assigned partitions.
func (b *memoryBudget) shouldPause(bytes, partitions int) bool {
	return b.exceededByRunnableRecords || b.exceeded && bytes > memoryBudgetBytes/max(partitions, 1)
}

func recordSize(rec *samsa.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	return n
}

// addMemoryUsage adds bytes, which may be negative, to the memory usage of a partition and of the
// runner. The caller must hold r.mu.
func (r *runner) addMemoryUsage(s *partitionState, bytes int) {
	if !s.isGone() {
		s.unfinishedBytes += bytes
		r.memoryBudget.usedBytes += bytes
	}
}

// isMemoryScarce reports whether a partition has more than its share of the budget. The caller must
// hold r.mu.
func (r *runner) isMemoryScarce(s *partitionState) bool {
	return r.memoryBudget.shouldPause(s.unfinishedBytes, len(r.partitions))
}

// enforceMemoryBudget reevaluates the budget and, if a limit has changed, pauses or resumes
// partitions. The caller must hold r.mu, and should dispatch if the result is true.
func (r *runner) enforceMemoryBudget() (changed bool) {
	if changed = r.memoryBudget.updateExceededFlags(r.busyWorkers < r.cfg.Workers); changed {
		now := time.Now()
		for _, s := range r.partitions {
			r.updatePartition(s, now)
		}
	}
	return changed
}
