package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// windowWithJobs returns a window that has read the records below end. Those from first on are due
// jobs in its wait log.
func windowWithJobs(first, end samsa.Offset) *Window {
	budget := backlog.NewBudget()
	index := backlog.NewReplay(0, backlog.Takeover{}, budget).Index(backlog.Checkpoint{}, backlog.Policy{}, budget)
	for at := first; at < end; at++ {
		index.PushBack(index.Add(now.UnixMilli(), at, &backlog.Payload{Source: at}))
	}
	w := New(samsa.Position{Offset: end}, 3)
	w.Attach(index, [16]byte{})
	return w
}

// windowWithStoredRetry is like windowWithRetry, but the record has a copy in the wait log.
func windowWithStoredRetry() *Window {
	w := windowWithRetry(now)
	w.Written(now, w.PlanWrite(now, false, false), []samsa.Offset{0})
	return w
}

func loadFirstJob(w *Window) { w.Load(now, w.PlanLoad(now), []LoadedJob{{Item: new(Item)}}) }

// The records 3 and 4 are jobs, 5 is finished, and 6 and 7 are in memory.
func TestRewoundToKeepsProgressBelowItsOffset(t *testing.T) {
	w := windowWithJobs(3, 5)
	addRecordsWithKeys(w, "a b c")
	w.Handled(now, w.Start(now))
	for _, tc := range []struct{ to, offset, storedBefore, resume samsa.Offset }{
		{to: 7, offset: 3, storedBefore: 5, resume: 6},
		{to: 4, offset: 3, storedBefore: 4, resume: 4},
		{to: 2, offset: 2, storedBefore: 2, resume: 2},
	} {
		c := ParseCommit(w.RewoundTo(tc.to))
		require.Equal(t, tc.offset, c.Offset, "%+v", tc)
		require.NotNil(t, c.Checkpoint, "%+v", tc)
		require.Equal(t, tc.storedBefore, c.Checkpoint.StoredBefore, "%+v", tc)
		require.Equal(t, tc.resume, c.ResumeOffset(), "%+v", tc)
	}
}

func TestRestoreReadsFromCommitAlthoughRescuedJobsLieBeyondIt(t *testing.T) {
	from, _ := windowWithJobs(8, 9).Restore(ParseCommit(samsa.Position{Offset: 5}), []samsa.Offset{8})
	require.EqualValues(t, 5, from)
}

func TestPendingWritesEndWithTheirWrite(t *testing.T) {
	w := windowWithJobs(0, 1)
	loadFirstJob(w)
	w.Handled(now, w.Start(now))
	written := w.PendingWrites()
	write := w.PlanWrite(now, false, false)
	require.False(t, written())
	w.Written(now, write, nil)
	require.True(t, written())
	require.Nil(t, w.PendingWrites())
}

func TestWindowIsIdleOnlyWithoutAnyWork(t *testing.T) {
	require.True(t, newWindow().Idle(now))
	w := windowWithJobs(0, 1)
	require.False(t, w.Idle(now), "a job is due")
	loadFirstJob(w)
	require.False(t, w.Idle(now), "a job is in memory")
	w.Handled(now, w.Start(now))
	require.False(t, w.Idle(now), "a tombstone is pending")
	w.Written(now, w.PlanWrite(now, false, false), nil)
	require.True(t, w.Idle(now))
	addRecordsWithKeys(w, "a")
	require.False(t, w.Idle(now), "a record is in memory")
	require.False(t, New(w.Position(now), 3).Idle(now), "a record is inherited")
}

func TestStatusHasOldestRecordAndEarliestRetry(t *testing.T) {
	w := windowWithJobs(0, 0)
	require.Zero(t, w.Status())
	addRecordsWithKeys(w, "a b c")
	for _, wait := range []time.Duration{time.Minute, time.Second, time.Hour} {
		w.Failed(now, w.Start(now), wait)
	}
	require.Equal(t, Status{Open: 3, Oldest: now, NextRetry: Waiter{1, now.Add(time.Second)}}, w.Status())
}

func TestReleaseTombstonesQueuesWriteOnlyIfSomeAreHeld(t *testing.T) {
	w := windowWithJobs(0, 1)
	loadFirstJob(w)
	w.ReleaseTombstones()
	w.HoldTombstones()
	w.Handled(now, w.Start(now))
	require.Nil(t, w.PendingWrites())
	w.ReleaseTombstones()
	require.Len(t, w.PlanWrite(now, false, false).Updates, 1)
}

func TestNextWakeupIsEarliestTimeInMemoryOrWaitLog(t *testing.T) {
	for _, wait := range []time.Duration{time.Minute, time.Hour} {
		w := windowWithStoredRetry()
		w.Evict(now, false)
		addRecordsWithKeys(w, "a")
		w.Failed(now, w.Start(now), wait)
		require.Equal(t, now.Add(min(wait, 10*time.Minute)), w.NextWakeup(now))
	}
}
