package local

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// atSecond returns a time whose Unix seconds are easy to read in a table.
func atSecond(s int64) time.Time { return time.Unix(s, 0) }

// storageTimes returns the storage time of each record in Unix seconds, or 0 if it has none.
func (f *retentionFixture) storageTimes() (seconds []int64) {
	l := f.replica.lockRetentionState()
	defer l.unlock()
	for off := range f.replica.Log.End() {
		seconds = append(seconds, l.recordStorageTimes.StorageTimeAt(off)/1000)
	}
	return seconds
}

// saves calls SaveRecordStorageTimes, and reports whether that wrote to the disk.
func (f *retentionFixture) saves(now time.Time, closing bool) bool {
	before := f.disk.Mutations()
	require.NoError(f.t, f.replica.SaveRecordStorageTimes(now, closing))
	return f.disk.Mutations() > before
}

// replicate passes the follower a response with its next two records.
func (f *retentionFixture) replicate(now time.Time, response replica.FetchAnswer) {
	request := f.nextFetch(now)
	data := append(singleRecordBatch(request.Fetch, 1), singleRecordBatch(request.Fetch+1, 1)...)
	f.replica.HandleFetchResponse(now, f.sequence, request, response, data)
}

// storedBetween returns a response from a leader that is far ahead. The times are in Unix seconds.
func storedBetween(first, last int64) replica.FetchAnswer {
	return replica.FetchAnswer{FirstRecordStoredAt: 1000 * first, LastRecordStoredAt: 1000 * last, HighWatermark: 100}
}

func TestStorageTimesAreTrackedAtSegmentEdgesUntilTruncation(t *testing.T) {
	f := newRetentionFixture(t, 1)
	r := f.follow(atSecond(1))
	for _, s := range []int64{2, 3, 4} {
		f.appendBatch(1)
		r.TrackRecordStorageTimes(atSecond(s))
	}
	require.Equal(t, []int64{1, 4, 4, 4}, f.storageTimes())

	require.NoError(t, r.Log.Truncate(2))
	_, err := r.Log.Append(2, singleRecordBatch(0, 0))
	require.NoError(t, err)
	require.Equal(t, []int64{1, 4, 0}, f.storageTimes())
}

func TestRestartKeepsSavedStorageTimesAndEstimatesTheRest(t *testing.T) {
	file := func(f *retentionFixture) string { return filepath.Join(f.replica.Path, retention.StorageTimesFile) }
	remove := func(f *retentionFixture) { require.NoError(f.t, f.disk.Remove(file(f))) }
	damage := func(f *retentionFixture) { require.NoError(f.t, f.disk.FlipBit(file(f), 20, 0)) }
	for _, test := range []struct {
		name             string
		change           func(*retentionFixture)
		oldPartition     bool
		want             []int64
		estimated, grace bool
	}{
		{name: "complete file", change: func(*retentionFixture) {}, oldPartition: true, want: []int64{1}},
		{name: "stale file", change: func(f *retentionFixture) { f.appendBatch(1) }, want: []int64{1, 9}, estimated: true},
		{name: "damaged file", change: damage, oldPartition: true, want: []int64{9}, estimated: true},
		{name: "no file", change: remove, want: []int64{9}, estimated: true},
		{name: "upgrade", change: remove, oldPartition: true, want: []int64{9}, estimated: true, grace: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRetentionFixture(t, 1)
			f.follow(atSecond(1))
			require.True(t, f.saves(atSecond(1), true))
			test.change(f)

			f.restart()
			require.False(t, f.saves(atSecond(8), true), "the file has not been read yet")
			f.replica.SetCreatedByEarlierRelease(test.oldPartition)
			r := f.follow(atSecond(9))
			require.Equal(t, test.want, f.storageTimes())
			_, grace := r.UpgradeGracePeriodEnd(atSecond(9))
			require.Equal(t, test.grace, grace)
			require.Equal(t, test.estimated, r.HasUnsavedEstimatedStorageTimes())
			require.Equal(t, test.estimated, f.saves(atSecond(9), false))
			require.False(t, r.HasUnsavedEstimatedStorageTimes())
		})
	}
}

func TestStorageTimesAreSavedOnlyWhenChangedAndDue(t *testing.T) {
	f := newRetentionFixture(t, 1)
	r := f.lead(testNow)
	require.True(t, f.saves(testNow, false))
	require.False(t, f.saves(testNow, true), "nothing has changed")

	due := testNow.Add(retention.PolicyOf(hourlyTopic).StorageTimesSaveInterval)
	f.appendBatch(1)
	require.False(t, f.saves(due.Add(-1), false))
	require.True(t, f.saves(due, false))

	f.appendBatch(1)
	f.disk.FailNth(logtest.Create, 1, syscall.ENOSPC)
	require.ErrorIs(t, r.SaveRecordStorageTimes(due, true), syscall.ENOSPC, "a closing replica saves at once")
	require.True(t, f.saves(due, true), "a failed write is retried")
}

