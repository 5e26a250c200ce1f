package node

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// replicaHost implements local.Host. It provides a replica with the broker's goroutines, network
// and logger.
type replicaHost struct{ r *Replica }

// Cuts logs that the log is about to be truncated.
func (h replicaHost) Cuts(to log.Offset, lossy bool) {
	r := h.r
	if lossy {
		r.env.logger.Error("committed records lost after an unclean election", "partition", r.name(), "to", to, "end", r.Log.End())
	} else if to < r.Log.End() {
		r.env.logger.Info("log truncated", "partition", r.name(), "to", to, "end", r.Log.End())
	}
}

// Resets logs that the log is about to be cleared and restarted at an offset.
func (h replicaHost) Resets(to log.Offset) {
	h.r.env.logger.Warn("log restarted", "partition", h.r.name(), "at", to, "end", h.r.Log.End())
}

// Wrote logs a failed write, at a limited rate.
func (h replicaHost) Wrote(_ []byte, err error) {
	if err != nil && shouldLogAgain(&h.r.writeErrorLoggedAt) {
		h.r.env.logger.Warn("write refused", "partition", h.r.name(), "error", err)
	}
}

// shouldLogAgain reports whether a failure last logged at *last may be logged again, and if so
// updates *last. The limit is needed because a replica retries up to 200 times per second while its
// disk is full.
func shouldLogAgain(last *time.Time) bool {
	now := time.Now()
	if now.Sub(*last) < 10*time.Second {
		return false
	}
	*last = now
	return true
}

// Work runs do on a worker goroutine.
func (h replicaHost) Work(do func()) { h.r.env.workers.Go(do) }

// Own runs do on the replica's owner.
func (h replicaHost) Own(do func(now time.Time)) { h.r.submit(blockingOp(do)) }

// Due schedules the replica for the next clock tick.
func (h replicaHost) Due() { h.r.scheduleTick() }

// Trim deletes the records below start in the background, unless a deletion is already running.
func (h replicaHost) Trim(start log.Offset) {
	r := h.r
	if r.trimming.CompareAndSwap(false, true) {
		r.env.workers.Go(func() {
			defer r.trimming.Store(false)
			_ = r.Trim(start) // the error has been reported, and the trim will be requested again
		})
	}
}

// Roll starts a new segment, and reports whether that succeeded.
func (h replicaHost) Roll() bool { return h.r.rollSegment() }

// Keeps handles an error that prevented records from being deleted.
func (h replicaHost) Keeps(step string, err error) { h.r.handleCleanupError(step, err) }

// Trimmed logs that records were deleted.
func (h replicaHost) Trimmed(log.Offset) {
	h.r.env.logger.Debug("records removed", "partition", h.r.name(), "below", h.r.Log.Start())
}

// Propose sends an ISR change to the controller in the background, and passes the result to the
// leader state machine.
func (h replicaHost) Propose(alter replica.AlterISR) {
	r := h.r
	r.env.workers.Go(func() {
		resp, err := callAndAwaitCommit(r.env.membership, newMessage(KindAlterISR, &alter), replica.DecodeAlterISRAnswer)
		if err != nil {
			r.env.logger.Debug("ISR proposal failed", "partition", r.name(), "error", err)
		}
		in := alter.Input(resp, err == nil)
		r.submit(blockingOp(func(now time.Time) { r.Step(now, in) }))
	})
}

// Follow starts fetching from a leader.
func (h replicaHost) Follow(now time.Time, leader partition.BrokerID) {
	f := h.r.env.fetchers.forLeader(leader)
	h.r.fetcher, h.r.fetchHandle = f, f.follow(now, h.r)
}

// Unfollow stops fetching.
func (h replicaHost) Unfollow() {
	if h.r.fetcher != nil {
		h.r.fetcher.remove(h.r.fetchHandle)
	}
	h.r.fetcher, h.r.fetchHandle = nil, nil
}

// Ack reports the replica's flushed offset to the leader.
func (h replicaHost) Ack() {
	if h.r.fetcher != nil {
		h.r.fetcher.ack(h.r.fetchHandle)
	}
}

// Fetch triggers an immediate fetch.
func (h replicaHost) Fetch() {
	if h.r.fetcher != nil {
		h.r.fetcher.fetchNow(h.r.fetchHandle)
	}
}

// Halts logs that the replica has stopped fetching, and has its role re-evaluated.
func (h replicaHost) Halts(err error) {
	h.r.env.logger.Warn("replica stopped following until it has left the ISR", "partition", h.r.name(), "error", err)
	h.r.env.roles.markDirty(h.r.ID)
}

// Waits logs that fetched records were rejected, at a limited rate.
func (h replicaHost) Waits(err error) {
	if shouldLogAgain(&h.r.fetchErrorLoggedAt) {
		h.r.env.logger.Warn("fetched records refused; the replica asks again", "partition", h.r.name(), "error", err)
	}
}

// Begins handles the result of starting a leader epoch in the log. After a disk error it schedules
// a retry.
func (h replicaHost) Begins(err error) {
	switch {
	case err == nil:
	case errors.Is(err, log.ErrOutOfOrder):
		h.r.env.logger.Error("leadership refused", "partition", h.r.name(), "error", err)
	default:
		h.r.env.logger.Warn("leadership put off; the disk refused a write", "partition", h.r.name(), "error", err)
		h.r.env.roles.scheduleRetry()
	}
}

// Leads is called when the replica has become the leader. A node has nothing to do here.
func (h replicaHost) Leads() {}

// Appended counts a batch that the leader has appended.
func (h replicaHost) Appended(b log.Batch, _ local.Appended) {
	h.r.env.workers.counters.addAppended(h.r.Topic.Name, b)
}

// NoRoom handles a full disk. If the replica is being rebuilt, it also deletes the quarantined
// segments.
func (h replicaHost) NoRoom(behind bool) {
	h.r.env.membership.markDiskFull()
	if behind {
		h.r.deleteQuarantined()
	}
}

// Unread logs a failed read.
func (h replicaHost) Unread(from log.Offset, err error) {
	if !errors.Is(err, log.ErrOutOfRange) {
		h.r.env.logger.Warn("read failed", "partition", h.r.name(), "offset", from, "error", err)
	}
}

// Damaged marks the replica as damaged.
func (h replicaHost) Damaged(err error) { h.r.markDamaged(err) }

// Down reports whether the replica is out of service.
func (h replicaHost) Down() bool { return h.r.Lost.Load() }

// Offline stops the node after a fatal disk error.
func (h replicaHost) Offline(err error) {
	h.r.retire()
	h.r.env.failStorage(err)
}

// Flushing implements [local.FlushTimer].
func (h replicaHost) Flushing() (done func()) {
	begun := time.Now()
	return func() { h.r.env.workers.counters.flushLatency.Add(time.Since(begun)) }
}
