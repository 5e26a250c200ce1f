package node

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker considers its disk full as soon as one record does not fit, or it has followed a leader into the
// handlers' space. It notifies the controller, which moves leadership to other brokers and lets them commit
// without this one where possible.

// markDiskFull records that a record or a new replica did not fit on the disk.
func (m *brokerMembership) markDiskFull() {
	if m.updateStatus(func() bool { return m.status.MarkDiskFull(time.Now()) }) {
		m.tickers.periodicTasks.Request()
		m.tickers.compaction.Request()
		m.logger.Warn("disk filled up", "broker", m.self, "dir", m.cfg.Dir)
	}
}

const (
	// tightDiskCooldown extends the cooldown of a disk that accepts records again, but may soon be full.
	tightDiskCooldown = time.Minute
	// minUsableDiskBytes is the space for records that such a disk must have. It is about one large batch.
	minUsableDiskBytes = 1 << 20
)

// checkDiskSpaceFreed clears the disk-full state once no write has failed for a while and there is
// free space. It reports whether the disk still counts as full, or as unresponsive.
func (m *brokerMembership) checkDiskSpaceFreed() (full bool) {
	now := time.Now()
	m.mu.RLock()
	noRecentFailure, full := m.status.DiskFullCooldownElapsed(now), m.status.DiskFull()
	settled := m.status.DiskFullCooldownElapsed(now.Add(-tightDiskCooldown))
	isNeeded := full && m.isNeededForMinISR()
	m.mu.RUnlock()
	if full {
		m.updateStatus(func() bool { return m.status.SetNeeded(isNeeded) })
	}
	freed := noRecentFailure && m.diskSpace.Ample() || settled && m.hasSpaceForRecords()
	if freed && m.updateStatus(func() bool { return m.status.ClearDiskFull(now) }) {
		m.logger.Info("disk space freed", "broker", m.self, "dir", m.cfg.Dir)
	}
	return full || m.diskStalled.isSet()
}

func (m *brokerMembership) hasSpaceForRecords() bool {
	usable, err := m.diskSpace.Usable()
	return err == nil && usable >= minUsableDiskBytes
}

// isNeededForMinISR reports whether a partition lacks this broker's replica to commit. The caller must hold mu.
func (m *brokerMembership) isNeededForMinISR() bool {
	for id, s := range m.table.All() {
		isOutside := slices.Contains(s.Replicas, m.self) && !slices.Contains(s.ISR, m.self)
		if isOutside && s.Leader != partition.NoBroker && len(s.ISR) < m.table.MinISR(id) {
			return true
		}
	}
	return false
}

// noteFollowerAppend marks the disk as full if records from a leader have reached the handlers' space.
func (m *brokerMembership) noteFollowerAppend() {
	if !m.diskSpace.InMargin() {
		return
	}
	m.mu.RLock()
	isMarked := m.status.DiskFull()
	m.mu.RUnlock()
	if !isMarked {
		m.markDiskFull()
	}
}

// spaceShortageGap separates two shortages. It is much longer than the time between retries of a cleanup.
const spaceShortageGap = 5 * time.Minute

// beginsSpaceShortage records that a cleanup has failed for lack of space, and reports whether that is the
// first of a series of such failures.
func (r *Replica) beginsSpaceShortage(now time.Time) bool {
	last := r.cleanupLackedSpaceAt.Swap(&now)
	return last == nil || now.Sub(*last) > spaceShortageGap
}

// deleteQuarantinedSegments frees disk space by deleting the segments that were quarantined when
// the replica was rebuilt.
func (r *Replica) deleteQuarantinedSegments() {
	deleted, err := log.DropAside(r.env.cfg.FS, r.Path)
	if deleted || err != nil {
		r.env.logger.Warn("quarantined copy deleted to free disk space", "partition", r.name(), "error", err)
	}
}
