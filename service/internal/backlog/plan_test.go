package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestUpcomingListsDueJobsBeforeTheirFollowers(t *testing.T) {
	f := newReplayFixture(t, 8)
	retry := func(key string, at int64) samsa.Offset {
		return f.store(Payload{ID: ID{1, f.end}, State: State{1, at}, Record: samsa.Record{Key: []byte(key)}})
	}
	third, first, second := retry("a", 30), retry("b", 10), retry("c", 20)
	follower := f.store(Payload{ID: ID{1, f.end}, Record: samsa.Record{Key: []byte("a")}})
	retry("not due", 99)
	scheduled := f.store(Payload{ID: keptID, Due: 40})
	f.store(Payload{ID: keptID, Due: 99})
	x := f.index()
	plan := x.Plan(10, 1, 0)
	require.Equal(t, []samsa.Offset{first, second, third, scheduled, follower}, Upcoming(x, plan, 50, 100))
	require.Equal(t, []samsa.Offset{first, scheduled}, Upcoming(x, plan, 50, 2))
	require.Empty(t, Upcoming(x, plan, 50, 0))
}

func TestUpcomingListsDueJobsWithinItsLimits(t *testing.T) {
	for name, tc := range map[string]struct {
		payload Payload
		n, want int
	}{
		"retries that are just due":        {Payload{State: State{1, 10}}, 8, 8},
		"scheduled jobs that are just due": {Payload{Due: 10}, 8, 8},
		"followers up to n":                {payloadWithKey("a", State{}), 8, 8},
		"followers up to their own limit":  {payloadWithKey("a", State{}), 100, 1 + maxFollowersPerKey},
	} {
		x := newRationedIndex(-1)
		addJobs(x, 100, tc.payload)
		require.Len(t, Upcoming(x, nil, 10, tc.n), tc.want, name)
	}
}

func TestPlanDividesFollowersAmongKeys(t *testing.T) {
	retry := State{Attempts: 1, RetryAt: 10}
	for name, tc := range map[string]struct {
		first, others   State
		followers, want int
	}{
		"equal shares":          {followers: 6, want: 6},
		"limit per key":         {followers: 1000, want: 2 * maxFollowersPerKey},
		"first job is a retry":  {first: retry, followers: 6},
		"followers are retries": {others: retry, followers: 6},
	} {
		x := newRationedIndex(-1)
		for _, key := range []string{"a", "b"} {
			addJobs(x, 1, payloadWithKey(key, tc.first))
			addJobs(x, 100, payloadWithKey(key, tc.others))
		}
		require.Len(t, x.Plan(10, 2, tc.followers), 2+tc.want, name)
	}
}

func TestPlanRationsOnlyLastAttemptsThatAreRetries(t *testing.T) {
	const jobs = lastAttemptBurst + 1
	for _, tc := range []struct{ failed, maxAttempts, want int }{{2, 3, lastAttemptBurst}, {1, 3, jobs}, {0, 1, jobs}} {
		x := newRationedIndex(tc.maxAttempts)
		addJobs(x, jobs, Payload{State: State{tc.failed, 10}})
		require.Len(t, x.Plan(10, jobs, 0), tc.want, "%+v", tc)
	}
}

func TestPlanTakesNoMoreTokensThanItReturnsJobs(t *testing.T) {
	x := newRationedIndex(2)
	addJobs(x, lastAttemptBurst+3, Payload{Attempts: 1})
	require.Len(t, x.Plan(0, lastAttemptBurst+3, 0), lastAttemptBurst)
	require.Len(t, x.Plan(10_000, 2, 0), 2)
	require.EqualValues(t, lastAttemptBurst+2, x.Checkpoint().RationFullAt)
}

func TestPlansServeScheduledJobsBetweenRetries(t *testing.T) {
	x := newRationedIndex(-1)
	addJobs(x, 2, Payload{State: State{1, 10}})
	addJobs(x, 1, Payload{Due: 10})
	require.Equal(t, []samsa.Offset{0, 2, 1}, drain(x))
}

func TestPlanTakesScheduledJobsOnlyWhileFewJobsAreReady(t *testing.T) {
	for ready, taken := range []int{2, 2, 2, 1, 0} {
		x := newRationedIndex(-1)
		addJobs(x, ready, Payload{})
		addJobs(x, 5, Payload{Due: 10})
		x.Plan(10, 2, 0)
		require.Equal(t, 5-taken, x.Checkpoint().Scheduled, "%d ready", ready)
	}
}

func TestNextRetryPrefersLastAttemptOnlyIfItsTokenComesFirst(t *testing.T) {
	retry, last := &Job{retryAt: 10}, new(Job)
	for tokenAt, want := range map[int64]*Job{9: last, 10: retry, 11: retry} {
		x := &Index{timers: minHeap[*Job]{retry}, lastAttempts: jobQueue{last}, ration: lastAttemptRation{fullAt: tokenAt}}
		j, at := x.NextRetry()
		require.Same(t, want, j, "token at %d", tokenAt)
		require.Equal(t, min(tokenAt, 10), at)
	}
}

func TestNextPlanIsAtFirstRetryOrDueTime(t *testing.T) {
	for _, tc := range []struct{ retryAt, due int64 }{{10, 20}, {20, 10}} {
		x := newRationedIndex(-1)
		addJobs(x, 1, Payload{State: State{1, tc.retryAt}})
		addJobs(x, 1, Payload{Due: tc.due})
		at, _ := x.NextPlanAt()
		require.EqualValues(t, 10, at, "%+v", tc)
	}
}
