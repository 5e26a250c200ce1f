package local

import (
	"errors"
	"math"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// endOfTime is a time at which every timestamp has expired.
var endOfTime = time.UnixMilli(math.MaxInt64 / 2)

// retentionTime returns how long a topic retains records, or 0 if they never expire.
func retentionTime(t partition.TopicConfig) time.Duration {
	if t.Compact && !t.CompactAndDelete {
		return 0
	}
	return max(t.Retention, 0)
}

// A Bound is asked before the records below upTo are deleted. It returns the offset from which they
// must stay, or upTo. It may block.
type Bound func(upTo log.Offset) log.Offset

// Bounds has the bounds of a topic's limits on age and size. A limit whose bound is nil always applies.
type Bounds struct{ Age, Size Bound }

// Retain deletes the segments below the stable offset that exceed the topic's retention limits. The
// replica must be the leader, because followers adopt their leader's log start. Retain runs off the
// owner goroutine.
func (r *Replica) Retain(now time.Time, t partition.TopicConfig, bounds Bounds) {
	p, stable := retention.PolicyOf(t), r.StableOffset()
	at, allowance := r.host.Timeline(now), retention.TimestampAllowance(t)
	l := r.lockRetentionState()
	old := min(l.endOfRecordsOlderThan(at.Reading, p.MaxAge), stable)
	overdue := l.endOfRecordsOlderThan(at.Reading, retention.Sum(p.MaxAge, allowance)) // whatever their timestamps
	if p.MaxBytes > 0 && l.inUpgradeGracePeriod(r.Log.Start(), at.Reading) {
		// Earlier releases rolled by size only, so they kept up to one full segment more.
		p.MaxBytes += min(t.SegmentBytes, math.MaxInt64-p.MaxBytes)
	}
	l.unlock()
	if old = r.spareUnreadRecords(at.Gaps, p.MaxAge, old); min(old, overdue) > r.Log.Start() {
		r.deleteExpiredSegments(endOfTime, log.Retention{Age: p.MaxAge}, min(old, overdue), bounds.Age)
	}
	if old > max(overdue, r.Log.Start()) {
		r.deleteExpiredSegments(timestampTime(at.Reading, p.MaxAge, allowance), log.Retention{Age: p.MaxAge}, old, bounds.Age)
	}
	if p.MaxBytes > 0 {
		if uncommitted, err := r.Log.SizeFrom(r.HighWatermark()); err != nil {
			r.host.DeletionFailed("retention", err)
		} else {
			r.deleteExpiredSegments(now, log.Retention{Bytes: p.SizeLimit(uncommitted)}, stable, bounds.Size)
		}
	}
	_ = r.Trim(r.Log.Start()) // removes a segment that was still active when its records were deleted
}

// EndOfRecordsBeyond returns the offset below which the limits on age and size could delete records now, or
// once the grace period after a long stop has passed. It runs off the owner goroutine.
func (r *Replica) EndOfRecordsBeyond(now time.Time, limits partition.Limits) (log.Offset, error) {
	if !r.retention.storageTimesLoaded.Load() {
		return 0, errors.New("the replica has not loaded its storage times yet")
	}
	stable := r.StableOffset()
	end, _, err := r.Log.Expired(now, log.Retention{Bytes: limits.RetentionBytes}, stable)
	if limits.Retention <= 0 {
		return end, err
	}
	latest := r.host.Timeline(now).Latest
	if now.After(latest) { // the timeline has yet to verify the clock
		latest = now
	}
	l := r.lockRetentionState()
	defer l.unlock()
	old := l.recordStorageTimes.EndOfRecordsOlderThan(latest, limits.Retention)
	return max(end, min(old, stable)), err
}

// DeleteExpiredPreUpgradeSegments removes the segments that are kept only because of an upgrade, and that the earlier
// release would have deleted by now: full segments whose timestamps have expired. It is for a
// leader whose disk is nearly full, and reports whether it removed any.
func (r *Replica) DeleteExpiredPreUpgradeSegments(now time.Time, t partition.TopicConfig, bounds Bounds) bool {
	start := r.Log.Start()
	l := r.lockRetentionState()
	upTo := min(l.recordStorageTimes.PreUpgradeRecords.EndOffset-1, r.StableOffset()) // excludes the segment that was active
	l.unlock()
	if upTo > start {
		r.deleteExpiredSegments(r.host.Timeline(now).Trusted, log.Retention{Age: retentionTime(t)}, upTo, bounds.Age)
	}
	return r.Log.Start() > start
}

// deleteExpiredSegments deletes the segments below upTo that exceed the limits in keep.
func (r *Replica) deleteExpiredSegments(now time.Time, keep log.Retention, upTo log.Offset, bound Bound) {
	start, roll, err := r.Log.Expired(now, keep, upTo)
	if err == nil && bound != nil && (roll || start > r.Log.Start()) {
		if !roll {
			upTo = start
		}
		upTo = bound(upTo)
		start, roll, err = r.Log.Expired(now, keep, upTo)
	}
	if err == nil && roll && r.host.Roll() {
		start, _, err = r.Log.Expired(now, keep, upTo)
	}
	if err != nil {
		r.host.DeletionFailed("retention", err)
		return
	}
	_ = r.Trim(start) // Trim reports errors to the host
}

// Trim deletes the records below start and notifies the state machine of the new log start. It runs
// off the owner goroutine.
func (r *Replica) Trim(start log.Offset) error {
	before := r.Log.Start()
	err := r.Log.DeleteRecordsBefore(start)
	now := r.Log.Start()
	if err == nil && now == r.Log.End() && r.Log.ActiveSegmentBase() < now && r.host.Roll() { // every record is deleted, so the active segment can be deleted too
		err = r.Log.DeleteBefore(now)
	}
	if err != nil {
		r.host.DeletionFailed("delete", err)
	}
	if r.host.Down() {
		return err
	}
	if now > before {
		r.host.Trimmed(before)
	}
	if below := now; now > before || err == nil && start > now {
		if err == nil {
			below = max(below, start)
		}
		r.NotifyRecordsRemoved(below)
	}
	return err
}

// NotifyRecordsRemoved notifies the state machine that records were removed from the log, either by
// deleting everything below an offset or by compaction.
func (r *Replica) NotifyRecordsRemoved(below log.Offset) {
	r.host.RunAsOwner(func(now time.Time) {
		if r.Leader != nil {
			below = r.Log.FirstUndeletedOffset() // followers must delete no more than the leader has
		}
		r.Step(now, replica.LogTrimmed{Start: r.Log.Start(), Below: below, Removed: r.Log.RemovedBelow()})
	})
}

// reportPartlyDeletedBatch notifies the state machine if the first undeleted offset is inside the
// log's first batch. The owner calls it.
func (r *Replica) reportPartlyDeletedBatch(now time.Time) {
	if first := r.Log.FirstUndeletedOffset(); first > r.Log.Start() {
		r.Step(now, replica.LogTrimmed{Below: first})
	}
}

// initialHighWatermark returns the high watermark that a new leader starts with. Only committed
// records are deleted, so a partly deleted batch is committed, even if a restart has lost that
// knowledge.
func (r *Replica) initialHighWatermark() log.Offset {
	high, first := r.HighWatermark(), r.Log.FirstUndeletedOffset()
	if first <= max(high, r.Log.Start()) {
		return high
	}
	data, _ := r.Log.Read(first, r.Log.End(), 1) // the first fetch reports a damaged batch
	if b, _, err := log.SplitBatch(data); err == nil {
		return b.Next()
	}
	return high
}
