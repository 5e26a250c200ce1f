package handle

import (
	"maps"
	"slices"
	"testing"

	"github.com/samsalog/samsa/service/internal/backlog"
)

func init() { onIllegalTransition = func(err error) { panic(err) } }

// LimitScheduledIndex limits the scheduled records that a member indexes, until the test ends.
func LimitScheduledIndex(t *testing.T, n int) {
	t.Cleanup(func() { newJobBudget = backlog.NewBudget })
	newJobBudget = func() *backlog.Budget {
		b := backlog.NewBudget()
		b.MaxScheduled = n
		return b
	}
}

// MemoryUsage returns the bytes and the jobs that the runners have charged to their budgets.
func (s *Stats) MemoryUsage() (bytes, jobs int) {
	s.mu.Lock()
	runners := slices.Collect(maps.Keys(s.runners))
	s.mu.Unlock()
	for _, r := range runners {
		a := r.assignment
		a.mu.Lock()
		bytes, jobs = bytes+a.memory.used.Total(), jobs+a.opener.jobBudget.Used()
		a.mu.Unlock()
	}
	return bytes, jobs
}
