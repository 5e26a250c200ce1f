package backlog

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func scheduledAt(due int64, at samsa.Offset) scheduledJob {
	return scheduledJob{dueOrder: dueOrder{due, at}}
}

func TestScheduleForgetsJobsOnlyAboveItsLimit(t *testing.T) {
	s := schedule{horizon: never}
	for at, want := range []int{1, 2, 3, 4, 3} {
		s.add(scheduledAt(10, samsa.Offset(at)), 4)
		require.Len(t, s.heap, want)
	}
	require.Equal(t, dueOrder{10, 3}, s.horizon)
}

func TestScheduleCountsJobsBeyondHorizonDownToZero(t *testing.T) {
	s := schedule{horizon: dueOrder{due: 10}, beyond: 2}
	for at, want := range []int{1, 0, 0} {
		require.True(t, s.remove(scheduledAt(20, samsa.Offset(at))))
		require.Equal(t, want, s.beyond)
	}
}

func TestScheduleTakesAttemptedJobsInDueOrder(t *testing.T) {
	s := schedule{horizon: never, states: map[samsa.Offset]State{0: {}, 1: {}, 2: {}}}
	for at, due := range []int64{2000, 1000, 3000} {
		s.add(scheduledAt(due, samsa.Offset(at)), 4)
	}
	var offsets []samsa.Offset
	for _, j := range s.takeAttempted(2000) {
		offsets = append(offsets, j.At)
	}
	require.Equal(t, []samsa.Offset{1, 0, 2}, offsets)
	require.Equal(t, dueOrder{2000, 0}, s.taken)
	require.Equal(t, []samsa.Offset{2}, slices.Collect(maps.Keys(s.early)))
}

func TestExpeditedJobWaitsSinceNowUnlessItWasDue(t *testing.T) {
	var s schedule
	require.EqualValues(t, 2, s.takeEarly(scheduledAt(3000, 0), 2000).since)
	require.EqualValues(t, 1, s.takeEarly(scheduledAt(1000, 1), 2000).since)
}

func TestScanIsNeededAtQuarterOfFairShare(t *testing.T) {
	x := newReplayFixture(t, 8).index()
	addJobs(x, 9, Payload{Due: 10})
	for left := 6; left > 0; left-- {
		require.Equal(t, left <= 2, x.ScanNeeded(), "%d jobs left", left)
		x.Plan(10, 1, 0)
	}
}

// Owner 3 took over at offset 10, and had stored the offsets 11 and 12 when the scan began.
func TestScanFindsOnlyValidJobsThatPrecedeIt(t *testing.T) {
	for name, tc := range map[string]struct {
		at    samsa.Offset
		owner Owner
		found bool
	}{
		"inherited":                    {9, 1, true},
		"late write of a former owner": {10, 1, false},
		"stored before the scan":       {12, 3, true},
		"stored during the scan":       {13, 3, false},
	} {
		f := newReplayFixture(t, 4)
		f.end = 10
		x := f.index()
		x.schedule.horizon = dueOrder{due: 1}
		x.Add(0, 12, &Payload{Due: 10})
		x.Add(0, 11, &Payload{Due: 10})
		scan := x.BeginScan()
		e := (&Payload{Owner: tc.owner, Due: 10}).Entry()
		require.NoError(t, scan.Apply(tc.at, e.Key, e.Value, nil))
		require.Equal(t, tc.found, !scan.Empty(), name)
	}
}
