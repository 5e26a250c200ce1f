package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// A position that forgot finished records would repeat their output.
func TestLongPositionNeverForgetsFinishedRecords(t *testing.T) {
	for name, tt := range map[string]struct {
		gap      samsa.Offset
		attempts int // that the next owner learns, or -1 if there is no position
	}{
		"everything fits":      {2, 1},
		"only the offsets fit": {1 << 20, 0},
		"nothing fits":         {1 << 50, -1},
	} {
		t.Run(name, func(t *testing.T) {
			w := New(samsa.Position{Offset: 0}, -1)
			for i := range samsa.Offset(busyLimit) {
				w.Take(now, i*tt.gap, 0, &Item{})
				w.Failed(now, w.Start(now), 100*time.Hour)
				w.Take(now, i*tt.gap+1, 0, &Item{})
				w.Handled(now, w.Start(now))
			}
			pos := w.Position(now)
			if tt.attempts < 0 {
				require.EqualValues(t, -1, pos.Offset)
				return
			}
			c := ParseCommit(pos)
			for i := range samsa.Offset(busyLimit) {
				require.True(t, c.Unfinished(i*tt.gap))
				require.False(t, c.Unfinished(i*tt.gap+1))
			}
			require.Equal(t, tt.attempts, c.state.Unfinished[0].FailedAttempts)
		})
	}
}

func TestPositionListsRetryOfJobForOwnerWithoutWaitLog(t *testing.T) {
	c := ParseCommit(windowWithStoredRetry().Position(now)).WithoutWaitLog()
	require.Equal(t, []handlercommit.Record{{Offset: 0, FailedAttempts: 1, NextAttemptAt: now.Add(10 * time.Minute)}}, c.state.Unfinished)
}

func TestPositionListsAllJobsOrNone(t *testing.T) {
	for _, jobs := range []samsa.Offset{2, maxListedJobs, maxListedJobs + 1} {
		c := ParseCommit(windowWithJobs(0, jobs).Position(now))
		require.Equal(t, jobs > 2, c.NeedsWaitLog(), "%d jobs", jobs)
		require.True(t, c.WithoutWaitLog().Unfinished(jobs-1), "%d jobs", jobs)
	}
}
