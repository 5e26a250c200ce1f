package local

import (
	"math"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// KeptFor returns how long a topic keeps records by their time; 0: for good.
func KeptFor(t partition.TopicConfig) time.Duration {
	if t.Compact && !t.CompactAndDelete {
		return 0
	}
	return max(t.Retention, 0)
}

// Retain removes the segments that the topic does not keep. The copy must lead: followers go
// after their leader. Retain runs beside the owner.
func (c *Copy) Retain(now time.Time, t partition.TopicConfig) {
	p, high := retention.PolicyOf(t), c.HighWatermark()
	l := c.lockArrivals()
	old := min(l.arrivals.OlderThan(now, p.Age), high)
	if p.Bytes > 0 && l.inGrace(c.Log.Start(), now) {
		// Earlier releases rolled by size only, so they kept up to one full segment more.
		p.Bytes += min(t.SegmentBytes, math.MaxInt64-p.Bytes)
	}
	l.unlock()
	if old > c.Log.Start() {
		c.expire(now, log.Retention{Age: p.Age}, old)
	}
	if p.Bytes > 0 {
		c.expire(now, log.Retention{Bytes: p.Bytes}, high)
	}
	_ = c.Trim(c.Log.Start()) // removes a segment that was still active when its records were deleted
}

// ShortenGrace removes the segments that are kept only because of an upgrade, and that the earlier
// release would have deleted by now: full segments whose timestamps have expired. It is for a
// leader whose disk is nearly full, and reports whether it removed any.
func (c *Copy) ShortenGrace(now time.Time, t partition.TopicConfig) bool {
	start := c.Log.Start()
	l := c.lockArrivals()
	upTo := min(l.arrivals.Upgrade.End-1, c.HighWatermark()) // excludes the segment that was active
	l.unlock()
	if upTo > start {
		c.expire(now, log.Retention{Age: KeptFor(t)}, upTo)
	}
	return c.Log.Start() > start
}

// expire removes the segments below upTo that keep does not cover.
func (c *Copy) expire(now time.Time, keep log.Retention, upTo log.Offset) {
	start, roll, err := c.Log.Expired(now, keep, upTo)
	if err == nil && roll && c.host.Roll() {
		start, _, err = c.Log.Expired(now, keep, upTo)
	}
	if err != nil {
		c.host.Keeps("retention", err)
		return
	}
	_ = c.Trim(start) // the host knows
}

// Trim removes what lies below start, and tells the machine where the log starts now. It runs
// beside the owner.
func (c *Copy) Trim(start log.Offset) error {
	before := c.Log.Start()
	deleteBefore := c.Log.DeleteBefore
	if c.mayWriteNewFormats() {
		deleteBefore = c.Log.DeleteRecordsBefore
	}
	err := deleteBefore(start)
	now := c.Log.Start()
	if err == nil && now == c.Log.End() && c.Log.ActiveBase() < now && c.host.Roll() { // all of it is gone, and its segment can go too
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
		c.TakenOut(below)
	}
	return err
}

// TakenOut tells the machine that something was taken out of the log: all below an offset, or
// superseded records.
func (c *Copy) TakenOut(below log.Offset) {
	c.host.Own(func(now time.Time) {
		if c.Leader != nil {
			below = c.Log.FirstLive() // followers must delete no more than the leader has
		}
		c.Step(now, replica.Started{Start: c.Log.Start(), Below: below, Removed: c.Log.RemovedBelow()})
	})
}

// knownCommitted returns the high watermark that a new leader starts with. Only committed records
// are deleted, so a partly deleted batch is committed, even if a restart has lost that knowledge.
func (c *Copy) knownCommitted() log.Offset {
	high, first := c.HighWatermark(), c.Log.FirstLive()
	if first <= max(high, c.Log.Start()) {
		return high
	}
	data, _ := c.Log.Read(first, c.Log.End(), 1) // the first fetch reports a damaged batch
	if b, _, err := log.SplitBatch(data); err == nil {
		return b.Next()
	}
	return high
}
