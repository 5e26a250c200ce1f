package local

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// endOfRecordsOlderThan returns the offset below which all records have been stored for the given time.
func (l *retentionState) endOfRecordsOlderThan(at retention.Reading, age time.Duration) log.Offset {
	return l.recordStorageTimes.EndOfRecordsOlderThan(at.For(age), age)
}

// timestampTime is like [retention.Reading.For], for the timestamps of records.
func timestampTime(at retention.Reading, limit, allowance time.Duration) time.Time {
	if allowance > partition.MaxAhead {
		return at.Trusted // a distant timestamp may be intended
	}
	return at.For(limit)
}

// spareUnreadRecords lowers end, below which the records have expired, to the first one that expired
// during a gap and that a group has not read.
func (r *Replica) spareUnreadRecords(gaps []retention.Gap, maxAge time.Duration, end log.Offset) log.Offset {
	for _, g := range gaps {
		l := r.lockRetentionState()
		from, to := l.recordStorageTimes.AgedDuring(g, maxAge, r.Log.Segments())
		l.unlock()
		if from, to = max(from, r.Log.FirstUndeletedOffset()), min(to, end); from < to {
			if unread := r.host.KeepUnread(from, to); unread < to {
				end = unread
			}
		}
	}
	return end
}

// TombstoneTime returns the time to pass to [log.Log.Compact], which decides by it which tombstones have
// expired. It adjusts cfg, a result of [Replica.PrepareCompaction], so that a tombstone's retention starts
// at the present storage time nevertheless. It runs off the owner goroutine.
func (r *Replica) TombstoneTime(now time.Time, cfg *log.CompactConfig) time.Time {
	t, age := r.host.Timeline(now), cfg.TombstoneAge
	at := t.For(age)
	if t.Unverified {
		cfg.UpTo = 0
		return at
	}
	for _, g := range t.Gaps {
		expiry, end := r.Log.NextTombstoneExpiry(), r.Log.CompactedBelow()
		expired := !expiry.IsZero() && !expiry.After(at) && !expiry.After(g.To.For(age))
		if before := g.From.For(age); expired && before.Before(at) && r.host.KeepUnread(r.Log.Start(), end) < end {
			if at = before; at.IsZero() { // the start of the stop is unknown
				at = expiry.Add(-time.Millisecond)
			}
		}
	}
	cfg.TombstoneAge = retention.Sum(age, t.Latest.Sub(at))
	return at
}
