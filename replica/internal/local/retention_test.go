package local

import (
	"math"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
)

var hourlyTopic = partition.TopicConfig{Retention: time.Hour, SegmentAge: time.Minute}

// A retentionFixture is a replica of hourlyTopic, and its host. All records have the timestamp testNow.
type retentionFixture struct {
	*recordingHost
	disk     *logtest.Disk
	sequence int64 // of the last fetch
}

func (f *retentionFixture) RunAsOwner(do func(time.Time))       { f.recordCall("notify"); do(testNow) }
func (f *retentionFixture) DeletionFailed(step string, _ error) { f.recordCall("%s failed", step) }

// newRetentionFixture returns a replica without a role. Its log has a segment for each of the sizes,
// with one batch of that many records.
func newRetentionFixture(t *testing.T, sizes ...int) *retentionFixture {
	r, host, disk := newReplica(t, partition.Unsynced)
	f := &retentionFixture{recordingHost: host, disk: disk}
	f.restart()
	for _, size := range sizes {
		require.NoError(t, r.Log.Roll())
		f.appendBatch(size)
	}
	return f
}

// restart discards the replica's state in memory. The log stays open.
func (f *retentionFixture) restart() {
	old := f.replica
	f.replica = new(Replica)
	f.replica.Init(old.cfg, f, datadir.Found{Label: old.Label(), Path: old.Path, Log: old.Log})
	f.replica.SetTopicConfig(hourlyTopic)
}

func (f *retentionFixture) lead(now time.Time) *Replica { return f.assign(now, assignment(1, 1, 1)) }

func (f *retentionFixture) follow(now time.Time) *Replica { return f.assign(now, assignment(2, 1, 2)) }

func (f *retentionFixture) assign(now time.Time, a replica.Assignment) *Replica {
	require.True(f.t, f.replica.Assign(now, &a))
	f.runQueuedWork()
	f.takeCalls()
	return f.replica
}

func (f *retentionFixture) appendBatch(records int) {
	var b log.Builder
	for range records {
		b.Append(testNow.UnixMilli(), []byte("key"), []byte("value"), nil)
	}
	_, err := f.replica.Log.Append(1, b.Build())
	require.NoError(f.t, err)
}

func (f *retentionFixture) segmentBases() (bases []log.Offset) {
	for _, s := range f.replica.Log.Segments() {
		bases = append(bases, s.Base)
	}
	return bases
}

func (f *retentionFixture) nextFetch(now time.Time) replica.FetchPartition {
	f.sequence++
	request, ok := f.replica.Follower.Request(now, f.sequence, 1<<20)
	require.True(f.t, ok)
	return request
}

func TestRetentionTimeIsZeroIfRecordsNeverExpire(t *testing.T) {
	for topic, want := range map[partition.TopicConfig]time.Duration{
		{Retention: time.Hour}:                time.Hour,
		{Retention: -1}:                       0,
		{Retention: time.Hour, Compact: true}: 0,
		{Retention: time.Hour, Compact: true, CompactAndDelete: true}: time.Hour,
	} {
		require.Equal(t, want, retentionTime(topic), "%+v", topic)
	}
}

func TestRetainDeletesCommittedSegmentsBeyondTheLimits(t *testing.T) {
	segment := int64(len(singleRecordBatch(0, 0)))
	bySize := partition.TopicConfig{RetentionBytes: segment, SegmentBytes: segment}
	for _, test := range []struct {
		name        string
		topic       partition.TopicConfig
		upgraded    bool
		age         time.Duration
		uncommitted int64
		want        []log.Offset
	}{
		{name: "only the timestamps have expired", topic: hourlyTopic, age: time.Hour - 1, want: []log.Offset{0, 1, 2}},
		{name: "expired", topic: hourlyTopic, age: time.Hour, want: []log.Offset{3}},
		{name: "expired but uncommitted", topic: hourlyTopic, age: time.Hour, uncommitted: 2, want: []log.Offset{1, 2}},
		{name: "long expired but uncommitted", topic: hourlyTopic, age: 9 * time.Hour, uncommitted: 2, want: []log.Offset{1, 2}},
		{name: "too large", topic: bySize, want: []log.Offset{2}},
		{name: "too large but uncommitted", topic: bySize, uncommitted: 2, want: []log.Offset{0, 1, 2}},
		{name: "too large without the uncommitted", topic: bySize, uncommitted: 1, want: []log.Offset{1, 2}},
		{name: "largest limit with uncommitted", topic: partition.TopicConfig{RetentionBytes: math.MaxInt64 - 1}, uncommitted: 1, want: []log.Offset{0, 1, 2}},
		{name: "grace period allows one more segment", topic: bySize, upgraded: true, want: []log.Offset{1, 2}},
		{name: "grace period is over", topic: bySize, upgraded: true, age: time.Hour, want: []log.Offset{2}},
		{name: "grace period without a size limit", topic: partition.TopicConfig{SegmentBytes: segment}, upgraded: true, want: []log.Offset{0, 1, 2}},
		{name: "grace period with the largest limit", topic: partition.TopicConfig{RetentionBytes: math.MaxInt64, SegmentBytes: segment}, upgraded: true, want: []log.Offset{0, 1, 2}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f, stored := newRetentionFixture(t, 1, 1, 1), testNow.Add(24*time.Hour)
			f.replica.SetCreatedByEarlierRelease(test.upgraded)
			r := f.lead(stored)
			r.High.Store(3 - test.uncommitted)
			r.Retain(stored.Add(test.age), test.topic, Bounds{})
			require.Equal(t, test.want, f.segmentBases())
		})
	}
}

