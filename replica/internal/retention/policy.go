// Package retention decides when a replica rolls, expires and compacts its segments. It does no
// I/O and reads no clock.
//
// Producers choose the timestamps of records, so timestamps cannot say how long a record has been
// stored. Each replica therefore keeps [RecordStorageTimes], which give the latest time at which each
// record can have been stored (its storage time). A missing or lost one can delay a deletion, but
// never brings one forward. Storage times come from the broker's [Timeline], which guards them against
// wrong clocks.
//
// # Compaction
//
// A tenth of MaxCompactionLag is set aside for a pass. A pass runs:
//
//   - When half the bytes in closed segments are uncompacted. It reads the partition two to four times, and rewrites the
//     segments of which it frees at least a fifth, or that have new transactions. The others, and all later tombstones,
//     wait for the next kind of pass.
//   - When a record has waited for MaxCompactionLag, or space is short. It reads as much, and rewrites every segment that
//     has an obsolete record.
//   - When a tombstone expires. It reads the segments that have changed since the last such pass, and rewrites those with
//     expired tombstones.
//
// Small neighbouring segments are merged too. The threshold of a fifth does not apply to a partition below 4 MiB, or if
// MaxCompactionLag is unlimited or well above MinCompactionLag plus TombstoneRetention. If more than 500,000 keys are
// uncompacted, a pass also writes a temporary file of 24 bytes per record. Without space for that, it takes one pass per
// 500,000 keys.
package retention

import (
	"cmp"
	"math"
	"time"

	"github.com/samsalog/samsa/partition"
)

// CleanupInterval is how often a broker records storage times and applies retention and compaction.
const CleanupInterval = 10 * time.Second

// Never is the duration of a limit that does not apply.
const Never time.Duration = math.MaxInt64

// compactedTopicUpgradeGrace is the Policy.UpgradeGracePeriod of a compacted topic with unlimited
// retention.
const compactedTopicUpgradeGrace = 7 * 24 * time.Hour

// rollPartlyDeletedAfter is the age at which a segment with deleted records is closed. Only whole
// segments leave the disk, and with little traffic one would take months to fill. The time of a
// deletion is not stored, so the age counts from the first storage time, which is earlier and
// survives restarts.
const rollPartlyDeletedAfter = time.Hour

// A Policy holds the limits that follow from a topic's configuration.
type Policy struct {
	MaxAge   time.Duration // age at which a record expires
	MaxBytes int64         // size limit per partition; 0 means no limit

	RollSegmentAfter         time.Duration // time from a segment's first storage time until the segment is closed
	StorageTimesSaveInterval time.Duration // minimum time between two writes of StorageTimesFile
	UpgradeGracePeriod       time.Duration // how long records written by an earlier release are exempt from the limits

	Compacts           bool          // without it, the fields below do not apply
	MinCompactionLag   time.Duration // how long a new record is exempt from compaction
	CompactAfter       time.Duration // time from a record's storage time until a compaction must cover it
	TombstoneRetention time.Duration // how long a tombstone survives after its first compaction
	SegmentMergeWindow time.Duration // compaction merges only segments that end in the same period of this length
}

// PolicyOf returns the policy of a topic.
func PolicyOf(t partition.TopicConfig) Policy {
	p := Policy{MaxAge: Never, RollSegmentAfter: Never, CompactAfter: Never, SegmentMergeWindow: Never, UpgradeGracePeriod: neverIfNotPositive(t.Retention)}
	if !t.Compact || t.CompactAndDelete {
		p.MaxAge, p.MaxBytes = neverIfNotPositive(t.Retention), max(t.RetentionBytes, 0)
	}
	if p.MaxAge != Never {
		slack := max(p.MaxAge/10, time.Minute)
		p.RollSegmentAfter, p.SegmentMergeWindow = segmentRollAge(slack), slack/10
	}
	if t.Compact {
		p.setCompactionLimits(t)
	}
	p.RollSegmentAfter = min(p.RollSegmentAfter, neverIfNotPositive(t.SegmentAge))
	p.StorageTimesSaveInterval = min(p.RollSegmentAfter/4, p.CompactAfter/20, time.Hour)
	return p
}

func (p *Policy) setCompactionLimits(t partition.TopicConfig) {
	p.Compacts = true
	p.MinCompactionLag = max(t.MinCompactionLag, 0)
	p.TombstoneRetention = neverIfNotPositive(cmp.Or(t.TombstoneRetention, partition.DefaultTombstoneRetention))
	switch {
	case t.MaxCompactionLag != 0:
		p.UpgradeGracePeriod = 0 // the user has configured the compaction schedule explicitly
	case p.UpgradeGracePeriod == Never:
		p.UpgradeGracePeriod = compactedTopicUpgradeGrace
	}
	if t.MaxCompactionLag < 0 || p.MinCompactionLag >= Never-partition.DefaultMaxCompactionLag {
		return // compaction has no deadline
	}
	slack := partition.DefaultMaxCompactionLag
	if t.MaxCompactionLag > 0 {
		slack = t.MaxCompactionLag - p.MinCompactionLag
	}
	// A tenth of the slack is left for the compaction itself.
	p.CompactAfter = p.MinCompactionLag + max(slack-slack/10-3*CleanupInterval, 0)
	if p.MinCompactionLag > 0 { // a segment is compactable only once its newest record is old enough
		p.RollSegmentAfter = min(p.RollSegmentAfter, segmentRollAge(slack))
	}
}

// RollAge returns the time from the first storage time of the active segment until it is closed.
func (p *Policy) RollAge(partlyDeleted bool) time.Duration {
	if partlyDeleted {
		return min(p.RollSegmentAfter, rollPartlyDeletedAfter)
	}
	return p.RollSegmentAfter
}

// MinFreed returns the fraction of a segment that a compaction before the deadline must free to rewrite it, in
// a log of the given size. Deferring a segment also keeps the later tombstones until the deadline, which must
// at most double their lifetime. It does not pay in a small log.
func (p *Policy) MinFreed(logBytes int64) float64 {
	if p.CompactAfter == Never || p.CompactAfter-p.MinCompactionLag > p.TombstoneRetention || logBytes < 4<<20 {
		return 0
	}
	return 0.2
}

// SizeLimit returns MaxBytes for a log that ends with the given bytes of uncommitted records. Those may
// still be truncated, so they must not displace committed ones.
func (p *Policy) SizeLimit(uncommitted int64) int64 {
	return p.MaxBytes + min(uncommitted, math.MaxInt64-p.MaxBytes)
}

// segmentRollAge returns the age at which to close segments so that no record outlives its limit by
// more than slack. A record waits for the newest one in the leader's segment, and on a follower's
// disk also for the newest one in the follower's segment, so each may span a third of the slack.
// The first storage time is recorded up to one Interval late, and half an Interval absorbs timer jitter.
func segmentRollAge(slack time.Duration) time.Duration {
	return max((slack/3).Truncate(CleanupInterval)-CleanupInterval-CleanupInterval/2, 0)
}

func neverIfNotPositive(d time.Duration) time.Duration {
	if d <= 0 {
		return Never
	}
	return d
}

// TimestampAllowance returns how much longer a record is kept, at most, because its timestamp is later
// than its storage time. Only a leader with a wrong clock accepts a timestamp that is further ahead.
func TimestampAllowance(t partition.TopicConfig) time.Duration {
	return neverIfNotPositive(cmp.Or(t.MaxTimestampAhead, partition.MaxAhead))
}

// Sum adds two durations that are not negative. It returns Never if they overflow.
func Sum(a, b time.Duration) time.Duration { return a + min(b, Never-a) }
