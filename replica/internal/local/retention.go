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
func (c *Replica) Retain(now time.Time, t partition.TopicConfig, bounds Bounds) {
	p, stable := retention.PolicyOf(t), c.StableOffset()
	at, allowance := c.host.Timeline(now), retention.TimestampAllowance(t)
	l := c.lockRetentionState()
	old := min(l.endOfRecordsOlderThan(at.Reading, p.MaxAge), stable)
	overdue := l.endOfRecordsOlderThan(at.Reading, retention.Sum(p.MaxAge, allowance)) // whatever their timestamps
	if p.MaxBytes > 0 && l.inUpgradeGracePeriod(c.Log.Start(), at.Reading) {
		// Earlier releases rolled by size only, so they kept up to one full segment more.
		p.MaxBytes += min(t.SegmentBytes, math.MaxInt64-p.MaxBytes)
	}
	l.unlock()
	if old = c.spareUnreadRecords(at.Gaps, p.MaxAge, old); min(old, overdue) > c.Log.Start() {
		c.deleteExpiredSegments(endOfTime, log.Retention{Age: p.MaxAge}, min(old, overdue), bounds.Age)
	}
	if old > max(overdue, c.Log.Start()) {
		c.deleteExpiredSegments(timestampTime(at.Reading, p.MaxAge, allowance), log.Retention{Age: p.MaxAge}, old, bounds.Age)
	}
	if p.MaxBytes > 0 {
		if uncommitted, err := c.Log.SizeFrom(c.HighWatermark()); err != nil {
			c.host.Keeps("retention", err)
		} else {
			c.deleteExpiredSegments(now, log.Retention{Bytes: p.SizeLimit(uncommitted)}, stable, bounds.Size)
		}
	}
	_ = c.Trim(c.Log.Start()) // removes a segment that was still active when its records were deleted
}

// EndOfRecordsBeyond returns the offset below which the limits on age and size could delete records now, or
// once the grace period after a long stop has passed. It runs off the owner goroutine.
func (c *Replica) EndOfRecordsBeyond(now time.Time, limits partition.Limits) (log.Offset, error) {
	if !c.retention.storageTimesLoaded.Load() {
		return 0, errors.New("the replica has not loaded its storage times yet")
	}
	stable := c.StableOffset()
	end, _, err := c.Log.Expired(now, log.Retention{Bytes: limits.RetentionBytes}, stable)
	if limits.Retention <= 0 {
		return end, err
	}
	latest := c.host.Timeline(now).Latest
	if now.After(latest) { // the timeline has yet to verify the clock
		latest = now
	}
	l := c.lockRetentionState()
	defer l.unlock()
	old := l.recordStorageTimes.EndOfRecordsOlderThan(latest, limits.Retention)
	return max(end, min(old, stable)), err
}

// DeleteExpiredPreUpgradeSegments removes the segments that are kept only because of an upgrade, and that the earlier
// release would have deleted by now: full segments whose timestamps have expired. It is for a
// leader whose disk is nearly full, and reports whether it removed any.
func (c *Replica) DeleteExpiredPreUpgradeSegments(now time.Time, t partition.TopicConfig, bounds Bounds) bool {
	start := c.Log.Start()
	l := c.lockRetentionState()
	upTo := min(l.recordStorageTimes.PreUpgradeRecords.EndOffset-1, c.StableOffset()) // excludes the segment that was active
	l.unlock()
	if upTo > start {
		c.deleteExpiredSegments(c.host.Timeline(now).Trusted, log.Retention{Age: retentionTime(t)}, upTo, bounds.Age)
	}
	return c.Log.Start() > start
}

// deleteExpiredSegments deletes the segments below upTo that exceed the limits in keep.
func (c *Replica) deleteExpiredSegments(now time.Time, keep log.Retention, upTo log.Offset, bound Bound) {
	start, roll, err := c.Log.Expired(now, keep, upTo)
	if err == nil && bound != nil && (roll || start > c.Log.Start()) {
		if !roll {
			upTo = start
		}
		upTo = bound(upTo)
		start, roll, err = c.Log.Expired(now, keep, upTo)
	}
	if err == nil && roll && c.host.Roll() {
		start, _, err = c.Log.Expired(now, keep, upTo)
	}
	if err != nil {
		c.host.Keeps("retention", err)
		return
	}
	_ = c.Trim(start) // Trim reports errors to the host
}

// Trim deletes the records below start and notifies the state machine of the new log start. It runs
// off the owner goroutine.
func (c *Replica) Trim(start log.Offset) error {
	before := c.Log.Start()
	err := c.Log.DeleteRecordsBefore(start)
	now := c.Log.Start()
	if err == nil && now == c.Log.End() && c.Log.ActiveSegmentBase() < now && c.host.Roll() { // every record is deleted, so the active segment can be deleted too
		err = c.Log.DeleteBefore(now)
	}
	if err != nil {
		c.host.Keeps("delete", err)
	}
	if c.host.Down() {
		return err
	}
	if now > before {
		c.host.Trimmed(before)
	}
	if below := now; now > before || err == nil && start > now {
		if err == nil {
			below = max(below, start)
		}
		c.NotifyRecordsRemoved(below)
	}
	return err
}

// NotifyRecordsRemoved notifies the state machine that records were removed from the log, either by
// deleting everything below an offset or by compaction.
func (c *Replica) NotifyRecordsRemoved(below log.Offset) {
	c.host.Own(func(now time.Time) {
		if c.Leader != nil {
			below = c.Log.FirstUndeletedOffset() // followers must delete no more than the leader has
		}
		c.Step(now, replica.LogTrimmed{Start: c.Log.Start(), Below: below, Removed: c.Log.RemovedBelow()})
	})
}

// reportPartlyDeletedBatch notifies the state machine if the first undeleted offset is inside the
// log's first batch. The owner calls it.
func (c *Replica) reportPartlyDeletedBatch(now time.Time) {
	if first := c.Log.FirstUndeletedOffset(); first > c.Log.Start() {
		c.Step(now, replica.LogTrimmed{Below: first})
	}
}

// initialHighWatermark returns the high watermark that a new leader starts with. Only committed
// records are deleted, so a partly deleted batch is committed, even if a restart has lost that
// knowledge.
func (c *Replica) initialHighWatermark() log.Offset {
	high, first := c.HighWatermark(), c.Log.FirstUndeletedOffset()
	if first <= max(high, c.Log.Start()) {
		return high
	}
	data, _ := c.Log.Read(first, c.Log.End(), 1) // the first fetch reports a damaged batch
	if b, _, err := log.SplitBatch(data); err == nil {
		return b.Next()
	}
	return high
}
