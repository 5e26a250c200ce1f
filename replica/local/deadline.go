package local

import (
	"time"

	"github.com/samsalog/samsa/internal/idle"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// NextCleanup returns the first time after now at which the passage of time alone can make the replica
// roll, expire or compact a segment, or zero if it cannot. now must not be later than the start of the
// last cleanup. It may be called from any goroutine.
func (c *Replica) NextCleanup(now time.Time) (next time.Time) {
	consider := func(at time.Time) {
		if at.After(now) {
			next = idle.Earlier(next, at)
		}
	}
	l := c.lockRetentionState()
	p := l.policy
	for _, age := range []time.Duration{p.RollSegmentAfter, p.MaxAge, p.MinCompactionLag, p.CompactAfter} {
		consider(l.recordStorageTimes.NextAging(now, age))
	}
	if l.recordStorageTimes.PreUpgradeRecords.EndOffset > 0 && p.UpgradeGracePeriod != retention.Never {
		consider(l.upgradeGraceEnd())
	}
	l.unlock()
	for _, age := range []time.Duration{p.MaxAge, p.MinCompactionLag} { // timestamps may be later than storage times
		if age > 0 && age != retention.Never {
			consider(c.Log.NextAging(now, age))
		}
	}
	if p.Compacts {
		consider(c.Log.NextTombstoneExpiry())
	}
	return next
}

// NextStorageTimesSave returns the time from which [Replica.SaveRecordStorageTimes] writes the arrivals
// file, or zero if that is up to date.
func (c *Replica) NextStorageTimesSave() time.Time {
	l := c.lockRetentionState()
	defer l.unlock()
	if !l.hasUnsavedChanges || !c.mayWriteNewFileFormats() {
		return time.Time{}
	}
	return l.savedAt.Add(max(l.policy.StorageTimesSaveInterval, 1))
}
