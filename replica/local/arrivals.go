package local

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// retentionState holds the policy and the record arrival times that drive a replica's retention and
// compaction.
type retentionState struct {
	level             atomic.Int32 // the cluster's metadata level
	predatesLifecycle atomic.Bool  // the partition is older than partition.LevelOfLifecycle
	loaded            atomic.Bool  // the arrivals file has been read
	recovered         atomic.Bool  // see Replica.ArrivalsRecovered
	arrivalsEnd       atomic.Int64 // copy of arrivals.End(), so that a fetch of new records takes no lock
	catchingUp        bool         // the last fetch response had arrival times; accessed only by the owner

	mu       sync.Mutex // guards the fields below; never held across I/O
	policy   retention.Policy
	arrivals retention.Arrivals
	unsaved  bool
	savedAt  time.Time
}

// SetLevel sets the metadata level and the result of [partition.Table.PredatesLifecycle].
func (c *Replica) SetLevel(level int32, predates bool) {
	c.retention.level.Store(level)
	c.retention.predatesLifecycle.Store(predates)
}

func (c *Replica) mayWriteNewFormats() bool {
	return c.retention.level.Load() >= partition.LevelOfLifecycle
}

// lockArrivals locks the retention state and reconciles the arrival times with the log, which may
// have been truncated since their last use.
func (c *Replica) lockArrivals() *retentionState {
	l := &c.retention
	l.mu.Lock()
	l.arrivals.Reconcile(c.Log.EndOf)
	return l
}

func (l *retentionState) unlock() {
	l.arrivalsEnd.Store(int64(l.arrivals.End()))
	l.mu.Unlock()
}

// arrivalMark returns a mark that dates the records below end to unixMilli. It returns false if the
// log does not hold the last of them.
func (c *Replica) arrivalMark(end log.Offset, unixMilli int64) (retention.Mark, bool) {
	epoch, ok := c.Log.EpochAt(end - 1)
	return retention.Mark{End: end, Epoch: epoch, Time: unixMilli}, ok
}

// loadArrivals reads the arrivals file before the replica takes its first role. Records that the
// file does not cover, or all if it is unreadable, count as having arrived now.
func (c *Replica) loadArrivals(now time.Time) {
	var arrivals retention.Arrivals
	upgraded := false
	if found, ok := c.arrivalMark(c.Log.End(), now.UnixMilli()); ok {
		payload, err := log.ReadFile(c.cfg.Dir.FS(), filepath.Join(c.Path, retention.File), retention.FileMagic, retention.FileVersion)
		if err == nil {
			arrivals, _ = retention.Decode(payload)
		}
		c.retention.recovered.Store(arrivals.End() < found.End)
		if errors.Is(err, fs.ErrNotExist) && c.retention.predatesLifecycle.Load() {
			arrivals.Upgrade, upgraded = found, true
			arrivals.Append(found)
		}
	}
	l := c.lockArrivals()
	l.arrivals, l.unsaved = arrivals, upgraded
	l.unlock()
	l.loaded.Store(true)
	c.TrackArrivals(now)
}

// ArrivalsRecovered reports whether the replica has found records without a stored arrival time and
// has not yet saved the time that it assigned to them. Until it has, each crash restarts their
// retention period.
func (c *Replica) ArrivalsRecovered() bool { return c.retention.recovered.Load() }

// TrackArrivals records that all records in the log have arrived by now, and closes the active
// segment if it is old enough. It does no I/O, and may be called from any goroutine.
func (c *Replica) TrackArrivals(now time.Time) {
	if !c.retention.loaded.Load() {
		return
	}
	l := c.lockArrivals()
	defer l.unlock()
	if m, ok := c.arrivalMark(c.Log.End(), now.UnixMilli()); ok && m.End > l.arrivals.End() {
		l.arrivals.Append(m)
		l.arrivals.Prune(c.Log.Segments())
		l.unsaved = true
	}
	c.closeOldSegment(now)
}

