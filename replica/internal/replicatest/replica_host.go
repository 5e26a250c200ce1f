package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// replicaCallbacks implements [local.Host]. It uses events where a real broker uses goroutines and
// connections, and reports every change of the log to the checker.
type replicaCallbacks struct{ c *simReplica }

// WillTruncate records that a truncation is starting, and raises an alarm if it removes committed records.
func (h replicaCallbacks) WillTruncate(truncateTo log.Offset, losesCommitted bool) {
	c := h.c
	c.p.w.trace("truncate", c.p.id, int64(truncateTo), int64(c.Log.End()))
	c.p.w.faults.fireTrigger(triggerTruncate, c.p.id, c.State.Leader)
	c.model.truncatingTo = &truncateTo
	if losesCommitted {
		c.p.w.checker.onDataLossAlarm(c, truncateTo, nil)
	}
}

// WillReset records that the log is about to be emptied and restarted at an offset.
func (h replicaCallbacks) WillReset(newLogStart log.Offset) {
	h.c.p.w.trace("reset", h.c.p.id, int64(newLogStart), int64(h.c.Log.End()))
	h.c.model.resetting, h.c.resetting = true, true
	h.c.p.w.checker.onCatchUpBegun(h.c)
}

// Wrote applies the result of an append, a reset or a truncation to the model.
func (h replicaCallbacks) Wrote(batches []byte, err error) {
	c := h.c
	switch {
	case len(batches) > 0:
		c.model.append(batches, c.Log.End())
	case err != nil && (c.model.truncatingTo == nil || c.Log.End() != *c.model.truncatingTo):
		// The operation failed, so the model stays as it is. A truncation that took effect and only
		// then hit a flipped bit is applied below.
	case c.resetting:
		c.model.reset(c.Log.Start())
	default:
		c.model.truncate(c.Log.End())
	}
	c.resetting = false
}

// RunInBackground runs a background task after the duration of a flush.
func (h replicaCallbacks) RunInBackground(backgroundTask func()) {
	p := h.c.p
	p.w.schedule(randomDuration(p.w.diskRand, p.broker.flushLatency/2, 2*p.broker.flushLatency), p.broker, needsResponsiveDisk, "flush", backgroundTask)
}

// RunAsOwner runs exclusiveOp immediately, because the simulator has no separate owner goroutine.
func (h replicaCallbacks) RunAsOwner(exclusiveOp func(now time.Time)) {
	if !h.c.p.dead {
		h.c.p.w.checker.markReplicaChanged(h.c)
		exclusiveOp(h.c.now())
		h.c.completeRequests()
	}
}

func (h replicaCallbacks) RunAsOwnerWithoutDisk(exclusiveOp func(now time.Time)) {
	h.RunAsOwner(exclusiveOp)
}

// Flushing does nothing, because the simulator has no metrics.
func (h replicaCallbacks) Flushing() (done func()) { return func() {} }

// RequestFlush does nothing, because runPeriodicTasks flushes all dirty replicas.
func (h replicaCallbacks) RequestFlush() {}

func (h replicaCallbacks) Trim(start log.Offset) {
	c := h.c
	if c.trimInProgress {
		return
	}
	c.trimInProgress = true
	c.p.w.schedule(0, c.p.broker, needsResponsiveDisk, "trim", func() {
		c.trimInProgress = false
		if !c.Unusable.Load() {
			_ = c.Trim(start) // errors are reported through DeletionFailed
		}
	})
}

func (h replicaCallbacks) Roll() bool {
	h.c.p.w.checker.markReplicaChanged(h.c)
	return h.c.Log.Roll() == nil
}

func (h replicaCallbacks) Trimmed(before log.Offset) {
	start := h.c.Log.Start()
	h.c.p.w.trace("trim", h.c.p.id, int64(before), int64(start))
	h.c.model.trim(start)
}

// DeletionFailed handles an error that prevented records from being deleted.
func (h replicaCallbacks) DeletionFailed(_ string, cleanupErr error) {
	h.c.handleCleanupError(cleanupErr)
}

