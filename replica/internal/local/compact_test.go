package local

import (
	"fmt"
	"math"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// compactionStart is a midnight that is long after the timestamps of all records.
var compactionStart = testNow.Add(48 * time.Hour).Truncate(24 * time.Hour)

// newCompactionFixture returns a leader with four segments of three committed records each, whose
// keys are distinct. Segment i was stored i hours after compactionStart.
func newCompactionFixture(t *testing.T, topic partition.TopicConfig) *retentionFixture {
	f := newRetentionFixture(t)
	r := f.lead(compactionStart)
	r.SetTopicConfig(topic)
	for i := range time.Duration(4) {
		require.NoError(t, r.Log.Roll())
		for range 3 {
			var b log.Builder
			b.Append(testNow.UnixMilli(), fmt.Append(nil, r.Log.End()), []byte("value"), nil)
			_, err := r.Log.Append(1, b.Build())
			require.NoError(t, err)
		}
		r.TrackRecordStorageTimes(compactionStart.Add(i * time.Hour))
	}
	r.High.Store(12)
	return f
}

// compactExactlyTo moves the compacted offset to end, which may be inside a segment. Without memory
// and without a temporary file, each pass advances by one key.
func (f *retentionFixture) compactExactlyTo(end log.Offset) {
	f.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "*.cleaned", Every: 1, Err: syscall.ENOSPC})
	cfg := log.CompactConfig{UpTo: 12, Memory: 1, MinDirty: 0.01, MayMergeSegments: func(_, _ log.Offset) bool { return false }}
	for range end {
		_, err := f.replica.Log.Compact(f.t.Context(), compactionStart, cfg)
		require.NoError(f.t, err)
	}
	require.Equal(f.t, end, f.replica.Log.CompactedBelow())
}

// compactionIsOverdue reports whether the next compaction runs however few records are new.
func (f *retentionFixture) compactionIsOverdue(elapsed time.Duration) bool {
	return f.replica.PrepareCompaction(compactionStart.Add(elapsed), false).MinDirty == math.SmallestNonzeroFloat64
}

func TestCompactionDeadlineStartsWithPredecessorOfFirstUncompactedRecord(t *testing.T) {
	topic := partition.TopicConfig{Compact: true}
	for _, test := range []struct {
		name             string
		compacted, start log.Offset
		stored           time.Duration
	}{
		{"nothing is compacted", 0, 0, 0},
		{"two segments are compacted", 6, 0, time.Hour},
		{"deleted records count while their segment exists", 0, 8, time.Hour},
		{"unless they are compacted", 7, 8, 2 * time.Hour},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newCompactionFixture(t, topic)
			f.compactExactlyTo(test.compacted)
			require.NoError(t, f.replica.Log.DeleteBefore(test.start))
			deadline := test.stored + retention.PolicyOf(topic).CompactAfter
			require.False(t, f.compactionIsOverdue(deadline-1))
			require.True(t, f.compactionIsOverdue(deadline))
		})
	}
}

func TestCompactionIsNeverOverdueWithoutUncompactedRecords(t *testing.T) {
	const late = 2 * partition.DefaultMaxCompactionLag
	f := newCompactionFixture(t, partition.TopicConfig{Compact: true})
	l := f.replica.Log
	require.NoError(t, l.Roll())
	f.compactExactlyTo(12)
	require.False(t, f.compactionIsOverdue(late))

	f.disk.Inject(logtest.Fault{Op: logtest.Remove, Name: "*.log", Err: syscall.ENOSPC})
	require.Error(t, l.Reset(20))
	require.Empty(t, l.Segments())
	require.False(t, f.compactionIsOverdue(late), "after an incomplete reset")
}

func TestCompactionRollsActiveSegmentOnlyIfItIsDueAndHasStableRecords(t *testing.T) {
	topic := partition.TopicConfig{Compact: true}
	deadline := 2*time.Hour + retention.PolicyOf(topic).CompactAfter
	for _, test := range []struct {
		name    string
		elapsed time.Duration
		force   bool
		high    int64
		active  log.Offset
	}{
		{"only older segments are due", deadline - 1, false, 12, 9},
		{"due", deadline, false, 12, 12},
		{"forced", 3 * time.Hour, true, 10, 12},
		{"forced but uncommitted", 3 * time.Hour, true, 9, 9},
	} {
		r := newCompactionFixture(t, topic).replica
		r.High.Store(test.high)
		r.PrepareCompaction(compactionStart.Add(test.elapsed), test.force)
		require.Equal(t, test.active, r.Log.ActiveSegmentBase(), test.name)
	}
}

func TestCompactionCoversOnlyCommittedRecordsOlderThanMinimumLag(t *testing.T) {
	const lag = 10 * time.Hour
	for _, test := range []struct {
		name         string
		lag, elapsed time.Duration
		high, want   log.Offset
	}{
		{"only the timestamps are old enough", lag, lag - 1, 12, 0},
		{"one segment is old enough", lag, lag, 12, 3},
		{"two segments are old enough", lag, lag + time.Hour, 12, 6},
		{"old but uncommitted", lag, 2 * lag, 4, 4},
		{"times do not matter without a lag", 0, 0, 11, 11},
	} {
		r := newCompactionFixture(t, partition.TopicConfig{Compact: true, MinCompactionLag: test.lag}).replica
		r.High.Store(int64(test.high))
		require.Equal(t, test.want, r.PrepareCompaction(compactionStart.Add(test.elapsed), false).UpTo, test.name)
	}
}

func TestCompactionMergesOnlySegmentsThatExpireTogether(t *testing.T) {
	now := compactionStart.Add(3 * time.Hour)
	r := newCompactionFixture(t, partition.TopicConfig{Compact: true}).replica
	require.Nil(t, r.PrepareCompaction(now, false).MayMergeSegments, "nothing expires")

	r.SetTopicConfig(partition.TopicConfig{Compact: true, CompactAndDelete: true, Retention: 200 * time.Hour})
	mayMerge := r.PrepareCompaction(now, false).MayMergeSegments // within periods of two hours
	require.True(t, mayMerge(3, 6))
	require.False(t, mayMerge(6, 9))
	require.True(t, mayMerge(9, 12))
}
