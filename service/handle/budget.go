package handle

import "github.com/samsalog/samsa"

const (
	budgetBytes    = 64 << 20 // of open records, above which a runner reads selectively
	headerOverhead = 40       // bytes of a decoded header, without its key and value
)

// A budget bounds the memory of a runner's open records. It never pauses a partition that holds
// little while a worker is idle, so records that wait for a retry cannot starve other partitions.
// Both limits are lifted at half their size.
type budget struct {
	bytes   int // of all open records
	blocked int // of the open records when a worker last found nothing to run

	tight     bool // the open records exceed the budget
	saturated bool // so do those that only wait for a worker
}

// update reevaluates the limits, and reports whether one of them has changed.
func (b *budget) update(idleWorker bool) bool {
	if idleWorker || b.bytes < b.blocked {
		b.blocked = b.bytes
	}
	exceeds := func(n int, before bool) bool { return n > budgetBytes || before && n > budgetBytes/2 }
	tight, saturated := b.tight, b.saturated
	b.tight, b.saturated = exceeds(b.bytes, tight), exceeds(b.bytes-b.blocked, saturated)
	return tight != b.tight || saturated != b.saturated
}

// pauses reports whether one of so many partitions, which holds so many bytes, must not be read.
func (b *budget) pauses(bytes, partitions int) bool {
	return b.saturated || b.tight && bytes > budgetBytes/max(partitions, 1)
}

func sizeOf(rec *samsa.Record) int {
	n := len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// account adds to the bytes of a partition's open records. The caller holds mu.
func (r *runner) account(s *share, bytes int) {
	if !s.gone {
		s.bytes += bytes
		r.budget.bytes += bytes
	}
}

// enforceBudget pauses or resumes partitions after a dispatch. The caller holds mu.
func (r *runner) enforceBudget() {
	if r.budget.update(r.busy < r.cfg.Workers) {
		for _, s := range r.shares {
			r.throttle(s)
		}
	}
}
