package handle

import (
	"testing"

	"github.com/samsalog/samsa/service/internal/backlog"
)

// LimitScheduledIndex limits the scheduled records that a member indexes, until the test ends.
func LimitScheduledIndex(t *testing.T, n int) {
	t.Cleanup(func() { newJobBudget = backlog.NewBudget })
	newJobBudget = func() *backlog.Budget {
		b := backlog.NewBudget()
		b.MaxScheduled = n
		return b
	}
}