func TestOldSegmentIsClosedAtSegmentAge(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		f := newRetentionFixture(t, 1)
		f.replica.SetCreatedByEarlierRelease(upgraded)
		r := f.lead(testNow)
		for _, age := range []time.Duration{hourlyTopic.SegmentAge - 1, hourlyTopic.SegmentAge} {
			r.TrackRecordStorageTimes(testNow.Add(age))
			f.appendBatch(1)
		}
		require.Equal(t, []log.Offset{0, 2}, f.segmentBases(), "upgraded: %v", upgraded)
	}
}

func TestUpgradeGracePeriodEndsWithRetentionOrWithItsRecords(t *testing.T) {
	f := newRetentionFixture(t, 1)
	f.replica.SetCreatedByEarlierRelease(true)
	r := f.lead(testNow)
	f.appendBatch(1)
	until, ok := r.UpgradeGracePeriodEnd(testNow)
	require.True(t, ok)
	require.Equal(t, testNow.Add(time.Hour), until)
	_, ok = r.UpgradeGracePeriodEnd(until)
	require.False(t, ok)

	r.SetTopicConfig(partition.TopicConfig{Retention: -1})
	_, ok = r.UpgradeGracePeriodEnd(testNow)
	require.False(t, ok, "the period has no end")

	r.SetTopicConfig(hourlyTopic)
	require.NoError(t, r.Trim(1))
	_, ok = r.UpgradeGracePeriodEnd(testNow)
	require.False(t, ok, "only newer records remain")
}

func TestFetchResponseHasStorageTimesOfItsFirstAndLastRecord(t *testing.T) {
	f := newRetentionFixture(t, 1)
	r := f.lead(atSecond(1))
	f.appendBatch(1)
	r.TrackRecordStorageTimes(atSecond(2))
	f.appendBatch(1)
	respond := func(from, to log.Offset) replica.FetchAnswer {
		batches, err := r.Log.Read(from, to, 1<<20)
		require.NoError(t, err)
		response := storedBetween(7, 8) // left by an earlier read of a delayed fetch
		r.addStorageTimesToResponse(&response, from, batches)
		return response
	}
	require.Equal(t, storedBetween(1, 1), respond(0, 1))
	require.Equal(t, storedBetween(1, 2), respond(0, 2))
	require.Equal(t, storedBetween(2, 0), respond(1, 3))
	require.Equal(t, storedBetween(0, 0), respond(1, 1))

	defer r.lockRetentionState().unlock() // a fetch of new records must not need the lock
	require.Equal(t, storedBetween(0, 0), respond(2, 3))
}

func TestFollowerAdoptsStorageTimesAndRollsByThem(t *testing.T) {
	for _, test := range []struct {
		name     string
		second   replica.FetchAnswer
		times    []int64
		segments []log.Offset
	}{
		{"records of similar age", storedBetween(3, 4), []int64{1, 4, 4, 4}, []log.Offset{0}},
		{"much younger records", storedBetween(61, 62), []int64{1, 2, 61, 62}, []log.Offset{0, 2}},
		{"last record is new", storedBetween(61, 0), []int64{1, 2, 61, 0}, []log.Offset{0, 2}},
		{"all records are new", storedBetween(0, 0), []int64{1, 2, 0, 0}, []log.Offset{0, 2}},
	} {
		f := newRetentionFixture(t)
		f.follow(testNow)
		f.replicate(testNow, storedBetween(1, 2))
		require.True(t, f.saves(atSecond(2), true), test.name)
		f.replicate(testNow, test.second)
		require.Equal(t, test.times, f.storageTimes(), test.name)
		require.Equal(t, test.segments, f.segmentBases(), test.name)
	}
}

func TestCaughtUpFollowerClosesSegmentOfOldRecords(t *testing.T) {
	f := newRetentionFixture(t)
	f.follow(testNow)
	response := storedBetween(1, 2)
	response.HighWatermark = 2
	f.replicate(testNow, response)
	f.appendBatch(1)
	require.Equal(t, []log.Offset{0, 2}, f.segmentBases())
}

func TestFollowerIgnoresStorageTimesOfRecordsThatItFailsToAppend(t *testing.T) {
	f := newRetentionFixture(t, 1)
	f.follow(atSecond(9))
	f.disk.Inject(logtest.Fault{Op: logtest.Write, Every: 1, Err: syscall.ENOSPC})
	f.replicate(atSecond(9), storedBetween(1, 2))
	require.Equal(t, []int64{9}, f.storageTimes())
}

func TestFollowerIgnoresStorageTimesOfALeaderWhoseClockIsBehind(t *testing.T) {
	for lag, want := range map[time.Duration][]int64{
		retention.ClockTolerance:                    {1, 2},
		retention.ClockTolerance + time.Millisecond: {0, 0},
	} {
		f := newRetentionFixture(t)
		f.follow(testNow)
		response := storedBetween(1, 2)
		response.LeaderTime = testNow.Add(-lag).UnixMilli()
		f.replicate(testNow, response)
		require.Equal(t, want, f.storageTimes(), "a lag of %v", lag)
	}
}

func TestStorageTimesDoNotGoBackWithAStaleTimeline(t *testing.T) {
	f := newRetentionFixture(t, 1)
	r := f.lead(atSecond(900))
	attachTimeline(r, atSecond(1))
	f.appendBatch(1)
	r.TrackRecordStorageTimes(atSecond(1))
	require.Equal(t, []int64{900, 900}, f.storageTimes())
}
