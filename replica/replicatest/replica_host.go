package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// replicaHost implements [local.Host]. It uses events where a real broker uses goroutines and
// connections, and reports every change of the log to the observer.
type replicaHost struct{ c *simReplica }

// Cuts records that a truncation is starting, and raises an alarm if it removes committed records.
func (h replicaHost) Cuts(to log.Offset, lossy bool) {
	c := h.c
	c.p.w.trace("truncate", c.p.id, int64(to), int64(c.Log.End()))
	c.p.w.faults.fireTrigger(triggerTruncate, c.p.id, c.State.Leader)
	c.model.truncatingTo = &to
	if lossy {
		c.p.w.observer.onDataLossAlarm(c, to, nil)
	}
}

// Resets records that the log is about to be emptied and restarted at an offset.
func (h replicaHost) Resets(to log.Offset) {
	h.c.p.w.trace("reset", h.c.p.id, int64(to), int64(h.c.Log.End()))
	h.c.model.resetting, h.c.resetting = true, true
}

// Wrote applies the result of an append, a reset or a truncation to the model.
func (h replicaHost) Wrote(batches []byte, err error) {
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

// Work runs a background task after the duration of a flush.
func (h replicaHost) Work(do func()) {
	p := h.c.p
	p.w.schedule(randomDuration(p.w.diskRand, p.b.syncTime/2, 2*p.b.syncTime), p.b, needsDisk, "flush", do)
}

// Own runs do immediately, because the simulator has no separate owner goroutine.
func (h replicaHost) Own(do func(now time.Time)) {
	if !h.c.p.dead {
		h.c.p.w.observer.markChanged(h.c)
		do(h.c.now())
		h.c.completeRequests()
	}
}

// Due does nothing, because periodicTasks flushes all dirty replicas.
func (h replicaHost) Due() {}

func (h replicaHost) Trim(start log.Offset) {
	c := h.c
	if c.trimming {
		return
	}
	c.trimming = true
	c.p.w.schedule(0, c.p.b, needsDisk, "trim", func() {
		c.trimming = false
		if !c.Lost.Load() {
			_ = c.Trim(start) // errors are reported through Keeps
		}
	})
}

func (h replicaHost) Roll() bool {
	h.c.p.w.observer.markChanged(h.c)
	return h.c.Log.Roll() == nil
}

func (h replicaHost) Trimmed(before log.Offset) {
	start := h.c.Log.Start()
	h.c.p.w.trace("trim", h.c.p.id, int64(before), int64(start))
	h.c.model.trim(start)
}

// Keeps handles an error that prevented records from being deleted.
func (h replicaHost) Keeps(_ string, err error) { h.c.handleCleanupError(err) }

func (h replicaHost) Propose(alter replica.AlterISR)                { h.c.p.proposeISR(h.c, alter) }
func (h replicaHost) Follow(_ time.Time, leader partition.BrokerID) { h.c.p.follow(h.c, leader) }

func (h replicaHost) Unfollow() {
	h.c.p.w.observer.markChanged(h.c)
	if h.c.fetcher != nil {
		h.c.fetcher.remove(h.c)
	}
	h.c.fetcher, h.c.fetchHandle = nil, nil
}

func (h replicaHost) Ack() {
	if h.c.fetcher != nil {
		h.c.fetcher.ack(h.c)
		h.c.p.w.faults.fireTrigger(triggerAck, h.c.p.id, h.c.State.Leader)
	}
}

func (h replicaHost) Fetch() {
	if h.c.fetcher != nil {
		h.c.fetcher.forceFullFetch(h.c)
	}
}

// Halts raises an alarm for a follower that has stopped fetching, and schedules a role update.
func (h replicaHost) Halts(err error) {
	h.c.p.w.observer.onDataLossAlarm(h.c, 0, err)
	h.c.p.reconcileReplica(h.c.ID)
}

func (h replicaHost) Waits(error) {}

// Begins handles the result of starting a leader epoch in the log.
func (h replicaHost) Begins(err error) {
	c := h.c
	switch {
	case err == nil:
		c.p.w.trace("lead", c.p.id, int64(c.State.Epoch), int64(c.Log.End()))
		c.p.w.faults.fireTrigger(triggerBecomeLeader, c.p.id, partition.NoBroker)
	case errors.Is(err, log.ErrOutOfOrder):
		c.p.w.fail("I6", "broker %d cannot lead %s, whose log has newer epochs than the metadata: %v", c.p.id, c.model.partition.name, err)
	default:
		c.p.dirty.Postpone()
	}
}

// Leads resets the per-epoch state of a replica that has become leader, and notifies the observer.
func (h replicaHost) Leads() {
	c := h.c
	c.watermarkEpoch, c.leaderWatermark, c.latestFetch = c.State.Epoch, c.HighWatermark(), make(map[partition.BrokerID]replica.FetchNumber)
	c.p.w.observer.onBecomeLeader(c)
}

func (h replicaHost) Appended(b log.Batch, at local.Appended) {
	epoch := h.c.Leader.Epoch()
	h.c.p.w.observer.onLeaderAppend(h.c, epoch)
	b = slices.Clone(b)
	b.Place(at.First, epoch)
	h.c.model.append(b, at.End)
}

// NoRoom handles a full disk. A replica that is being rebuilt frees space by deleting its
// quarantined files.
func (h replicaHost) NoRoom(behind bool) {
	h.c.p.markDiskFull()
	if !behind {
		return
	}
	if _, err := log.DropAside(h.c.p.fs, h.c.Path); err != nil && h.c.p.isCrash(err) {
		h.c.p.Offline(err)
	}
}

// Unread passes a failed read to the observer.
func (h replicaHost) Unread(from log.Offset, err error) {
	h.c.p.w.observer.checkReadFailure(h.c, from, err)
}

func (h replicaHost) Damaged(err error) { h.c.markDamaged(err) }
func (h replicaHost) Offline(err error) { h.c.p.Offline(err) }
func (h replicaHost) Down() bool        { return h.c.p.dead }