func TestRetainIgnoresFutureTimestampsOnlyOfRecordsPastTheAllowance(t *testing.T) {
	f, stored := newRetentionFixture(t, 1), testNow.Add(-24*time.Hour)
	r := f.lead(stored)
	require.NoError(t, r.Log.Roll())
	f.appendBatch(1)
	r.TrackRecordStorageTimes(stored.Add(time.Minute))
	r.High.Store(2)
	r.Retain(stored.Add(hourlyTopic.Retention+partition.MaxAhead), hourlyTopic, Bounds{})
	require.Equal(t, []log.Offset{1}, f.segmentBases())
}

func TestRetainRemovesActiveSegmentWhoseRecordsAreDeleted(t *testing.T) {
	f := newRetentionFixture(t, 2)
	r := f.lead(testNow)
	require.NoError(t, r.Log.DeleteBefore(2))
	r.Retain(testNow, hourlyTopic, Bounds{})
	require.Equal(t, []log.Offset{2}, f.segmentBases())
	require.Equal(t, []string{"roll"}, f.takeCalls())
	r.Retain(testNow, hourlyTopic, Bounds{})
	require.Empty(t, f.takeCalls(), "an empty segment is not rolled")
}

// reopenWithUnreadableSegments makes each attempt to examine a closed segment fail.
func (f *retentionFixture) reopenWithUnreadableSegments() {
	r := f.replica
	require.NoError(f.t, r.Log.Close())
	reopened, _, err := log.Open(f.disk, r.Path, log.Config{})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = reopened.Close() })
	r.Log = reopened
	f.disk.Inject(logtest.Fault{Op: logtest.Open, Every: 1, Err: syscall.EMFILE})
}

func TestRetentionReadsSegmentsOnlyIfSomeMayHaveExpired(t *testing.T) {
	f := newRetentionFixture(t, 1)
	f.replica.SetCreatedByEarlierRelease(true)
	r := f.lead(testNow)
	require.NoError(t, r.Log.Roll())
	f.appendBatch(1)
	f.reopenWithUnreadableSegments()

	r.Retain(testNow, hourlyTopic, Bounds{})
	require.False(t, r.DeleteExpiredPreUpgradeSegments(testNow, hourlyTopic, Bounds{}))
	require.Empty(t, f.takeCalls())
	r.Retain(testNow.Add(2*time.Hour), hourlyTopic, Bounds{})
	require.Equal(t, []string{"retention failed"}, f.takeCalls())
	r.Retain(testNow.Add(time.Hour), hourlyTopic, Bounds{})
	require.Equal(t, []string{"retention failed"}, f.takeCalls(), "one attempt within the timestamp allowance too")

	r.High.Store(0)
	r.Retain(testNow.Add(2*time.Hour), hourlyTopic, Bounds{})
	require.Empty(t, f.takeCalls(), "uncommitted records cannot expire")
}

func TestRetentionReadsNoSegmentsOnceTheExpiredOnesAreDeleted(t *testing.T) {
	f := newRetentionFixture(t, 1)
	r := f.lead(testNow)
	for range 2 {
		require.NoError(t, r.Log.Roll())
		f.appendBatch(1)
	}
	require.NoError(t, r.Log.DeleteBefore(1))
	f.reopenWithUnreadableSegments()
	r.Retain(testNow.Add(time.Hour), hourlyTopic, Bounds{})
	require.Empty(t, f.takeCalls())
}