func (h replicaCallbacks) Propose(alter replica.AlterISR) { h.c.p.proposeISRChange(h.c, alter) }
func (h replicaCallbacks) Follow(_ time.Time, leader partition.BrokerID) {
	h.c.p.w.checker.onCatchUpBegun(h.c)
	h.c.followingSince = h.c.p.w.now
	h.c.p.startFollowing(h.c, leader)
}

func (h replicaCallbacks) Unfollow() {
	h.c.p.w.checker.markReplicaChanged(h.c)
	if h.c.fetcher != nil {
		h.c.fetcher.removeReplica(h.c)
	}
	h.c.fetcher, h.c.fetchHandle = nil, nil
}

func (h replicaCallbacks) Ack() {
	if h.c.fetcher != nil {
		h.c.fetcher.ackFlushedOffset(h.c)
		h.c.p.w.faults.fireTrigger(triggerFollowerAck, h.c.p.id, h.c.State.Leader)
	}
}

func (h replicaCallbacks) Fetch() {
	if h.c.fetcher != nil {
		h.c.fetcher.forceFullFetch(h.c)
	}
}

// FetchHalted raises an alarm for a follower that has stopped fetching, and schedules a role update.
func (h replicaCallbacks) FetchHalted(fetchErr error) {
	h.c.p.w.checker.onDataLossAlarm(h.c, 0, fetchErr)
	h.c.p.reconcileReplica(h.c.ID)
}

// CaughtUp schedules the role update that clears Behind in the label.
func (h replicaCallbacks) CaughtUp() {
	h.c.p.w.checker.checkCaughtUp(h.c)
	h.c.p.reconcileReplica(h.c.ID)
}

func (h replicaCallbacks) FetchRejected(error) {}

// EpochStarted handles the result of starting a leader epoch in the log.
func (h replicaCallbacks) EpochStarted(beginEpochErr error) {
	c := h.c
	switch {
	case beginEpochErr == nil:
		c.p.w.trace("lead", c.p.id, int64(c.State.Epoch), int64(c.Log.End()))
		c.p.w.faults.fireTrigger(triggerBecomeLeader, c.p.id, partition.NoBroker)
	case errors.Is(beginEpochErr, log.ErrOutOfOrder):
		c.p.w.reportViolation("I6", "broker %d cannot lead %s, whose log has newer epochs than the metadata: %v", c.p.id, c.model.partition.name, beginEpochErr)
	default:
		c.p.dirtyPartitions.Postpone()
	}
}

// BecameLeader resets the per-epoch state of a replica that has become leader, and notifies the checker.
func (h replicaCallbacks) BecameLeader() {
	c := h.c
	c.highWatermarkEpoch, c.maxHighWatermarkAsLeader, c.latestFetchByFollower = c.State.Epoch, c.HighWatermark(), make(map[partition.BrokerID]replica.FetchNumber)
	c.p.w.checker.onBecomeLeader(c)
}

func (h replicaCallbacks) Appended(b log.Batch, at local.Appended) {
	epoch := h.c.Leader.Epoch()
	h.c.p.w.checker.onLeaderAppend(h.c, epoch)
	b = slices.Clone(b)
	b.Place(at.First, epoch)
	h.c.model.append(b, at.End)
}

// DiskFull handles a full disk. A replica that is being rebuilt frees space by deleting its
// quarantined files.
func (h replicaCallbacks) DiskFull(rebuilding bool) {
	h.c.p.markDiskFull()
	if !rebuilding {
		return
	}
	if _, err := log.DropAside(h.c.p.fs, h.c.Path); err != nil && h.c.p.isSimulatedCrash(err) {
		h.c.p.Offline(err)
	}
}

// ReadFailed passes a failed read to the checker.
func (h replicaCallbacks) ReadFailed(from log.Offset, readErr error) {
	h.c.p.w.checker.checkReadFailure(h.c, from, readErr)
}

func (h replicaCallbacks) Damaged(err error) { h.c.markDamaged(err) }
func (h replicaCallbacks) Offline(err error) { h.c.p.Offline(err) }
func (h replicaCallbacks) Down() bool        { return h.c.p.dead }
