package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// addRefused adds n jobs without a key, whose retries are due at once.
func addRefused(x *Index, n int, s Shortage) {
	for range n {
		j := x.Add(1, x.end, &Payload{ID: ID{1, x.end}, RetryAt: 1})
		SetShortage(x, j, s)
		x.PushBack(j)
	}
}

func newEmptyIndex(budget *Budget) *Index {
	return NewReplay(0, Takeover{Unfinished: func(samsa.Offset) bool { return false }}, budget).Index(Checkpoint{Owner: 1}, Policy{}, budget)
}

func TestIndexExceedsBudgetOnlyWhileJobsWaitAtALimit(t *testing.T) {
	budget := &Budget{MaxJobs: 10}
	x, other := newEmptyIndex(budget), newEmptyIndex(budget)
	addRefused(x, 12, NoShortage)
	require.True(t, x.Full())
	addRefused(other, 1, ShortageNewKey)
	require.False(t, x.Full())
	require.Equal(t, 3, Excess(budget))
	SetReserveExhausted(budget, true)
	require.True(t, x.Full())
	SetReserveExhausted(budget, false)
	other.Close()
	require.True(t, x.Full())
}

func TestRetriesAtALimitAreRationedUntilTheySucceed(t *testing.T) {
	const now, jobs = 1_000_000, 5000
	x := newEmptyIndex(NewBudget())
	addRefused(x, jobs, ShortageNewKey)
	require.Len(t, x.Plan(now, jobs, 0), probeBurst)
	at, _ := x.NextPlanAt()
	require.EqualValues(t, now+probeInterval, at)

	addRefused(x, 1, ShortageOther)
	plan := x.Plan(now, jobs, 0)
	require.Len(t, plan, 1)
	require.Equal(t, ShortageOther, ShortageOf(plan[0]), "it does not queue behind the new keys")

	for want := 1; want < probeBurst; want *= 2 {
		plan = x.Plan(at, jobs, 0)
		require.Len(t, plan, want)
		for _, j := range plan {
			require.True(t, x.Claim(j))
			x.Finish(nil, j, ID{}, true)
		}
	}
}
