package node

import (
	"time"

	"github.com/samsalog/samsa/log"
)

// A broker considers its disk full as soon as one record does not fit. It notifies the controller,
// which moves leadership to other brokers and lets them commit without this one where possible.

// markDiskFull records that a record or a new replica did not fit on the disk.
func (m *membership) markDiskFull() {
	if m.updateStatus(func() bool { return m.status.NoRoom(time.Now()) }) {
		m.logger.Warn("disk filled up", "broker", m.self, "dir", m.cfg.Dir)
	}
}

// checkDiskSpaceFreed clears the disk-full state once no write has failed for a while and there is
// ample free space.
func (m *membership) checkDiskSpaceFreed() {
	now := time.Now()
	m.mu.RLock()
	noRecentFailure := m.status.Rested(now)
	m.mu.RUnlock()
	if noRecentFailure && m.space.Ample() && m.updateStatus(func() bool { return m.status.Room(now) }) {
		m.logger.Info("disk space freed", "broker", m.self, "dir", m.cfg.Dir)
	}
}

// updateStatus calls update under the lock, and returns its result. If update reports a change, the
// heartbeat in flight is out of date, so a new one is sent at once.
func (m *membership) updateStatus(update func() (changed bool)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := update()
	if changed {
		m.interruptHeartbeat()
	}
	return changed
}

// deleteQuarantined frees disk space by deleting the segments that were quarantined when the
// replica was rebuilt.
func (r *Replica) deleteQuarantined() {
	deleted, err := log.DropAside(r.env.cfg.FS, r.Path)
	if deleted || err != nil {
		r.env.logger.Warn("quarantined copy deleted to free disk space", "partition", r.name(), "error", err)
	}
}
