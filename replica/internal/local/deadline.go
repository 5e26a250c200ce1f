package local

import (
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// NextCleanup returns the first time after now at which the passage of time alone can make the replica
// roll, expire or compact a segment, or zero if it cannot. now must not be later than the start of the
// last cleanup. It may be called from any goroutine.
func (r *Replica) NextCleanup(now time.Time) (next time.Time) {
	at := r.host.Timeline(now).Reading
	after := func(wait time.Duration) {
		if wait > 0 {
			next = times.Earlier(next, now.Add(wait))
		}
	}
	consider := func(due time.Time, limit time.Duration) {
		if present := at.For(limit); due.After(present) {
			after(due.Sub(present))
			after(at.UntilLeap(limit))
		}
	}
	l := r.lockRetentionState()
	p, allowance := l.policy, l.timestampAllowance
	after(l.recordStorageTimes.NextAging(at.Latest, r.rollAge(r.Log.ActiveSegmentBase())).Sub(at.Latest))
	ages := []time.Duration{p.MaxAge, p.MinCompactionLag, p.CompactAfter}
	for _, age := range []time.Duration{p.MaxAge, p.MinCompactionLag} { // timestamps may be later than storage times
		if age == 0 || age == retention.Never {
			continue
		}
		present := timestampTime(at, age, allowance)
		if due := r.Log.NextAging(present, age); !due.IsZero() {
			after(due.Sub(present))
			ages = append(ages, retention.Sum(age, allowance))
		}
	}
	for _, age := range ages {
		consider(l.recordStorageTimes.NextAging(at.For(age), age), age)
	}
	if l.recordStorageTimes.PreUpgradeRecords.EndOffset > 0 && p.UpgradeGracePeriod != retention.Never {
		consider(l.upgradeGraceEnd(), p.UpgradeGracePeriod)
	}
	l.unlock()
	if p.Compacts {
		consider(r.Log.NextTombstoneExpiry(), p.TombstoneRetention)
	}
	return next
}

// NextStorageTimesSave returns the time from which [Replica.SaveRecordStorageTimes] writes the storage
// times, or zero if that is up to date.
func (r *Replica) NextStorageTimesSave() time.Time {
	l := r.lockRetentionState()
	defer l.unlock()
	if !l.hasUnsavedChanges {
		return time.Time{}
	}
	return l.savedAt.Add(max(l.policy.StorageTimesSaveInterval, 1))
}
