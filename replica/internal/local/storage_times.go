package local

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// retentionState holds the policy and the record storage times that drive a replica's retention and
// compaction.
type retentionState struct {
	createdByEarlierRelease  atomic.Bool  // see partition.Table.PredatesCleanupSettings
	storageTimesLoaded       atomic.Bool  // the file of storage times has been read
	hasUnsavedEstimatedTimes atomic.Bool  // see Replica.HasUnsavedEstimatedStorageTimes
	storageTimesEndOffset    atomic.Int64 // copy of recordStorageTimes.EndOffset(), so that a fetch of new records takes no lock
	followerCatchingUp       bool         // the last fetch response had storage times; accessed only by the owner

	mu                 sync.Mutex // guards the fields below; never held across I/O
	policy             retention.Policy
	timestampAllowance time.Duration
	recordStorageTimes retention.RecordStorageTimes
	hasUnsavedChanges  bool
	savedAt            time.Time
}

// SetCreatedByEarlierRelease sets the result of [partition.Table.PredatesCleanupSettings].
func (r *Replica) SetCreatedByEarlierRelease(predates bool) {
	r.retention.createdByEarlierRelease.Store(predates)
}

// lockRetentionState locks the retention state and reconciles the storage times with the log, which
// may have been truncated since their last use.
func (r *Replica) lockRetentionState() *retentionState {
	l := &r.retention
	l.mu.Lock()
	l.recordStorageTimes.DropTruncated(r.Log.EndOf)
	return l
}

func (l *retentionState) unlock() {
	l.storageTimesEndOffset.Store(int64(l.recordStorageTimes.EndOffset()))
	l.mu.Unlock()
}

// newStorageTime states that the records below end were stored by unixMilli.
// It returns false if the log does not hold the last of them.
func (r *Replica) newStorageTime(end log.Offset, unixMilli int64) (retention.StorageTime, bool) {
	epoch, ok := r.Log.EpochAt(end - 1)
	return retention.StorageTime{EndOffset: end, Epoch: epoch, StoredByUnixMilli: unixMilli}, ok
}

// loadRecordStorageTimes reads the file of storage times before the replica takes its first role. Records
// that the file does not cover, or all if it is unreadable, count as having been stored now.
func (r *Replica) loadRecordStorageTimes(now time.Time) {
	var stored retention.RecordStorageTimes
	upgraded := false
	if found, ok := r.newStorageTime(r.Log.End(), r.host.Timeline(now).Latest.UnixMilli()); ok {
		payload, err := log.ReadFile(r.cfg.Dir.FS(), filepath.Join(r.Path, retention.StorageTimesFile), retention.FileMagic, retention.FileVersion)
		if err == nil {
			stored, _ = retention.DecodeStorageTimes(payload)
		}
		r.retention.hasUnsavedEstimatedTimes.Store(stored.EndOffset() < found.EndOffset)
		if errors.Is(err, fs.ErrNotExist) && r.retention.createdByEarlierRelease.Load() {
			stored.PreUpgradeRecords, upgraded = found, true
			stored.Append(found)
		}
	}
	l := r.lockRetentionState()
	l.recordStorageTimes, l.hasUnsavedChanges = stored, upgraded
	l.unlock()
	l.storageTimesLoaded.Store(true)
	r.TrackRecordStorageTimes(now)
}

// HasUnsavedEstimatedStorageTimes reports whether the replica has found records without a saved storage time and
// has not yet saved the time that it assigned to them. Until it has, each crash restarts their
// retention period.
func (r *Replica) HasUnsavedEstimatedStorageTimes() bool {
	return r.retention.hasUnsavedEstimatedTimes.Load()
}

// TrackRecordStorageTimes records that all records in the log have been stored by now, and closes the active
// segment if it is old enough. It does no I/O, and may be called from any goroutine.
func (r *Replica) TrackRecordStorageTimes(now time.Time) {
	if !r.retention.storageTimesLoaded.Load() {
		return
	}
	l := r.lockRetentionState()
	defer l.unlock()
	t := r.host.Timeline(now)
	if t.Unverified {
		r.closeActiveSegmentIfOld(t.Latest) // a brief program appends before its clock is verified
		return
	}
	if latest := l.recordStorageTimes.Latest(); latest.After(t.Latest) {
		r.host.ObserveStorageTime(now, latest)
		t = r.host.Timeline(now)
	}
	if l.recordStorageTimes.Redate(t.RedateFrom, t.RedateTo) {
		l.hasUnsavedChanges = true
	}
	if m, ok := r.newStorageTime(r.Log.End(), t.Latest.UnixMilli()); ok && m.EndOffset > l.recordStorageTimes.EndOffset() {
		l.recordStorageTimes.Append(m)
		l.recordStorageTimes.PruneToSegmentEdges(r.Log.Segments())
		l.hasUnsavedChanges = true
	}
	r.closeActiveSegmentIfOld(t.Latest)
}

// applySegmentAge closes the active segment if it is too old for the topic's latest settings. If that were left
// to the next cleanup, new records could join a segment that has expired under a reduced retention.
func (r *Replica) applySegmentAge(now time.Time) {
	l := r.lockRetentionState()
	defer l.unlock()
	r.closeActiveSegmentIfOld(r.host.Timeline(now).Latest)
}

// closeActiveSegmentIfOld closes the active segment if a record with the given storage time does
// not belong in it. The retention state must be locked.
func (r *Replica) closeActiveSegmentIfOld(at time.Time) {
	l, base := &r.retention, r.Log.ActiveSegmentBase()
	if l.recordStorageTimes.IsAtLeastAsOldAs(base, at, r.rollAge(base)) {
		r.Log.RollOnNextAppend(base)
	}
}

