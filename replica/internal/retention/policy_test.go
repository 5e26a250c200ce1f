package retention

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestUpgradeGracePeriodDependsOnRetentionAndCompactionSettings(t *testing.T) {
	for _, c := range []struct {
		topic partition.TopicConfig
		want  time.Duration
	}{
		{partition.TopicConfig{Retention: time.Hour}, time.Hour},
		{partition.TopicConfig{Retention: time.Hour, Compact: true}, time.Hour},
		{partition.TopicConfig{Retention: -1, RetentionBytes: 1000}, Never},
		{partition.TopicConfig{Retention: -1, Compact: true}, 7 * 24 * time.Hour},
		{partition.TopicConfig{Retention: -1, Compact: true, MaxCompactionLag: time.Hour}, 0},
	} {
		require.Equal(t, c.want, PolicyOf(c.topic).UpgradeGracePeriod, "%+v", c.topic)
	}
}

func TestDeletionLimitsApplyUnlessTopicIsOnlyCompacted(t *testing.T) {
	for _, c := range []struct {
		topic partition.TopicConfig
		age   time.Duration
		bytes int64
	}{
		{partition.TopicConfig{}, Never, 0},
		{partition.TopicConfig{Retention: -1, RetentionBytes: -1}, Never, 0},
		{partition.TopicConfig{Retention: time.Hour, RetentionBytes: 9}, time.Hour, 9},
		{partition.TopicConfig{Retention: time.Hour, RetentionBytes: 9, Compact: true}, Never, 0},
		{partition.TopicConfig{Retention: time.Hour, RetentionBytes: 9, Compact: true, CompactAndDelete: true}, time.Hour, 9},
	} {
		p := PolicyOf(c.topic)
		require.Equal(t, c.age, p.MaxAge, "%+v", c.topic)
		require.Equal(t, c.bytes, p.MaxBytes, "%+v", c.topic)
		require.Equal(t, c.topic.Compact, p.Compacts, "%+v", c.topic)
	}
}

func TestCompactionSettingsOfZeroMeanDefaultAndNegativeMeanNone(t *testing.T) {
	for _, c := range []struct{ setting, minLag, tombstones time.Duration }{
		{time.Hour, time.Hour, time.Hour},
		{0, 0, partition.DefaultTombstoneRetention},
		{-1, 0, Never},
	} {
		p := PolicyOf(partition.TopicConfig{Compact: true, MinCompactionLag: c.setting, TombstoneRetention: c.setting})
		require.Equal(t, c.minLag, p.MinCompactionLag)
		require.Equal(t, c.tombstones, p.TombstoneRetention)
	}
}

func TestCleanupScheduleFollowsTheTightestLimit(t *testing.T) {
	type schedule struct{ roll, merge, compact, save string } // empty means never
	format := func(d time.Duration) string {
		if d == Never {
			return ""
		}
		return d.String()
	}
	compacted := func(minLag, maxLag time.Duration) partition.TopicConfig {
		return partition.TopicConfig{Compact: true, MinCompactionLag: minLag, MaxCompactionLag: maxLag}
	}
	for _, c := range []struct {
		topic partition.TopicConfig
		want  schedule
	}{
		{partition.TopicConfig{Retention: -1}, schedule{save: "1h0m0s"}},
		{partition.TopicConfig{Retention: 7 * 24 * time.Hour}, schedule{roll: "5h35m45s", merge: "1h40m48s", save: "1h0m0s"}},
		{partition.TopicConfig{Retention: time.Hour}, schedule{roll: "1m45s", merge: "36s", save: "26.25s"}},
		{partition.TopicConfig{Retention: time.Second}, schedule{roll: "5s", merge: "6s", save: "1.25s"}},
		{partition.TopicConfig{Retention: time.Hour, SegmentAge: time.Minute}, schedule{roll: "1m0s", merge: "36s", save: "15s"}},
		{compacted(0, 0), schedule{compact: "21h35m30s", save: "1h0m0s"}},
		{compacted(0, time.Hour), schedule{compact: "53m30s", save: "2m40.5s"}},
		{compacted(time.Hour, 0), schedule{roll: "7h59m45s", compact: "22h35m30s", save: "1h0m0s"}},
		{compacted(time.Hour, 2*time.Hour), schedule{roll: "19m45s", compact: "1h53m30s", save: "4m56.25s"}},
		{compacted(time.Second, 2*time.Second), schedule{roll: "0s", compact: "1s", save: "0s"}},
		{
			partition.TopicConfig{Compact: true, MinCompactionLag: time.Hour, CompactAndDelete: true, Retention: time.Hour},
			schedule{roll: "1m45s", merge: "36s", compact: "22h35m30s", save: "26.25s"},
		},
		{compacted(time.Hour, -1), schedule{save: "1h0m0s"}},
	} {
		p := PolicyOf(c.topic)
		got := schedule{format(p.RollSegmentAfter), format(p.SegmentMergeWindow), format(p.CompactAfter), format(p.StorageTimesSaveInterval)}
		require.Equal(t, c.want, got, "%+v", c.topic)
	}
}

// The maximum of min.compaction.lag.ms suspends compaction.
func TestUnlimitedMinCompactionLagDoesNotRollAtEveryCleanup(t *testing.T) {
	for _, maxLag := range []time.Duration{0, Never} {
		for _, minLag := range []time.Duration{Never, Never.Truncate(time.Millisecond), Never - partition.DefaultMaxCompactionLag} {
			p := PolicyOf(partition.TopicConfig{Compact: true, MinCompactionLag: minLag, MaxCompactionLag: maxLag})
			require.Equal(t, Never, p.RollSegmentAfter)
			require.Equal(t, Never, p.CompactAfter)
			require.Equal(t, minLag, p.MinCompactionLag)
		}
	}
}

func TestCompactionDefersSegmentsOnlyInLargeLogWithDeadline(t *testing.T) {
	for _, test := range []struct {
		topic partition.TopicConfig
		bytes int64
		want  float64
	}{
		{partition.TopicConfig{}, 4 << 20, 0.2},
		{partition.TopicConfig{}, 4<<20 - 1, 0},
		{partition.TopicConfig{MinCompactionLag: 48 * time.Hour}, 4 << 20, 0.2},
		{partition.TopicConfig{MaxCompactionLag: -1, TombstoneRetention: -1}, 4 << 20, 0},
		{partition.TopicConfig{TombstoneRetention: time.Hour}, 4 << 20, 0},
		{partition.TopicConfig{MaxCompactionLag: time.Hour, TombstoneRetention: 53*time.Minute + 30*time.Second}, 4 << 20, 0.2},
	} {
		test.topic.Compact = true
		p := PolicyOf(test.topic)
		require.Equal(t, test.want, p.MinFreed(test.bytes), "%+v", test)
	}
}

func TestSizeLimitAddsUncommittedBytesWithoutOverflow(t *testing.T) {
	p := Policy{MaxBytes: math.MaxInt64 - 2}
	require.Equal(t, int64(math.MaxInt64-1), p.SizeLimit(1))
	require.Equal(t, int64(math.MaxInt64), p.SizeLimit(3))
}
