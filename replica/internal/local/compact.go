package local

import (
	"math"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// PrepareCompaction returns the configuration of the replica's next compaction. If a record has
// waited as long as the topic allows, or if force is set, the compaction runs however few records
// are new and however little it frees, and the active segment is rolled first if it must be included.
// PrepareCompaction runs off the owner goroutine.
func (r *Replica) PrepareCompaction(now time.Time, force bool) log.CompactConfig {
	if !r.retention.storageTimesLoaded.Load() {
		return log.CompactConfig{} // the metadata may be out of date
	}
	dirty, active := r.Log.CompactedBelow(), r.Log.ActiveSegmentBase()
	if dirty < r.Log.Start() { // overwritten values below the log start stay on disk as long as their segment does
		dirty = max(dirty, r.oldestStoredOffset())
	}
	at := r.host.Timeline(now).Reading
	l := r.lockRetentionState()
	p := l.policy
	if !p.Compacts { // the cleanup policy has changed since the caller read it
		l.unlock()
		return log.CompactConfig{}
	}
	cfg := log.CompactConfig{UpTo: r.StableOffset(), TombstoneAge: p.TombstoneRetention}
	if p.MinCompactionLag > 0 {
		cfg.UpTo = min(cfg.UpTo, l.endOfRecordsOlderThan(at, p.MinCompactionLag))
	}
	// A record may have arrived right after its predecessor. Its own bound can be much later if this
	// replica copied it after an outage, because the leader keeps only a few bounds per segment.
	mayBeDue := func(off log.Offset) bool {
		return off < l.recordStorageTimes.EndOffset() && l.recordStorageTimes.IsAtLeastAsOldAs(max(off-1, 0), at.For(p.CompactAfter), p.CompactAfter)
	}
	overdue := mayBeDue(dirty) && !l.inUpgradeGracePeriod(dirty, at)
	roll := force || overdue && mayBeDue(active)
	l.unlock()

	if force || overdue {
		cfg.MinDirty = math.SmallestNonzeroFloat64
	} else {
		size, _ := r.Log.Size() // the compaction reports an unreadable segment
		cfg.MinFreed = p.MinFreed(size)
	}
	if p.SegmentMergeWindow != retention.Never {
		cfg.MayMergeSegments = r.segmentsExpireTogether
	}
	if roll && active < cfg.UpTo {
		r.host.Roll()
	}
	if p.MinCompactionLag > 0 {
		cfg.UpTo = r.endOfOldTimestamps(at, p.MinCompactionLag, cfg.UpTo)
	}
	return cfg
}

// endOfOldTimestamps lowers upTo to the first segment that has a timestamp younger than age, unless that is
// further ahead of its record's storage time than the topic allows.
func (r *Replica) endOfOldTimestamps(at retention.Reading, age time.Duration, upTo log.Offset) log.Offset {
	l := r.lockRetentionState()
	allowance := l.timestampAllowance
	pastAllowance := l.endOfRecordsOlderThan(at, retention.Sum(age, allowance))
	l.unlock()
	end, _, _ := r.Log.Expired(timestampTime(at, age, allowance), log.Retention{Age: age}, upTo) // the compaction reports an unreadable segment
	return min(max(end, pastAllowance), upTo)
}

// oldestStoredOffset returns the first offset on the disk, which may be below the start of the log.
func (r *Replica) oldestStoredOffset() log.Offset {
	if segments := r.Log.Segments(); len(segments) > 0 {
		return segments[0].Base
	}
	return r.Log.Start()
}

// segmentsExpireTogether reports whether two segments, given by their end offsets, expire at about
// the same time. A merged segment expires with its newest record, so unrestricted merging would
// keep old keys forever.
func (r *Replica) segmentsExpireTogether(end, otherEnd log.Offset) bool {
	l := r.lockRetentionState()
	defer l.unlock()
	period := l.policy.SegmentMergeWindow.Milliseconds()
	return l.recordStorageTimes.StorageTimeAt(end-1)/period == l.recordStorageTimes.StorageTimeAt(otherEnd-1)/period
}