// rollAge returns the age at which the active segment, which begins at base, is closed. The retention
// state must be locked.
func (r *Replica) rollAge(base log.Offset) time.Duration {
	return r.retention.policy.RollAge(r.Log.FirstUndeletedOffset() > base)
}

// upgradeGraceEnd returns the time at which records written by an earlier release become subject to
// the retention policy.
func (l *retentionState) upgradeGraceEnd() time.Time {
	return time.UnixMilli(l.recordStorageTimes.PreUpgradeRecords.StoredByUnixMilli).Add(l.policy.UpgradeGracePeriod)
}

// inUpgradeGracePeriod reports whether the record at off is still in its grace period after an
// upgrade.
func (l *retentionState) inUpgradeGracePeriod(off log.Offset, at retention.Reading) bool {
	return off < l.recordStorageTimes.PreUpgradeRecords.EndOffset && at.For(l.policy.UpgradeGracePeriod).Before(l.upgradeGraceEnd())
}

// UpgradeGracePeriodEnd reports whether the replica holds records of an earlier release that are exempt from
// retention and compaction for a limited time, and until when.
func (r *Replica) UpgradeGracePeriodEnd(now time.Time) (until time.Time, ok bool) {
	l := r.lockRetentionState()
	defer l.unlock()
	return l.upgradeGraceEnd(), l.policy.UpgradeGracePeriod != retention.Never && l.inUpgradeGracePeriod(r.Log.Start(), r.host.Timeline(now).Reading)
}

// SaveRecordStorageTimes writes the file of storage times if it is out of date. Unless the replica is closing, writes
// are spaced by a small fraction of the topic's limits. Calls must not overlap each other, or the
// removal of the replica.
func (r *Replica) SaveRecordStorageTimes(now time.Time, closing bool) error {
	r.TrackRecordStorageTimes(now)
	l := r.lockRetentionState()
	if !l.hasUnsavedChanges || !closing && now.Sub(l.savedAt) < l.policy.StorageTimesSaveInterval {
		l.unlock()
		return nil
	}
	payload := l.recordStorageTimes.Encode()
	l.hasUnsavedChanges, l.savedAt = false, now
	l.hasUnsavedEstimatedTimes.Store(false)
	l.unlock()

	err := log.WriteFile(r.cfg.Dir.FS(), filepath.Join(r.Path, retention.StorageTimesFile), retention.FileMagic, retention.FileVersion, payload)
	if err != nil {
		l.mu.Lock()
		l.hasUnsavedChanges = true
		l.mu.Unlock()
	}
	return err
}

// addStorageTimesToResponse adds to a follower's response the storage times of batches, which were
// read at offset from.
func (r *Replica) addStorageTimesToResponse(a *replica.FetchAnswer, from log.Offset, batches []byte) {
	a.FirstRecordStoredAt, a.LastRecordStoredAt, a.LeaderTime = 0, 0, 0
	if len(batches) == 0 || int64(from) >= r.retention.storageTimesEndOffset.Load() {
		return
	}
	last := from
	for len(batches) > 0 {
		b, rest, err := log.SplitBatch(batches)
		if err != nil {
			return
		}
		last, batches = b.Last(), rest
	}
	l := r.lockRetentionState()
	defer l.unlock()
	a.FirstRecordStoredAt, a.LastRecordStoredAt = l.recordStorageTimes.StorageTimeAt(from), l.recordStorageTimes.StorageTimeAt(last)
	r.host.ExportStorageTimes(a)
}

// handleResponseWithStorageTimes passes the follower a fetch response whose records may have
// reached the leader long ago. The follower adopts their storage times and rolls its segments
// accordingly, so that replicating a record does not extend its retention.
func (r *Replica) handleResponseWithStorageTimes(now time.Time, in replica.Answered) replica.Output {
	t := r.host.Timeline(now)
	first, last := t.Import(in.Answer.FirstRecordStoredAt), t.Import(in.Answer.LastRecordStoredAt)
	if leaderTime := in.Answer.LeaderTime; leaderTime != 0 && t.Wall.Sub(time.UnixMilli(leaderTime)) > retention.ClockTolerance {
		first, last = 0, 0 // by this broker's clock, the records would look too old
	}
	arrived := t.Latest
	if r.retention.followerCatchingUp = first != 0; r.retention.followerCatchingUp {
		arrived = time.UnixMilli(first)
	}
	l := r.lockRetentionState()
	r.closeActiveSegmentIfOld(arrived)
	l.unlock()

	from := r.Log.End()
	out := r.Step(now, in)
	if len(out.Append) == 0 || r.Log.End() <= from {
		return out
	}
	l = r.lockRetentionState()
	defer l.unlock()
	adopt := func(end log.Offset, unixMilli int64) {
		if m, ok := r.newStorageTime(end, unixMilli); ok && unixMilli != 0 {
			l.recordStorageTimes.AdoptFromLeader(m)
			l.hasUnsavedChanges = true
		}
	}
	adopt(from+1, first)
	adopt(r.Log.End(), last)
	if r.Log.End() >= in.Answer.HighWatermark { // the replica may become leader and append new records before the next cleanup
		r.closeActiveSegmentIfOld(t.Latest)
	}
	l.recordStorageTimes.PruneToSegmentEdges(r.Log.Segments())
	return out
}
