package log

import (
	"math"
	"time"
)

// These methods let a program sleep until the cleanup of an unchanged log has something to do. They
// return zero if it never will, read no file, and are safe for concurrent use.

// NextAging returns the first time after now at which a segment reaches the given age, as
// [Retention].Age and [CompactConfig].MinLag measure it. Call it after [Log.Expired] or
// [Log.Compact], which load the timestamps of the segments.
func (l *Log) NextAging(now time.Time, age time.Duration) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest, next := now.UnixMilli()-age.Milliseconds(), int64(math.MaxInt64/2)
	for _, s := range l.state.segments {
		if s.hasDigest && s.digest.maxTimestamp >= oldest { // retention needs a segment to exceed the age
			next = min(next, max(s.digest.maxTimestamp, oldest+1))
		}
	}
	if next == math.MaxInt64/2 {
		return time.Time{}
	}
	return time.UnixMilli(next + age.Milliseconds())
}

// NextTombstoneExpiry returns the time from which [Log.Compact] removes a tombstone or a marker that
// an earlier pass has kept.
func (l *Log) NextTombstoneExpiry() time.Time {
	if l.acquireMaintenanceLock() != nil {
		return time.Time{}
	}
	defer l.releaseMaintenanceLock()
	if horizon := l.bounds.nextDeleteHorizon; horizon != noDeleteHorizon {
		return time.UnixMilli(horizon)
	}
	return time.Time{}
}

// NextProducerExpiry returns the time from which [Log.ExpireProducers] may discard a producer.
func (l *Log) NextProducerExpiry(idle time.Duration) time.Time {
	t := l.producers
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.entries) == 0 {
		return time.Time{}
	}
	oldest := t.entries[0].lastAppendTime
	for i := range t.entries {
		oldest = min(oldest, t.entries[i].lastAppendTime)
	}
	return time.UnixMilli(oldest).Add(idle)
}
