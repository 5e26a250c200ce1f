package handle

import (
	"sync/atomic"

	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/internal/backlog"
)

const indexBytesPerJob = 100

// reservedJobs is the sum of jobReserve.charged in the process.
var reservedJobs atomic.Int64

// reserveSize returns the number of jobs that fit in a quarter of the memory, like keys at their default limit. Tests
// replace it.
var reserveSize = func(memory int64) int64 {
	return limits.StateKeys.Resolve(0, memory) * limits.StateKeyBytes / indexBytesPerJob
}

// A jobReserve is a runner's use of the memory for jobs beyond its budget, which the whole process shares. It keeps
// the partitions readable while records wait at a limit.
type jobReserve struct {
	owned, all int   // partitions; a failover can add the jobs of all others
	charged    int64 // jobs
}

// updateReserve charges the excess of the job budget, and sets whether that may grow further. The caller must hold the
// monitor.
func (w *waitLogOpener) updateReserve() {
	r, b := &w.reserve, w.jobBudget
	excess := int64(backlog.Excess(b))
	if r.owned > 0 && r.all > r.owned {
		excess = excess * int64(r.all) / int64(r.owned)
	}
	if excess != r.charged {
		reservedJobs.Add(excess - r.charged)
		r.charged = excess
	}
	total := reservedJobs.Load()
	backlog.SetReserveExhausted(b, total > 0 && total >= reserveSize(w.share.available))
}

// shortage returns why a limit has postponed the attempt, if it has.
func (res *attemptResult) shortage() backlog.Shortage {
	switch {
	case !res.refusedByLimit:
		return backlog.NoShortage
	case res.state != nil && !res.state.shared.Stored:
		return backlog.ShortageNewKey
	}
	return backlog.ShortageOther
}