// closeOldSegment closes the active segment if a record that arrives at the given time does not
// belong in it. The arrivals must be locked.
func (c *Replica) closeOldSegment(at time.Time) {
	l, base := &c.retention, c.Log.ActiveBase()
	if !c.mayWriteNewFormats() && l.inGrace(base, at) {
		return // after a rollback, the earlier release would delete the closed segment by its timestamps
	}
	if l.arrivals.HasAge(base, at, l.policy.RollAfter) {
		c.Log.CloseSegment(base)
	}
}

// graceEnd returns the time at which records written by an earlier release become subject to the
// retention policy.
func (l *retentionState) graceEnd() time.Time {
	return time.UnixMilli(l.arrivals.Upgrade.Time).Add(l.policy.Grace)
}

// inGrace reports whether the record at off is still in its grace period after an upgrade.
func (l *retentionState) inGrace(off log.Offset, now time.Time) bool {
	return off < l.arrivals.Upgrade.End && now.Before(l.graceEnd())
}

// UpgradeGrace reports whether the replica holds records of an earlier release that are exempt from
// retention and compaction for a limited time, and until when.
func (c *Replica) UpgradeGrace(now time.Time) (until time.Time, ok bool) {
	l := c.lockArrivals()
	defer l.unlock()
	return l.graceEnd(), l.policy.Grace != retention.Never && l.inGrace(c.Log.Start(), now)
}

// SaveArrivals writes the arrivals file if it is out of date. Unless the replica is closing, writes
// are spaced by a small fraction of the topic's limits. Calls must not overlap each other, or the
// removal of the replica.
func (c *Replica) SaveArrivals(now time.Time, closing bool) error {
	c.TrackArrivals(now)
	l := c.lockArrivals()
	if !l.unsaved || !c.mayWriteNewFormats() || !closing && now.Sub(l.savedAt) < l.policy.SaveEvery {
		l.unlock()
		return nil
	}
	payload := l.arrivals.Encode()
	l.unsaved, l.savedAt = false, now
	l.recovered.Store(false)
	l.unlock()

	err := log.WriteFile(c.cfg.Dir.FS(), filepath.Join(c.Path, retention.File), retention.FileMagic, retention.FileVersion, payload)
	if err != nil {
		l.mu.Lock()
		l.unsaved = true
		l.mu.Unlock()
	}
	return err
}

// reportArrivals adds to a follower's response the arrival times of batches, which were read at
// offset from.
func (c *Replica) reportArrivals(a *replica.FetchAnswer, from log.Offset, batches []byte) {
	a.FirstArrival, a.LastArrival = 0, 0
	if len(batches) == 0 || int64(from) >= c.retention.arrivalsEnd.Load() {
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
	l := c.lockArrivals()
	defer l.unlock()
	a.FirstArrival, a.LastArrival = l.arrivals.At(from), l.arrivals.At(last)
}

// stepWithArrivals steps a fetch response whose records may have reached the leader long ago. The
// follower adopts their arrival times and rolls its segments accordingly, so that replicating a
// record does not extend its retention.
func (c *Replica) stepWithArrivals(now time.Time, in replica.Answered) replica.Output {
	first, last := in.Answer.FirstArrival, in.Answer.LastArrival
	arrived := now
	if c.retention.catchingUp = first != 0; c.retention.catchingUp {
		arrived = time.UnixMilli(first)
	}
	l := c.lockArrivals()
	c.closeOldSegment(arrived)
	l.unlock()

	from := c.Log.End()
	out := c.Step(now, in)
	if len(out.Append) == 0 || c.Log.End() <= from {
		return out
	}
	l = c.lockArrivals()
	defer l.unlock()
	adopt := func(end log.Offset, unixMilli int64) {
		if m, ok := c.arrivalMark(end, unixMilli); ok && unixMilli != 0 {
			l.arrivals.Adopt(m)
			l.unsaved = true
		}
	}
	adopt(from+1, first)
	adopt(c.Log.End(), last)
	if c.Log.End() >= in.Answer.HighWatermark { // the replica may become leader and append new records before the next cleanup
		c.closeOldSegment(now)
	}
	l.arrivals.Prune(c.Log.Segments())
	return out
}
