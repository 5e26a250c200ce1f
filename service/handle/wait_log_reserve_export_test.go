package handle

import (
	"testing"

	"github.com/samsalog/samsa/service/internal/backlog"
)

// LimitWaitingRecords sets the budget of each member and the reserve of the process, until the test ends.
func LimitWaitingRecords(t *testing.T, budget int, reserve int64) {
	previous := reserveSize
	t.Cleanup(func() { newJobBudget, reserveSize = backlog.NewBudget, previous })
	reserveSize = func(int64) int64 { return reserve }
	newJobBudget = func() *backlog.Budget {
		b := backlog.NewBudget()
		b.MaxJobs = budget
		return b
	}
}

// ReservedJobs returns the use of the reserve.
func ReservedJobs() int64 { return reservedJobs.Load() }
