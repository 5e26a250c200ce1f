package handle

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/turns"
)

const (
	memoryBudgetBytes   = 64 << 20 // size of the unfinished records above which partitions are paused; see memoryShare
	headerOverheadBytes = 40       // size of a decoded header, excluding its key and value
	itemOverheadBytes   = 400      // approximate size of a window.Item
)

// A memoryBudget bounds the memory used by a runner's unfinished records. While a worker is idle, it
// never pauses a partition that holds less than its share, so records waiting for a retry cannot starve
// other partitions. Each of its limits is lifted when usage falls to half of it. Its methods
// require the monitor.
type memoryBudget struct {
	partitions partitionMap // they have equal shares
	share      memoryShare

	used            turns.Memory // by the unfinished records
	unrunnableBytes int          // value of used when a worker last found nothing to run

	exceeded                  bool // the unfinished records exceed the budget
	exceededByRunnableRecords bool // the records that are only waiting for a worker exceed it too
	exceededTwice             bool // the unfinished records exceed twice the budget
}

// updateExceededFlags reevaluates the limits and reports whether any has changed.
func (b *memoryBudget) updateExceededFlags(idleWorker bool) bool {
	used := b.used.Total()
	if idleWorker || used < b.unrunnableBytes {
		b.unrunnableBytes = used
	}
	budget := b.share.of(memoryBudgetBytes)
	exceeds := func(n int, before bool) bool { return n > budget || before && n > budget/2 }
	wasExceeded, wasRunnableExceeded := b.exceeded, b.exceededByRunnableRecords
	b.exceeded, b.exceededByRunnableRecords = exceeds(used, wasExceeded), exceeds(used-b.unrunnableBytes, wasRunnableExceeded)
	wasExceededTwice := b.exceededTwice
	b.exceededTwice = exceeds(used/2, wasExceededTwice)
	return wasExceeded != b.exceeded || wasRunnableExceeded != b.exceededByRunnableRecords || wasExceededTwice != b.exceededTwice
}

// add adds bytes, which may be negative, to the memory usage of a partition and of the runner.
func (b *memoryBudget) add(s *partitionState, bytes int) {
	if !s.isGone() {
		s.unfinishedBytes += bytes
		b.used.Set(&s.memoryClaim, &s.dispatch.turns.lag, s.unfinishedBytes)
	}
}

// isScarce reports whether a partition has more than its share of the budget.
func (b *memoryBudget) isScarce(s *partitionState) bool { return b.isScarceAt(s.unfinishedBytes) }

func (b *memoryBudget) isScarceAt(partitionBytes int) bool {
	return b.exceededByRunnableRecords || (b.exceeded && partitionBytes > b.partitionShare())
}

// mustPause reports whether a partition may get no further records. One that uses little of its share, or
// is light, may continue up to twice the budget, so that it does not wait for the others' backlogs.
//
// Below twice the budget, a partition pauses only a quarter of its share above the size at which it resumes.
// Otherwise it would do both for every record, and the consumer may decompress its batch again after each pause.
func (b *memoryBudget) mustPause(s *partitionState) bool {
	if b.exceededTwice {
		return b.isScarce(s)
	}
	quarter := b.partitionShare() / 4
	bytes := s.unfinishedBytes
	if !s.dispatch.paused {
		bytes -= quarter
	}
	if !b.isScarceAt(bytes) || bytes <= quarter {
		return false
	}
	budget := b.share.of(memoryBudgetBytes)
	return !b.used.HasReserve(&s.dispatch.turns.lag, budget, budget/8)
}

func (b *memoryBudget) partitionShare() int {
	return b.share.of(memoryBudgetBytes) / max(len(b.partitions), 1)
}

func (b *memoryBudget) isExceeded() bool { return b.exceeded }

// bytesPerRecord is what an open record costs beyond its data. Only the windows of ordered batches are so large that it matters.
func (m *member) bytesPerRecord() int {
	if m.ordersBatches {
		return itemOverheadBytes
	}
	return 0
}

func recordSize(rec *samsa.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	return n
}
