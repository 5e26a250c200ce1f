package backlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// newRationedIndex returns an index whose last attempts get one token per second.
func newRationedIndex(maxAttempts int) *Index {
	budget := NewBudget()
	policy := Policy{MaxAttempts: maxAttempts, LastBackoff: lastAttemptsPerRound / 2 * time.Second}
	return NewReplay(0, Takeover{}, budget).Index(Checkpoint{}, policy, budget)
}

// addJobs adds n copies of a payload at the next offsets. None of them is in memory afterwards.
func addJobs(x *Index, n int, p Payload) {
	for range n {
		p.Source = x.end
		if j := x.Add(0, x.end, &p); j != nil {
			x.PushBack(j)
		}
	}
}

func payloadWithKey(key string, s State) Payload {
	return Payload{State: s, Record: samsa.Record{Key: []byte(key)}}
}

func TestJobsAreOrderedByRetryTimeAndThenByOffset(t *testing.T) {
	sorted := []*Job{{retryAt: 1, At: 5}, {retryAt: 1, At: 6}, {retryAt: 2, At: 4}}
	for i, a := range sorted {
		for k, b := range sorted {
			require.Equal(t, i < k, a.Before(b), "%d before %d", i, k)
		}
	}
}

func TestIndexHoldsKeyUntilItsLastJobIsClaimed(t *testing.T) {
	x := newRationedIndex(-1)
	addJobs(x, 1, payloadWithKey("a", State{}))
	require.True(t, x.HoldsAny())
	x.Claim(x.Plan(0, 1, 0)[0])
	require.False(t, x.HoldsAny())
}

func TestIndexSummaryHasLatestRetry(t *testing.T) {
	x := newRationedIndex(-1)
	addJobs(x, 1, Payload{RetryAt: 5000})
	j := x.Add(0, 1, &Payload{Source: 1, RetryAt: 3000})
	require.EqualValues(t, 5, x.Checkpoint().LastRetryAt)
	x.Update(j, ID{}, State{RetryAt: 4000})
	require.EqualValues(t, 5, x.Checkpoint().LastRetryAt)
	x.Update(j, ID{}, State{RetryAt: 6000})
	require.EqualValues(t, 6, x.Checkpoint().LastRetryAt)
}

func TestIndexSummaryHasOldestJobOfEitherKind(t *testing.T) {
	for _, tc := range []struct{ sent, due int64 }{{3000, 5000}, {5000, 3000}} {
		x := newRationedIndex(-1)
		x.Add(tc.sent, 0, new(Payload))
		addJobs(x, 1, Payload{Due: tc.due})
		x.Plan(tc.due, 1, 0)
		require.EqualValues(t, 3, x.Checkpoint().WaitingSince, "%+v", tc)
	}
}

func TestIndexRefundsTokenUnlessLastAttemptFails(t *testing.T) {
	for name, tc := range map[string]struct {
		end    func(*Index, *Job)
		fullAt int64
	}{
		"failed":    {func(x *Index, j *Job) { x.Update(j, ID{}, State{Attempts: 2}) }, 1},
		"postponed": {func(x *Index, j *Job) { x.Update(j, ID{}, State{Attempts: 1}) }, 0},
		"succeeded": {func(x *Index, j *Job) { x.Finish(nil, j, ID{}, true) }, 0}, // a negative time would not parse
	} {
		x := newRationedIndex(2)
		addJobs(x, 1, Payload{Attempts: 1})
		j := x.Plan(0, 1, 0)[0]
		x.Claim(j)
		tc.end(x, j)
		require.Equal(t, tc.fullAt, x.Checkpoint().RationFullAt, name)
	}
}
