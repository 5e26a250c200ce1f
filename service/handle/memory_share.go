package handle

import (
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/partition/limits"
)

// These count the calls of Run in the process, and those of RunState among them.
var activeRuns, activeStates atomic.Int64

// A memoryShare scales a runner's buffers and caches, so that those of all runners fit in the process.
type memoryShare struct {
	available int64
	sharers   *atomic.Int64
}

func newMemoryShare(sharers *atomic.Int64) memoryShare {
	return memoryShare{sysmem.Available(), sharers}
}

// of returns the current size of something that has the given size with ample memory.
func (s memoryShare) of(full int) int { return limits.Scale(full, s.available, s.sharers.Load()) }

// ofInheritable is like of, for the index of some of a group's partitions. A failover can add all others.
func (s memoryShare) ofInheritable(full, owned, all int) int {
	if owned == 0 || owned >= all {
		return s.of(full)
	}
	return limits.Scale(full, s.available*int64(owned)/int64(all), s.sharers.Load())
}