func TestFullPreUpgradeSegmentsCanExpireByTimestamp(t *testing.T) {
	for _, test := range []struct {
		name        string
		upgraded    bool
		age         time.Duration
		high, start log.Offset
	}{
		{"all but the active segment", true, 2 * time.Hour, 3, 2},
		{"only committed segments", true, 2 * time.Hour, 1, 1},
		{"not with recent timestamps", true, time.Minute, 3, 0},
		{"not without an upgrade", false, 2 * time.Hour, 3, 0},
	} {
		f, now := newRetentionFixture(t, 1, 1, 1), testNow.Add(test.age)
		f.replica.SetCreatedByEarlierRelease(test.upgraded)
		r := f.lead(now)
		r.High.Store(int64(test.high))
		require.Equal(t, test.start > 0, r.DeleteExpiredPreUpgradeSegments(now, hourlyTopic, Bounds{}), test.name)
		require.Equal(t, test.start, r.Log.Start(), test.name)
	}
}

func TestTrimDeletesRecordsAndFollowerReportsItsProgress(t *testing.T) {
	const trimmed = "trimmed from 0"
	for _, test := range []struct {
		name                string
		offline             bool
		fails               logtest.Op
		to, first, reported log.Offset
		calls               []string
	}{
		{name: "nothing"},
		{name: "part of a batch", to: 1, first: 1, reported: 1, calls: []string{"notify"}},
		{name: "a segment", to: 2, first: 2, reported: 2, calls: []string{trimmed, "notify"}},
		{name: "everything", to: 4, first: 4, reported: 4, calls: []string{"roll", trimmed, "notify"}},
		{name: "new start is not saved", fails: logtest.Create, to: 3, calls: []string{"delete failed"}},
		{name: "segment is not removed", fails: logtest.Remove, to: 3, first: 3, reported: 2, calls: []string{"delete failed", trimmed, "notify"}},
		{name: "broker is offline", offline: true, to: 2, first: 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newRetentionFixture(t, 2, 2)
			r := f.follow(testNow)
			if test.fails != 0 {
				f.disk.Inject(logtest.Fault{Op: test.fails, Every: 1, Err: syscall.ENOSPC})
			}
			f.brokerOffline = test.offline
			err := r.Trim(test.to)
			require.Equal(t, test.fails != 0, err != nil, "%v", err)
			require.Equal(t, test.calls, f.takeCalls())
			require.Equal(t, test.first, r.Log.FirstUndeletedOffset())
			require.Equal(t, test.reported, f.nextFetch(testNow).Start)
		})
	}
}

func TestTrimDoesNotRollSegmentThatStillHasRecords(t *testing.T) {
	f := newRetentionFixture(t, 1)
	f.appendBatch(1)
	require.NoError(t, f.lead(testNow).Trim(1))
	require.Equal(t, []log.Offset{0}, f.segmentBases())
}

func TestFollowersDeleteAsMuchAsTheLeaderHas(t *testing.T) {
	f := newRetentionFixture(t, 2, 2)
	f.replica.High.Store(4)
	r := f.assign(testNow, assignment(1, 1, 2))
	require.NoError(t, r.Trim(3))
	out := r.Step(testNow, replica.Fetched{
		From: 2, BrokerEpoch: 1, Sequence: 1, LogEpoch: 1, LogEnd: 4, Known: true,
		Partition: replica.FetchPartition{ID: r.ID, Epoch: 1, LastEpoch: 1, Fetch: 4, Ack: 4, MaxBytes: 1},
	})
	require.EqualValues(t, 3, out.Fetch.Answer(r.ID).Start)
}

func TestNewLeaderCountsPartlyDeletedBatchAsCommitted(t *testing.T) {
	for _, test := range []struct{ deleted, high, want log.Offset }{{0, 0, 0}, {1, 0, 2}, {2, 0, 2}, {3, 2, 4}, {1, 4, 4}} {
		f := newRetentionFixture(t, 2, 2, 2)
		require.NoError(t, f.replica.Log.DeleteRecordsBefore(test.deleted))
		f.replica.High.Store(int64(test.high))
		require.Equal(t, test.want, f.assign(testNow, assignment(1, 2, 2)).HighWatermark(), "%+v", test)
	}
}
